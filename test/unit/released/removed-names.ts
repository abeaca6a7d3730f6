/**
 * The names of the previous release that were removed on purpose. One that a program may use also needs an upgrade step in
 * the changelog. The list starts empty after each release.
 */
export interface Removal {
  /** Matches lines of the release's file of names. */
  readonly names: RegExp;
  readonly reason: string;
}

export const REMOVALS: readonly Removal[] = [];
