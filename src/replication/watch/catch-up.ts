/** One watcher's own pass, at the pace of its reader (rule 11 of docs/internals/watch.md). */
import { CHANGES_PAGE_ROWS_MAX } from "../../core/base/limits.ts";
import { sleep } from "../../env/worker.ts";
import type { RowName } from "../../storage/contract/record-store.ts";
import type { DeadKeys } from "./dead-keys.ts";
import type { Dispatcher, Listener } from "./dispatcher.ts";
import type { WatchRequest } from "./events.ts";
import type { HubParts } from "./hub-parts.ts";
import type { Outbox } from "./outbox.ts";
import { type NamedKey, type Pass, STUCK_PAUSE_MS } from "./pass.ts";
import type { PollStart } from "./polled-rows.ts";

/** The most keys that are read together. A queue may exceed its limit by one such batch. */
const BATCH_KEYS = 64;
/** About what the longest scan for one page takes. Any more time was spent waiting, for a slow link for example. */
const PAGE_WORK_MAX_MS = 200;

export interface CatchUp {
  readonly hub: HubParts & { readonly dispatcher: Dispatcher };
  readonly listener: Listener;
  readonly outbox: Outbox;
  readonly pass: Pass;
  /** The watcher was closed or reset. */
  readonly isVoid: () => boolean;
  /** Null unless the reader takes a key that is not named for absent. */
  readonly deadKeys: () => DeadKeys | null;
  readonly pace: WatchRequest["pace"];
}

/** Resolves with an estimate of how long the sources have worked on its pages. */
export async function catchUp(run: CatchUp): Promise<number> {
  const { hub, outbox, pass } = run;
  let busyMs = 0;
  let limit = hub.limits.pageRows;
  let isStuck = false;
  /** Where the previous page began. */
  let previousStart: RowName | null = null;
  run.deadKeys()?.beginPass();
  const page = async (): Promise<number> => {
    if (run.isVoid()) return 0;
    const start = pass.afterKey;
    const startMs = hub.clock.monotonicMs();
    const scans = pass.scans.length;
    const asked = hub.dispatcher.polledRows.start();
    const keys = await pass.nextPage(0, limit);
    isStuck = keys === null;
    if (keys === null) return 0;
    const tookMs = hub.clock.monotonicMs() - startMs;
    if (pass.scans.length === scans) busyMs += Math.min(tookMs, PAGE_WORK_MAX_MS);
    const dead = run.deadKeys();
    const wanted = dead === null ? [...keys] : dead.filter(pass, keys);
    if (wanted === null) {
      // Rules 24 and 29: the sources list the omitted keys again.
      pass.continueAfter(previousStart);
      return keys.length;
    }
    previousStart = start;
    // A page of mostly dead keys costs little but its round trip.
    limit = 2 * wanted.length < keys.length ? CHANGES_PAGE_ROWS_MAX : hub.limits.pageRows;
    isStuck = (await tellPage(run, wanted, start, asked)) === "stuck";
    if (pass.isDone && dead?.awaitsWitnesses) pass.continueAfter((keys.at(-1) as NamedKey).key);
    return keys.length;
  };
  const pageInTurn = (): Promise<number> => hub.inTurn(pass.scans, page);
  while (!pass.isDone && !run.isVoid()) {
    // Here the pass holds neither a turn nor an admission ticket.
    if (isStuck) await sleep(hub.clock, STUCK_PAUSE_MS);
    await outbox.untilSpace();
    await (run.pace?.(run.isVoid, pageInTurn) ?? pageInTurn());
  }
  return busyMs;
}

/** Reads and queues the keys of the page that began after `start`. If it stops early, it sets the pass back. */
async function tellPage(
  run: CatchUp,
  keys: NamedKey[],
  start: RowName | null,
  asked: PollStart,
): Promise<"stuck" | "moved"> {
  const { hub, listener, outbox, pass } = run;
  let lastTold = start;
  while (keys.length > 0 && pass.scans.length > 0 && !run.isVoid()) {
    const batch = keys.splice(0, batchLength(run, keys));
    const areTold = await Promise.all(
      batch.map(
        (named) =>
          hub.dispatcher.tell(named, listener, pass.vouchers, asked) ||
          hub.dispatcher.dispatch(named, listener),
      ),
    );
    if (areTold.includes(false)) {
      const failed = batch.flatMap(({ sources }, at) => (areTold[at] ? [] : sources));
      const beforeFailure = batch[areTold.indexOf(false) - 1]?.key ?? lastTold;
      if (pass.waitsFor(failed, beforeFailure)) {
        pass.continueAfter(beforeFailure);
        return "stuck";
      }
      // Rule 10: the watcher keeps its position at the sources that named those keys.
      pass.drop(failed);
    }
    lastTold = (batch.at(-1) as NamedKey).key;
    // A slow reader must hold neither a page nor a turn.
    if (keys.length > 0 && outbox.isFull) {
      pass.continueAfter(lastTold);
      break;
    }
  }
  return "moved";
}

/** At least one key, and values that about fill a queue. */
function batchLength({ hub, listener }: CatchUp, keys: readonly NamedKey[]): number {
  let length = 0;
  let bytes = 0;
  for (const { heads } of keys.slice(0, BATCH_KEYS)) {
    length++;
    if (!listener.withValues) continue;
    bytes += 2 * largestValueBytes(heads);
    if (bytes >= hub.limits.queueBytes) break;
  }
  return length;
}

function largestValueBytes(heads: NamedKey["heads"]): number {
  let largest = 0;
  for (const head of heads)
    for (const { valueBytes } of head?.siblings ?? []) largest = Math.max(largest, valueBytes);
  return largest;
}
