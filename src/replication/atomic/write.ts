/** The state that a write round proposes, and the jobs that wait for it (rule 5 of docs/internals/atomic.md). */
import { hasClusterVersion } from "../../cluster/members/new-features.ts";
import { type AtomicResult, applyOperations } from "../../core/atomic/apply.ts";
import { ballotOf, termOf, withPromise } from "../../core/atomic/columns.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import type { AgreedTime } from "../../core/records/clock.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { Needs } from "../replica/context.ts";
import type { Premise } from "./folded-write.ts";
import { type Job, lacksReceipt } from "./job.ts";
import type { Vote } from "./vote.ts";

type Deps = Needs<"counters" | "env" | "graceMs" | "membership" | "receipts">;

/** The state to continue from, and the ballot for the next one. */
export interface Footing {
  readonly base: CausalRecord | null;
  readonly ballot: number;
  /** For a folded write: this node's own promise, the only one so far. */
  readonly premise?: Premise;
}

export class Write {
  readonly jobs: readonly Job[];
  /** With the promise, so that the owners that were not asked for it get it now, and anti-entropy finds equal rows. */
  readonly record: CausalRecord;
  /** That of the record. It is the base's if nothing has changed under a held term. */
  readonly ballot: number;
  readonly premise: Premise | undefined;
  readonly #results: readonly AtomicResult[];

  /** Applies the operations in order. Their effect is uncertain from now on, and the ballot is used. */
  constructor(r: Deps, jobs: readonly Job[], { base, ballot, premise }: Footing, time: AgreedTime) {
    const { counters, env, graceMs, receipts } = r;
    const marksTouches = hasClusterVersion(r.membership, 9);
    const { record, results } = applyOperations(
      base,
      jobs.map(({ request }) => request.operation),
      { hasher: env.hasher, ballot, time, graceMs, receipts, marksTouches },
    );
    this.jobs = jobs;
    this.record = withPromise(record);
    this.ballot = ballotOf(record);
    this.premise = premise;
    this.#results = results;
    this.#addUncertainAttempts(1);
    counters.atomicWrites++;
    if (premise !== undefined) counters.atomicFolded++;
    counters.atomicBatched += jobs.length;
  }

  /** No owner has stored it, or ever will. */
  refused(): void {
    this.#addUncertainAttempts(-1);
  }

  won(acks: AckCounts): void {
    this.#addUncertainAttempts(-1);
    for (const [i, result] of this.#results.entries()) this.jobs[i]?.decide(result, acks);
  }

  #addUncertainAttempts(count: number): void {
    for (const [i, result] of this.#results.entries()) {
      const job = this.jobs[i];
      if (job !== undefined && !lacksReceipt(result)) job.uncertainAttempts += count;
    }
  }
}

/** Whether a vote says yes to the write with this ballot. */
export function acceptsWrite(vote: Vote, ballot: number): boolean {
  return vote.ballot === ballot && vote.promise === termOf(ballot);
}
