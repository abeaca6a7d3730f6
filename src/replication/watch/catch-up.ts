/** One watcher's own pass, at the pace of its reader (rule 11 of docs/internals/watch.md). */
import { CHANGES_PAGE_ROWS_MAX } from "../../core/base/limits.ts";
import type { DeadKeys } from "./dead-keys.ts";
import type { Dispatcher, Listener } from "./dispatcher.ts";
import type { WatchRequest } from "./events.ts";
import type { HubParts } from "./hub-parts.ts";
import type { Outbox } from "./outbox.ts";
import type { NamedKey, Pass } from "./pass.ts";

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
  run.deadKeys()?.beginPass();
  const page = async (): Promise<number> => {
    if (run.isVoid()) return 0;
    const [startMs, scans] = [hub.clock.monotonicMs(), pass.scans.length];
    const keys = await pass.nextPage(0, limit);
    const tookMs = hub.clock.monotonicMs() - startMs;
    if (pass.scans.length === scans) busyMs += Math.min(tookMs, PAGE_WORK_MAX_MS);
    const dead = run.deadKeys();
    const wanted = dead?.filter(hub, hub.dispatcher, pass, keys) ?? [...keys];
    // A page of mostly dead keys costs little but its round trip.
    limit = 2 * wanted.length < keys.length ? CHANGES_PAGE_ROWS_MAX : hub.limits.pageRows;
    await tellPage(run, wanted);
    if (pass.isDone && dead?.witnesses.size) pass.continueAfter((keys.at(-1) as NamedKey).key);
    return keys.length;
  };
  const pageInTurn = (): Promise<number> => hub.inTurn(pass.scans, page);
  while (!pass.isDone && !run.isVoid()) {
    await outbox.untilSpace();
    await (run.pace?.(run.isVoid, pageInTurn) ?? pageInTurn());
  }
  return busyMs;
}

async function tellPage(run: CatchUp, keys: NamedKey[]): Promise<void> {
  const { hub, listener, outbox, pass } = run;
  while (keys.length > 0 && pass.scans.length > 0 && !run.isVoid()) {
    const batch = keys.splice(0, batchLength(run, keys));
    await Promise.all(
      batch.map(async (named) => {
        // Rule 10: the watcher keeps its position at the sources that named the key.
        if (!(await hub.dispatcher.dispatch(named, listener))) pass.drop(named.sources);
      }),
    );
    // A slow reader must hold neither a page nor a turn.
    if (keys.length > 0 && outbox.isFull) {
      pass.continueAfter((batch.at(-1) as NamedKey).key);
      return;
    }
  }
}

/** At least one key, and values that about fill a queue. */
function batchLength({ hub, listener }: CatchUp, keys: readonly NamedKey[]): number {
  let [length, bytes] = [0, 0];
  for (const { heads } of keys.slice(0, BATCH_KEYS)) {
    length++;
    if (!listener.withValues) continue;
    const sizes = heads.flatMap((head) => head?.siblings.map(({ valueBytes }) => valueBytes) ?? []);
    bytes += 2 * Math.max(0, ...sizes);
    if (bytes >= hub.limits.queueBytes) break;
  }
  return length;
}
