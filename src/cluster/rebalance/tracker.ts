/**
 * Remembers what single polls cannot show: how much work a rebalance began with, and how long it has been idle. Members
 * pass both on in their reports, so a node that is asked for the first time gives the same answer as the voters.
 */
import { bytesToHex, utf8Encode } from "../../core/base/bytes.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import { stayingMembers } from "../../core/layout/staying.ts";
import type { Env } from "../../env/env.ts";
import { LogLimiter } from "../peers/auth/log-limiter.ts";
import { larger, NO_WORK, type Poll, workLeft } from "./progress.ts";
import type { Baseline, Observation } from "./report.ts";
import type { Stall } from "./stall-causes.ts";
import { findStalls } from "./stalls.ts";
import type { Obstacle } from "./work.ts";

export interface Tracked {
  readonly baseline: Baseline;
  readonly idleMs: number;
  readonly stalls: readonly Stall[];
}

interface Seen {
  readonly document: LayoutDocument;
  readonly mark: string;
  readonly sinceMs: number;
  readonly baseline: Baseline;
}

/** Enough of a SHA-256 to tell two marks apart. */
const MARK_BYTES = 8;

export class RebalanceTracker {
  readonly #env: Env;
  readonly #logLimiter: LogLimiter;
  #seen: Seen | null = null;
  #obstacles: readonly Obstacle[] = [];
  #isStalled = false;

  constructor(env: Env) {
    this.#env = env;
    this.#logLimiter = new LogLimiter(env.clock);
  }

  /** For this node's report under the layout `version`. */
  observation(version: number): Observation | null {
    if (this.#seen?.document.version !== version) return null;
    const { mark, sinceMs, baseline } = this.#seen;
    const idleMs = this.#env.clock.monotonicMs() - sinceMs;
    return { mark, idleMs, baseline, obstacles: this.#obstacles };
  }

  /** Records why the step that is due was not decided. It is forgotten at the next progress. */
  stepFailed(obstacles: readonly Obstacle[]): void {
    this.#obstacles = obstacles;
  }

  /** Takes in a poll, and logs its stalls. */
  track(poll: Poll): Tracked {
    const seen = poll.step.status === "settled" ? null : this.#next(poll);
    if (seen?.mark !== this.#seen?.mark) this.#obstacles = [];
    this.#seen = seen;
    const idleMs = seen === null ? 0 : this.#env.clock.monotonicMs() - seen.sinceMs;
    const stalls = findStalls(poll, idleMs);
    this.#log(stalls, idleMs);
    return { baseline: seen?.baseline ?? NO_WORK, idleMs, stalls };
  }

  #next(poll: Poll): Seen {
    const { document, reports } = poll;
    const nowMs = this.#env.clock.monotonicMs();
    const mark = this.#markOf(poll);
    const last = this.#seen;
    let sinceMs = last?.mark === mark ? last.sinceMs : nowMs;
    let baseline = workLeft(poll);
    if (last !== null && hasSameTarget(last.document, document))
      baseline = larger(last.baseline, baseline);
    for (const report of reports.values()) {
      if (report?.observation == null || report.version !== document.version) continue;
      const { observation } = report;
      baseline = larger(baseline, observation.baseline);
      if (observation.mark === mark) sinceMs = Math.min(sinceMs, nowMs - observation.idleMs);
    }
    return { document, mark, sinceMs, baseline };
  }

  /** Changes with the layout and the awaited members' progress. Retries transfer bytes, so those do not count. */
  #markOf({ document, reports, step, entryOf }: Poll): string {
    const awaited = (step.status === "waits" ? step.for : []).map((node) => {
      const work = reports.get(node)?.work;
      const isCopying = document.change?.round != null;
      if (isCopying) return [node, work?.shareCopied, work?.keysCopied];
      // A member that stays also holds rows of its own, which clients add to.
      const stays = document.change?.leaving.some(({ id }) => id === node) !== true;
      if (stays && document.relabelling !== undefined) {
        return [node, work?.orphanedRows, entryOf(node)?.hints.count];
      }
      return [node, work?.rowsHeld];
    });
    const text = JSON.stringify([document.generation, document.version, awaited]);
    return bytesToHex(this.#env.crypto.sha256(utf8Encode(text)).subarray(0, MARK_BYTES));
  }

  #log(stalls: readonly Stall[], idleMs: number): void {
    const { logger } = this.#env;
    if (this.#isStalled && stalls.length === 0) logger.info("rebalance-stall-ended", {});
    this.#isStalled = stalls.length > 0;
    for (const stall of stalls) {
      if (!this.#logLimiter.allow(`${stall.cause} ${stall.node}`)) continue;
      logger.warn("rebalance-stalled", { ...stall, stalledMs: Math.round(idleMs) });
    }
  }
}

function hasSameTarget(a: LayoutDocument, b: LayoutDocument): boolean {
  const text = (document: LayoutDocument): string =>
    JSON.stringify([stayingMembers(document), document.policies]);
  return a === b || text(a) === text(b);
}
