/**
 * The names of the previous release that were removed on purpose. One that a program may use also needs an upgrade step in
 * the changelog. The list starts empty after each release.
 */
export interface Removal {
  /** Matches lines of the release's file of names. */
  readonly names: RegExp;
  readonly reason: string;
}

export const REMOVALS: readonly Removal[] = [
  {
    names: /^export gyre\/client List(?:Values)?Options\.limit$/,
    reason: "It was the size of a page, but programs took it for the length of the list",
  },
  {
    names: /^export gyre\/keyv Keyv[56]Store\..*\.placeholder$/,
    reason:
      "An internal option, which stored content for adapters that could not read large values",
  },
  {
    names: /^(?:json-type \$|schema Plan)\.endsDowngrades(?:\[\])?$/,
    reason: "No plan ends downgrades: only the cluster version does. The field was optional",
  },
  {
    names: /^(?:json-type|schema) \S+\.(?:missing\[\]\.reason|nodes\[\]\.status)=too-old$/,
    reason: "Every member that is not refused reports its usage and traffic",
  },
];
