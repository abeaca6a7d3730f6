/**
 * Every case in which a checker of the simulator or the chaos tests accepts less than Gyre's guarantees. A case belongs
 * here only if the manual states it as a limit: excuses.test.ts looks for each section.
 */

export interface Excuse {
  /** Where the manual states the limit: a page, from the root of the repository, and an anchor. */
  readonly section: `docs/${string}.md#${string}`;
  /** What the checkers accept because of it. */
  readonly accepts: string;
  /** The simulator does not cause the case at all, so there are no operations to count. */
  readonly isAvoided?: true;
}

export const EXCUSES = {
  "most clocks wrong": {
    section: "docs/reference/guarantees.md#expiry",
    accepts:
      "an expiry that is off by the error, and a repeat of a write whose receipt may have ended",
  },
  "clocks evenly split": {
    section: "docs/reference/guarantees.md#expiry",
    accepts: "an expiry that is late by the difference",
  },
  "no other clock": {
    section: "docs/internals/promises.md#what-each-guarantee-assumes-about-time",
    accepts: "an expiry of a plain key or counter that is off by that clock's error",
  },
  "stamp from the future": {
    section: "docs/internals/promises.md#what-each-guarantee-assumes-about-time",
    accepts: "such an expiry, until the true time has reached the stamp",
  },
  "late copy without an issue time": {
    section: "docs/reference/guarantees.md#late-and-repeated-writes",
    accepts: "one more effect for each such copy, after it has arrived",
  },
  "issue time that does not count": {
    section: "docs/reference/guarantees.md#late-and-repeated-writes",
    accepts: "the same as without an issue time",
  },
  "clock jumps forward": {
    section: "docs/reference/faults.md#with-a-wrong-clock",
    accepts: "such a 503 from that node, in the chaos tests",
  },
  "receipt dropped": {
    section: "docs/reference/api.md#atomic-keys",
    accepts: "a write whose outcome stays unknown, in the chaos tests",
  },
  "too many idempotency keys": {
    section: "docs/reference/limits.md#what-you-send",
    accepts: "a 503 for a new key without sequence or issue time, in the chaos tests",
  },
  "receipts from a clock that was ahead": {
    section: "docs/reference/guarantees.md#expiry",
    accepts: "a 503 `overloaded` after healing, in worlds whose ledgers hold only a few receipts",
  },
  "undetectable loss, atomic key or counter": {
    section: "docs/reference/guarantees.md#lost-data",
    accepts:
      "any result of an atomic key until all its owners hold one value of a new term (with transactions, any later result), and a stale total of a counter",
  },
  "undetectable loss, plain key": {
    section: "docs/internals/data-model.md#copies-and-snapshots",
    accepts: "a stale strict read, list, condition or backup, until the owner has the write again",
  },
  "undetectable loss, watch": {
    section: "docs/internals/watch.md#promises",
    accepts: "a key that steps back, a mark that lacks a write, and a reset",
  },
  "plain retry executed again": {
    section: "docs/guides/consistency.md#retry-a-write-safely",
    accepts:
      "a second copy of the write, with a TTL of its own, from a node that had not seen the first",
  },
  "forward under way": {
    section: "docs/reference/guarantees.md#when-a-node-or-a-link-is-silent",
    accepts: "such a put that is late or fails, in the check of latency",
  },
  "sloppy condition": {
    section: "docs/guides/consistency.md#which-pair-to-choose",
    accepts: "a condition that misses a write, if its read may have counted a fallback",
  },
  "list below quorum": {
    section: "docs/reference/guarantees.md#lists",
    accepts: "a list that misses a write which some owner may lack",
  },
  "sloppy write in a backup": {
    section: "docs/reference/backups.md#when-nodes-are-down",
    accepts: "a backup without a sloppy write that is on fewer nodes than a quorum",
  },
  "lost commit of one key": {
    section: "docs/reference/guarantees.md#transactions",
    accepts: "a list or backup with the value of a transaction on one key that did not commit",
  },
  "session on a single node": {
    section: "docs/reference/guarantees.md#sessions",
    accepts: "a read that misses what its session had seen",
  },
  "cursor on a single node": {
    section: "docs/reference/api.md#listing",
    accepts: "a 422 for the next page of a list",
  },
  "majority of the copies lost": {
    section: "docs/reference/guarantees.md#lost-data",
    accepts: "only a minority of a key's copies is damaged, and never the last one of a write",
    isAvoided: true,
  },
  "rollback without synced commits": {
    section: "docs/reference/nodes.md#durability",
    accepts: "reaping worlds do not roll back machines with `durability=process`",
    isAvoided: true,
  },
} as const satisfies Record<string, Excuse>;

export type ExcuseName = keyof typeof EXCUSES;

/** The name under which a run counts the operations of an excuse. */
export function countNameOf(name: string): string {
  return `excused: ${name}`;
}

/** Counts each operation once for each excuse, however many checks have needed it. */
export class Excused {
  readonly #count: (event: string) => void;
  readonly #counted = new Set<string>();

  constructor(count: (event: string) => void) {
    this.#count = count;
  }

  /** `operation` is its id, or any text that names it within the run. */
  add(name: ExcuseName, operation: number | string): void {
    const entry = `${name} ${operation}`;
    if (this.#counted.has(entry)) return;
    this.#counted.add(entry);
    this.#count(countNameOf(name));
  }
}
