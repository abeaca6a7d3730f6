/**
 * Checks that each atomic key is linearizable, that each write takes effect at most once, and that revisions rise. What
 * Gyre does not promise is excused only if the strict check fails, and only for the operations that it concerns.
 */
import { valueRevisionOf } from "../../../src/core/atomic/touches.ts";
import { utf8Decode } from "../../../src/core/base/bytes.ts";
import {
  checkLinearizable,
  type KeyOperation,
  type KeyRequest,
  type Lifetime,
} from "../../support/linearizability.ts";
import type { ExcuseName } from "../excuses.ts";
import type { KeyState } from "../key-state.ts";
import type { AtomicOp } from "../kinds/kind-history.ts";
import type { Recovery } from "../kinds/recoveries.ts";
import type { World } from "../world.ts";

/** The most copies of a write that a client sends after the first. */
const REPEATS_MAX = 4;

/** One operation as the search sees it. */
export interface Entry {
  readonly op: AtomicOp;
  readonly operation: KeyOperation;
  /** For each further effect that it may have: the earliest time. */
  readonly againMs: readonly number[];
  /** An undetectable loss at this time excuses the results that came later. Infinity if there is none. */
  readonly lostMs: number;
  readonly excuses: readonly ExcuseName[];
}

/** Returns the entry itself if the limit does not concern it. */
export type Limit = (world: World, key: KeyState, entry: Entry) => Entry;

export function judgeAtomicKeys(world: World): void {
  for (const [key, ops] of world.kinds.atomic) judgeKey(world, key, ops);
}

function judgeKey(world: World, key: KeyState, ops: readonly AtomicOp[]): void {
  world.count("atomic history checked");
  const strict = ops.filter(({ status }) => status !== "fail").map((op) => entryOf(world, op));
  let faults = faultsOf(world, key, strict);
  const relaxed = (limits: readonly Limit[]): Entry[] =>
    strict.map((entry) => limits.reduce((one, limit) => limit(world, key, one), entry));
  if (faults.length === 0) return;
  const limits = [withLateCopies, withWrongClocks, withLoss].filter((limit) =>
    relaxed([limit]).some(({ excuses }) => excuses.length > 0),
  );
  // Each limit alone first, so that the counts name only the one that was needed.
  for (const some of [...limits.map((one) => [one]), ...(limits.length > 1 ? [limits] : [])]) {
    const entries = relaxed(some);
    faults = faultsOf(world, key, entries);
    if (faults.length > 0) continue;
    for (const { op, excuses } of entries) for (const name of excuses) world.excuse(name, op.id);
    return;
  }
  for (const [checker, text] of faults) world.violate(checker, text);
}

function faultsOf(world: World, key: KeyState, entries: readonly Entry[]): [string, string][] {
  const faults: [string, string][] = [];
  const recovery = world.kinds.recoveries.found.get(key);
  for (const { op, atMs, text } of world.kinds.contradictions.filter((one) => one.key === key)) {
    const entry = entries.find((one) => one.op.id === op);
    const isRecovered = (entry?.op.began ?? 0) > (recovery?.atMs ?? Infinity);
    const lostMs = isRecovered ? Infinity : (entry?.lostMs ?? Infinity);
    if (atMs < Math.min(lostMs, ...(entry?.againMs ?? []))) faults.push(["exactly-once", text]);
  }
  const histories = [historyOf(entries, ({ op, lostMs }) => op.ended < lostMs)];
  if (recovery !== undefined) {
    world.count("atomic history checked after a loss");
    const later = historyOf(entries, ({ op }) => op.began > recovery.atMs);
    const hidden = revisionsHiddenBy(recovery, entries);
    histories.push(
      historyFrom(
        recovery,
        later.map((one) => withoutRevisions(hidden, one)),
      ),
    );
  }
  for (const verdict of histories.map((history) => checkLinearizable(history))) {
    if (verdict.status === "linearizable") continue;
    faults.push(["linearizable", `${key.name}: ${verdict.explanation}`]);
  }
  return faults;
}

/** The results of the operations that are not `isChecked` count as unknown. */
function historyOf(
  entries: readonly Entry[],
  isChecked: (entry: Entry) => boolean,
): KeyOperation[] {
  return entries.flatMap((entry) => [
    isChecked(entry) ? entry.operation : unanswered(entry.operation, entry.op.began),
    ...entry.againMs.map((began) => unanswered(entry.operation, began)),
  ]);
}

/** Begins with the recovered value. Any earlier write may take effect again, because its receipt may be lost. */
function historyFrom({ atMs, value }: Recovery, history: readonly KeyOperation[]): KeyOperation[] {
  const lifetime = { earliest: value.expiresAtMs === 0 ? Infinity : 0, latest: Infinity };
  const recovered: KeyOperation = {
    label: "recovered",
    request: value.deleted
      ? { op: "delete" }
      : {
          op: "put",
          value: utf8Decode(value.value as Uint8Array),
          lifetime,
          valueRevision: valueRevisionOf(value),
        },
    began: 0,
    ended: 0,
    result: value.stamp === 0 ? { status: "ok" } : { status: "ok", revision: value.stamp },
  };
  return [recovered, ...history.map((one) => ({ ...one, began: Math.max(one.began, atMs) }))];
}

/** The new revisions that operations under way at the recovery have shown. Their results are not checked. */
function revisionsHiddenBy({ atMs, value }: Recovery, entries: readonly Entry[]): Set<number> {
  const underWay = entries.filter(({ op }) => op.began <= atMs && op.ended >= atMs);
  const revisions = underWay.flatMap(({ op }) => op.result?.revision ?? []);
  return new Set(revisions.filter((revision) => revision > value.stamp));
}

/** The search knows a revision only from a result, so a condition that held for a hidden one says only "present". */
function withoutRevisions(hidden: ReadonlySet<number>, operation: KeyOperation): KeyOperation {
  const { request, result } = operation;
  if (request.op === "get" || typeof request.condition !== "object") return operation;
  const { revision } = request.condition;
  if (!hidden.has(revision)) return operation;
  const condition = result?.status === "refused" ? { revision } : "present";
  return { ...operation, request: { ...request, condition } };
}

export function entryOf(world: World, op: AtomicOp): Entry {
  return {
    op,
    operation: operationOf(world, op, null),
    againMs: [],
    lostMs: Infinity,
    excuses: [],
  };
}

function operationOf(world: World, op: AtomicOp, excuses: Set<ExcuseName> | null): KeyOperation {
  const { id, request, ttlMs, began, ended, result } = op;
  const timed = ttlMs === 0 ? request : { ...request, lifetime: lifetimeOf(world, op, excuses) };
  return { label: `op ${id}`, request: timed, began, ended, result };
}

/** One node's time starts the TTL, and another's ends it. */
function lifetimeOf(world: World, op: AtomicOp, excuses: Set<ExcuseName> | null): Lifetime {
  const { clocks, kinds } = world;
  const { ttlMs, began, ended, result, lateCopiesMs } = op;
  const during = clocks.errors("atomic", excuses);
  const appliedMs = result === null || lateCopiesMs.length > 0 ? kinds.wallMs : ended;
  const { startAheadMs, startBehindMs } = during(began, appliedMs);
  const shortest = ttlMs - startBehindMs - during(began, appliedMs + ttlMs).endAheadMs;
  const latest =
    result === null ? Infinity : clocks.lastBefore(ended + ttlMs + startAheadMs, excuses);
  return { earliest: began + shortest, latest, shortest };
}

/** An effect of which no client was told, at any time from `began` on. */
function unanswered({ request, ...rest }: KeyOperation, began: number): KeyOperation {
  return { ...rest, request: endless(request), began, result: null };
}

/** A write that may take effect at any later time has no latest expiry. */
export function endless(request: KeyRequest): KeyRequest {
  const lifetime = "lifetime" in request && request.lifetime;
  return { ...request, ...(lifetime && { lifetime: { ...lifetime, latest: Infinity } }) };
}

export function withLateCopies(_: World, __: KeyState, entry: Entry): Entry {
  const { lateCopiesMs, began, ended, hasIssueTime } = entry.op;
  if (lateCopiesMs.length === 0) return entry;
  // The client may have got the result of a late copy. Then the first copy is the one that nobody was told of.
  const againMs = lateCopiesMs.map((atMs) => (atMs < ended ? began : atMs));
  const excuse = hasIssueTime
    ? "issue time that does not count"
    : "late copy without an issue time";
  return { ...entry, againMs: [...entry.againMs, ...againMs], excuses: [...entry.excuses, excuse] };
}

export function withWrongClocks(world: World, _: KeyState, entry: Entry): Entry {
  const { op } = entry;
  const excuses = new Set<ExcuseName>();
  const operation = operationOf(world, op, excuses);
  const isRelaxed = JSON.stringify(operation) !== JSON.stringify(operationOf(world, op, null));
  if (!isRelaxed) excuses.clear();
  const mayRepeat = op.request.op !== "get" && !op.isDated && mayLoseReceipt(world, op);
  if (mayRepeat) excuses.add("most clocks wrong");
  return {
    ...entry,
    operation,
    againMs: [...entry.againMs, ...Array<number>(mayRepeat ? REPEATS_MAX : 0).fill(op.began)],
    excuses: [...entry.excuses, ...excuses],
  };
}

/** True if clocks beyond the promise can have ended the write's receipt early. */
function mayLoseReceipt({ clocks, options }: World, { began, ended }: AtomicOp): boolean {
  const untilMs = ended + (options.kinds?.receipts.lifeMs ?? 0);
  const earlyMs = (excuses: Set<ExcuseName> | null): number => {
    const during = clocks.errors("atomic", excuses);
    return during(began, untilMs).startBehindMs + during(began, untilMs).endAheadMs;
  };
  return earlyMs(new Set()) > earlyMs(null);
}

function withLoss({ kinds }: World, key: KeyState, entry: Entry): Entry {
  const { id, began, ended } = entry.op;
  const lostMs = kinds.weakSince.get(key);
  if (lostMs === undefined) return entry;
  if (began > (kinds.recoveries.found.get(key)?.atMs ?? Infinity)) return { ...entry, lostMs };
  if (ended < lostMs && !kinds.contradictions.some(({ op }) => op === id)) return entry;
  const excuses = [...entry.excuses, "undetectable loss, atomic key or counter" as const];
  return { ...entry, lostMs, excuses };
}
