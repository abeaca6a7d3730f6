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
    names: /^export gyre\/client UpdateOptions\.context$/,
    reason: "An update ignored it, and wrote with the context of its own read",
  },
  {
    names: /^export gyre EmbeddedNode\.client\(0\)\.fetch\b/,
    reason: "The client of an embedded node ignored it",
  },
  {
    names: /^export gyre\/keyv Keyv[56]Store\.keys\.write\b/,
    reason: "A protected method of an internal class",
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
