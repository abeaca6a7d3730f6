/** Waits for a rebalance to end, and shows its progress. */

import type { GyreClient } from "../../client/client.ts";
import { counted } from "../../core/base/counted.ts";
import { idPrefix } from "../../core/text/node-names.ts";
import { sleep } from "../../env/worker.ts";
import { CliError, EXIT } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { findCluster } from "../../program/remote/bulk-target.ts";
import { explainClientError } from "../../program/remote/client-errors.ts";
import { type ConnectionFlags, connect, urlsOf } from "../../program/remote/connection.ts";
import { guardCluster } from "../../program/remote/target-guard.ts";
import type { ChangeView } from "../../program/remote/views.ts";
import { humanBytes } from "../../program/text/output.ts";
import { startProgress } from "../../program/text/progress.ts";
import { durationText, isBlocked, sumOf, waitNote } from "./render.ts";
import { type MemberView, readChange } from "./requests.ts";
import { TimeLeft } from "./time-left.ts";

const POLL_MS = 1_000;
/** How long to try other nodes, since the polled one may leave or restart. */
const SILENCE_MAX_MS = 60_000;
/** How long a node that was about to join may be missing or held up, before the wait ends without it. */
const ADMISSION_GAP_MS = 15_000;
/** The bar counts thousandths, because the amount of work can change. */
const BAR_TOTAL = 1_000;

/**
 * Resolves once the layout matches its target and no new node is about to join automatically.
 * @throws CliError if the rebalance is stopped or reverted, or (not reached) if no node responds any more.
 */
export async function waitForRing(
  platform: Platform,
  flags: ConnectionFlags,
  isQuiet: boolean,
): Promise<ChangeView> {
  const { clock } = platform;
  const progress = startProgress(platform, "moving", BAR_TOTAL, isQuiet);
  const copied = new CopyCount();
  const roles = new RoleTracker();
  const admissions = new AdmissionTracker();
  const timeLeft = new TimeLeft();
  let respondedMs = clock.monotonicMs();
  let urls = urlsOf(platform, flags);
  let cluster: string | undefined;
  // A new cluster at the same address is at rest too.
  const poll = async (client: GyreClient): Promise<ChangeView> => {
    cluster ??= await findCluster(client);
    const view = await readChange(client);
    await guardCluster(client, cluster, "The outcome of the rebalance is unknown").confirm();
    return view;
  };
  try {
    for (;;) {
      const client = await connect(platform, { ...flags, url: urls.join(",") });
      const view = await poll(client).catch((error: unknown) => {
        const known = explainClientError(error);
        if (known?.exitCode !== EXIT.notReached) throw error;
        if (clock.monotonicMs() - respondedMs < SILENCE_MAX_MS) return null;
        throw new CliError(`${known.message}. The rebalance continues without this command`, {
          exitCode: EXIT.notReached,
          cause: error,
        });
      });
      if (view !== null) {
        respondedMs = clock.monotonicMs();
        admissions.note(view, respondedMs);
        if (view.state === "settled" && !admissions.isPending) {
          roles.check(view);
          return view;
        }
        if (view.state === "paused") {
          throw new CliError("The rebalance was stopped; `gyre cluster plan` shows what remains");
        }
        roles.note(view.members);
        urls = [...new Set([...urlsOf(platform, flags), ...urlsToAsk(view)])];
        const share = view.progress;
        if (isBlocked(view)) timeLeft.reset();
        copied.add(view.members);
        const note = noteOf(view, copied, timeLeft.estimateMs(share, respondedMs));
        progress.update(share * BAR_TOTAL, note);
      }
      await sleep(clock, POLL_MS);
    }
  } finally {
    await progress.end("");
  }
}

/** Only nodes that stay can report the end. */
function urlsToAsk({ members }: ChangeView): readonly string[] {
  return members
    .filter(({ role, isHeard, url }) => role === "stays" && isHeard && url !== "")
    .map(({ url }) => url);
}

function noteOf(view: ChangeView, copied: CopyCount, leftMs: number | null): string {
  const rate = sumOf(view.members, (member) => member.bytesPerSecond);
  return [
    // A narrow terminal cuts off the end, so the least important parts come last.
    ...(leftMs === null ? [] : [`${durationText(leftMs)} left`]),
    waitNote(view),
    ...(rate === 0 ? [] : [`${humanBytes(rate)}/s`]),
    `${counted(copied.keys, "key")}, ${humanBytes(copied.bytes)}`,
  ]
    .filter((part) => part !== "")
    .join(", ");
}

/**
 * Tracks the nodes that will join automatically. At its admission, a node stops asking to join a moment before the
 * view has the layout with it. That view lists it nowhere and is settled, although the rebalance is about to begin.
 * An obstacle may pass too, such as a probe that a starting node has missed.
 */
class AdmissionTracker {
  readonly #lastDueMs = new Map<string, number>();

  get isPending(): boolean {
    return this.#lastDueMs.size > 0;
  }

  note({ members, newcomers }: ChangeView, nowMs: number): void {
    for (const [id, dueMs] of this.#lastDueMs) {
      if (nowMs - dueMs >= ADMISSION_GAP_MS) this.#lastDueMs.delete(id);
    }
    for (const { id } of members) this.#lastDueMs.delete(id);
    for (const { id, takenInMs } of newcomers) {
      if (takenInMs !== null) this.#lastDueMs.set(id, nowMs);
    }
  }
}

/** Tracks joining and leaving nodes, to detect a reverted rebalance. */
class RoleTracker {
  readonly #roles = new Map<string, "joins" | "leaves">();

  note(members: readonly MemberView[]): void {
    for (const { id, role } of members) {
      if (role !== "stays") this.#roles.set(id, role === "joins" ? "joins" : "leaves");
    }
  }

  check({ members }: ChangeView): void {
    const here = new Set(members.map(({ id }) => id));
    for (const [id, role] of this.#roles) {
      if (here.has(id) === (role === "joins")) continue;
      const outcome = role === "joins" ? "has not joined" : "stays";
      throw new CliError(`The rebalance was reverted: node ${idPrefix(id)} ${outcome}`);
    }
  }
}

/** Totals since the wait began. Nodes reset their counters in each round. */
class CopyCount {
  keys = 0;
  bytes = 0;
  readonly #last = new Map<string, MemberView>();

  add(members: readonly MemberView[]): void {
    for (const member of members) {
      const last = this.#last.get(member.id);
      this.keys += grown(last?.keysCopied, member.keysCopied);
      this.bytes += grown(last?.bytesCopied, member.bytesCopied);
      this.#last.set(member.id, member);
    }
  }
}

function grown(last: number | undefined, now: number): number {
  return last === undefined || now < last ? now : now - last;
}
