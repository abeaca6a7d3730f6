/** The commit of each released version, oldest first. The upgrade tests take their programs from these commits. */
export const COMMITS = {
  /** Storage format 3: no access tokens, and large values are stored in the database. */
  "0.1.0": "07863ab",
  /** Storage format 4. */
  "0.2.0": "4469833",
  /** Adds atomic keys, counters and watch, and still calls itself 0.2.0. Storage format 5, once a namespace has a kind. */
  "0.2.0+watch": "6917e790",
  /** Adds partition keys and limits. Storage format 6, once a namespace has a partition key. */
  "0.3.0": "9f30aa9a",
  /** Adds founders, HTTPS and `gyre setup`, with the storage formats of 0.3.0. */
  "0.4.0": "b1c74776",
  /** Adds passes in key order, read-ahead and a fixed user under systemd, with the storage formats of 0.3.0. */
  "0.5.0": "bcfb43b9",
} as const;

/** Returns the commit of a released version, and any other text as it is. */
export function commitOf(versionOrCommit: string): string {
  return new Map<string, string>(Object.entries(COMMITS)).get(versionOrCommit) ?? versionOrCommit;
}
