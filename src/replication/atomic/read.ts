/** A get in one round, which writes nothing (rule 9 of docs/internals/atomic.md). */
import type { AtomicResult } from "../../core/atomic/apply.ts";
import {
  ballotOf,
  TOMBSTONE,
  termOf,
  valueSibling,
  valueSiblingOf,
} from "../../core/atomic/columns.ts";
import { assert } from "../../core/base/assert.ts";
import { pendingOf } from "../../core/intents/pending-rows.ts";
import { isSplit } from "../../core/records/clock.ts";
import { isLive } from "../../core/records/record.ts";
import type { Sibling } from "../../core/records/version.ts";
import { sleep } from "../../env/worker.ts";
import type { Route } from "../routing/route.ts";
import { setbackMs } from "./backoff.ts";
import type { Job } from "./job.ts";
import { type RoundDeps, runRound } from "./round.ts";
import { ownRow, type Vote } from "./vote.ts";

/** The result for a key without a row. */
export const NEVER_WRITTEN: AtomicResult = { status: "read", value: valueSibling(0, 0, TOMBSTONE) };

/** A higher promise shows that the ballot may have lost: anti-entropy spreads such values too. */
function choiceOf({ ballot, promise }: Vote): number | null {
  return promise === termOf(ballot) ? ballot : null;
}

/** Without a sample, or with clocks that are split, the decision is left to a writer. */
function mayHaveExpired(r: RoundDeps, { owners }: Route, value: Sibling): boolean {
  if (value.deleted || value.expiresAtMs === 0) return false;
  const time = r.time.now(owners.all);
  return time === null || !isLive(value, isSplit(time) ? time.startMs : time.passedMs);
}

/** Ends the job, unless only a write can tell the value. */
export async function readInOneRound(r: RoundDeps, job: Job): Promise<void> {
  const { key } = job.request;
  for (let route = job.route(); route !== null; route = job.route()) {
    const own = route.owners.all.includes(r.self) ? ownRow(r, key) : null;
    const knownBallot = ballotOf(own);
    r.counters.atomicReads++;
    const round = await runRound(r, {
      key,
      route,
      proposal: null,
      knownBallot,
      choiceOf,
      isThrifty: false,
      deadlineMs: job.dueMs,
      setbacks: job.setbacks,
    });
    if (round.status === "won") {
      const [{ ballot, record }] = round.votes as [Vote];
      if (ballot === 0) return job.decide(NEVER_WRITTEN, round.acks);
      const row = ballot === knownBallot ? own : record;
      const value = valueSiblingOf(row);
      assert(value !== undefined, "a vote must show a value that the reader lacks");
      // Rule 8: expiry is a write.
      if (mayHaveExpired(r, route, value)) return;
      const pending = pendingOf(row);
      if (pending !== null) return job.decide({ status: "read", value, pending }, round.acks);
      return job.decide({ status: "read", value }, round.acks);
    }
    r.counters.atomicRoundsLost++;
    job.acks = round.acks;
    if (round.status === "outvoted") {
      job.isContended = true;
      return;
    }
    if (round.status === "new-layout") continue;
    job.noteSetback();
    if (!job.isOver) await sleep(r.env.clock, setbackMs(job.setbacks - 1));
  }
}
