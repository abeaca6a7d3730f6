/**
 * Every case in which a checker of the simulator or the chaos tests accepts less than Gyre's guarantees. A case belongs
 * here only if the manual states it as a limit: excuses.test.ts looks for each sentence.
 */

export interface Excuse {
  /** The page of the manual, from the root of the repository. */
  readonly page: string;
  /** Its exact words, apart from line breaks. */
  readonly sentence: string;
  /** What the checkers accept because of it. */
  readonly accepts: string;
  /** The simulator does not cause the case at all, so there are no operations to count. */
  readonly isAvoided?: true;
}

const ATOMIC = "docs/reference/atomic.md";
const PROMISES = "docs/internals/promises.md";

export const EXCUSES = {
  "most clocks wrong": {
    page: ATOMIC,
    sentence:
      "If more than half of the clocks that a node hears are wrong, values and receipts can end early or late by that error. If they were wrong alike, that lasts until more than half are right again.",
    accepts:
      "an expiry that is off by the error, and a repeat of a write whose receipt may have ended",
  },
  "clocks evenly split": {
    page: ATOMIC,
    sentence:
      "While the clocks that a node hears are evenly split, values expire late by the difference.",
    accepts: "an expiry that is late by the difference",
  },
  "no other clock": {
    page: PROMISES,
    sentence:
      "A node that hears no other clock uses its own for plain keys and counters. A single node whose clock is set back keeps its previous time for a minute.",
    accepts: "an expiry of a plain key or counter that is off by that clock's error",
  },
  "stamp from the future": {
    page: PROMISES,
    sentence:
      "A write from a clock that was ahead can make plain keys and counters expire up to 5 s early.",
    accepts: "such an expiry, until the true time has reached the stamp",
  },
  "late copy without an issue time": {
    page: ATOMIC,
    sentence:
      "A write without an issue time can take effect again if a copy of it arrives more than a minute after the first.",
    accepts: "one more effect for each such copy, after it has arrived",
  },
  "issue time that does not count": {
    page: ATOMIC,
    sentence:
      "An issue time does not count if it is more than a day ahead, or if the key already holds 512 receipts from clocks that are ahead.",
    accepts: "the same as without an issue time",
  },
  "clock jumps forward": {
    page: "docs/operations/troubleshooting.md",
    sentence: "Requests that a node is serving when its clock jumps forward can fail with 503.",
    accepts: "such a 503 from that node, in the chaos tests",
  },
  "receipt dropped": {
    page: "docs/reference/api.md",
    sentence: "refuses writes that are too old to tell with 409 `receipt_dropped`",
    accepts: "a write whose outcome stays unknown, in the chaos tests",
  },
  "too many idempotency keys": {
    page: "docs/reference/limits.md",
    sentence: "idempotency keys that an atomic key remembers",
    accepts: "a 503 for a new key without sequence or issue time, in the chaos tests",
  },
  "receipts from a clock that was ahead": {
    page: ATOMIC,
    sentence:
      "A key has room for a limited number of receipts, and a receipt that was made while the clocks were ahead is kept longer by that error. A key that is full of such receipts refuses undated writes until they expire.",
    accepts: "a 503 `overloaded` after healing, in worlds whose ledgers hold only a few receipts",
  },
  "owner not upgraded": {
    page: "docs/reference/version-differences.md",
    sentence:
      "Until all owners of a key are upgraded, an old one may apply a late copy again, start a TTL on arrival, and expire values by its own clock.",
    accepts: "a TTL that starts when the request begins, during a rolling upgrade",
  },
  "undetectable loss, atomic key or counter": {
    page: ATOMIC,
    sentence:
      "**Data was lost, and no reachable node knows it.** That happens if a machine is rolled back to a snapshot unnoticed, or after a power cut with",
    accepts:
      "any result of an atomic key until all its owners hold one value of a new term, and a stale total of a counter",
  },
  "undetectable loss, plain key": {
    page: "docs/internals/data-model.md",
    sentence:
      "The node's responses then lack the writes that it acknowledged after the snapshot, until anti-entropy restores them.",
    accepts: "a stale strict read, list, condition or backup, until the owner has the write again",
  },
  "undetectable loss, watch": {
    page: "docs/internals/watch.md",
    sentence: "An order or a true mark after a loss that no node can detect.",
    accepts: "a key that steps back, a mark that lacks a write, and a reset",
  },
  "plain retry executed again": {
    page: "docs/guides/conditional-writes.md",
    sentence:
      "The node first asks a quorum whether there was an earlier attempt, waits at most a second, and writes if it finds none.",
    accepts:
      "a second copy of the write, with a TTL of its own, from a node that had not seen the first",
  },
  "forward under way": {
    page: "docs/guides/consistency.md",
    sentence:
      "For 200 to 400 ms, puts may still go to the silent owner. They wait for their deadline, and are indeterminate",
    accepts: "such a put that is late or fails, in the check of latency",
  },
  "sloppy condition": {
    page: "docs/guides/consistency.md",
    sentence:
      "A get is guaranteed to see a write if the two have at least one owner in common. Add `sloppy=false` to both:",
    accepts: "a condition that misses a write, if its read may have counted a fallback",
  },
  "list below quorum": {
    page: "docs/guides/consistency.md",
    sentence:
      "Like a get at these levels, the list may miss a recent write: it may lack a new key, or show a deleted one.",
    accepts: "a list that misses a write which some owner may lack",
  },
  "sloppy write in a backup": {
    page: "docs/operations/cluster-backup.md",
    sentence:
      "writes still waiting in a hint, if the replication factor has risen since, or a node has lost its copy of them.",
    accepts: "a backup without a sloppy write that is on fewer nodes than a quorum",
  },
  "session on a single node": {
    page: "docs/guides/sessions.md",
    sentence:
      "The exception is a single-node cluster: moving its clock forward by an hour empties its sessions.",
    accepts: "a read that misses what its session had seen",
  },
  "cursor on a single node": {
    page: "docs/reference/api.md",
    sentence:
      "A cursor is valid for an hour. In a single-node cluster, moving the clock forward counts",
    accepts: "a 422 for the next page of a list",
  },
  "founder without a layout": {
    page: "docs/operations/running.md",
    sentence:
      "A founder that crashed while it was joining the new cluster says only `no layout yet`. The first founder's `/readyz` then tells you what to do.",
    accepts: "such a founder does not repeat the first founder's advice, which must still help",
  },
  "majority of the copies lost": {
    page: ATOMIC,
    sentence: "**A majority of a key's owners has lost its data**",
    accepts: "only a minority of a key's copies is damaged, and never the last one of a write",
    isAvoided: true,
  },
  "rollback without synced commits": {
    page: "docs/operations/running.md",
    sentence: "Keys that were deleted and reaped since the snapshot may then reappear.",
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
