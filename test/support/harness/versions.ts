/**
 * The commit of each released version, oldest first. The upgrade tests take their programs from these commits. The
 * hashes are full, because a short one can become ambiguous as the history grows.
 */
export const COMMITS = {
  /** Storage format 3: no access tokens, and large values are stored in the database. */
  "0.1.0": "07863ab58a2fe7ec4e98605efe74c285dd6a5772",
  /** Storage format 4. */
  "0.2.0": "44698333ae63bd854a462262198e77a4eee7bda2",
  /** Adds atomic keys, counters and watch, and still calls itself 0.2.0. Storage format 5, once a namespace has a kind. */
  "0.2.0+watch": "6917e790dde0f737e74e97e2c5268bad53c6ac1d",
  /** Adds partition keys and limits. Storage format 6, once a namespace has a partition key. */
  "0.3.0": "9f30aa9a13a7fe1b3fcfffeaba6fc3e7e84f00df",
  /** Adds founders, HTTPS and `gyre setup`, with the storage formats of 0.3.0. */
  "0.4.0": "b1c7477628465b97d1a1635493ff12616b8fdf3d",
  /** Adds passes in key order, read-ahead and a fixed user under systemd, with the storage formats of 0.3.0. */
  "0.5.0": "bcfb43b982c280e47d77693ffdec7d03fbc53837",
  /** Adds machine labels, `--cores` and transactions. Storage format 7, once the layout has a label or transactions. */
  "0.6.0": "68c6314401ef642d0be25aa4e5b75b28e629dc6b",
  /** Adds folded atomic writes, a bounded client and `gyre/testing`, with the storage formats of 0.6.0. */
  "0.7.0": "5b8d58f450b7e2c1a79e5210b9965c758b0f5e51",
  /** Adds the package `gyre-client`, with the storage formats of 0.6.0. */
  "0.8.0": "0eb24bef6356d49e68b24b271d9e8750967624f0",
} as const;

/** By commit, the highest storage format that the release writes. */
export const STORAGE_FORMATS = {
  [COMMITS["0.1.0"]]: 3,
  [COMMITS["0.2.0"]]: 4,
  [COMMITS["0.2.0+watch"]]: 5,
  [COMMITS["0.3.0"]]: 6,
  [COMMITS["0.4.0"]]: 6,
  [COMMITS["0.5.0"]]: 6,
  [COMMITS["0.6.0"]]: 7,
  [COMMITS["0.7.0"]]: 7,
  [COMMITS["0.8.0"]]: 7,
} as const;

/** The only release that today's nodes, commands and clients run beside. Stored data of every release must open. */
export const PREVIOUS_RELEASE: keyof typeof COMMITS = "0.8.0";

/** The shortest abbreviation that git accepts. */
const SHORT_HASH_LENGTH_MIN = 4;

/** Returns the full hash for a released version or its short hash, and any other text as it is. */
export function commitOf(versionOrCommit: string): string {
  const isHash = versionOrCommit.length >= SHORT_HASH_LENGTH_MIN;
  const found = Object.entries(COMMITS).find(
    ([version, commit]) =>
      version === versionOrCommit || (isHash && commit.startsWith(versionOrCommit)),
  );
  return found?.[1] ?? versionOrCommit;
}
