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
import { isLive } from "../../core/records/record.ts";
import { sleep } from "../../env/worker.ts";
import type { Needs } from "../replica/context.ts";
import { setbackMs } from "./backoff.ts";
import type { Job } from "./job.ts";
import { type RoundDeps, runRound } from "./round.ts";
import { ownRow, type Vote } from "./vote.ts";

const NEVER_WRITTEN: AtomicResult = { status: "read", value: valueSibling(0, 0, TOMBSTONE) };

/** A higher promise shows that the ballot may have lost: anti-entropy spreads such values too. */
function choiceOf({ ballot, promise }: Vote): number | null {
  return promise === termOf(ballot) ? ballot : null;
}

/** Ends the job, unless only a write can tell the value. */
export async function readInOneRound(r: RoundDeps & Needs<"clockIsOff">, job: Job): Promise<void> {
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
      const value = valueSiblingOf(ballot === knownBallot ? own : record);
      assert(value !== undefined, "a vote must show a value that the reader lacks");
      // Rule 8: expiry is a write. A wrong clock leaves the decision to another owner.
      const mayExpire = !value.deleted && value.expiresAtMs !== 0;
      if (mayExpire && (r.clockIsOff() || !isLive(value, r.clock.nowForExpiryMs()))) return;
      return job.decide({ status: "read", value }, round.acks);
    }
    r.counters.atomicRoundsLost++;
    job.acks = round.acks;
    if (round.status === "outvoted") return;
    if (round.status === "new-layout") continue;
    job.noteSetback();
    if (!job.isOver) await sleep(r.env.clock, setbackMs(job.setbacks - 1));
  }
}
