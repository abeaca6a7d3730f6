/**
 * Checks a world with transactions as a whole:
 *
 * - `serializable`: one order of all operations explains their results (test/support/serializability.ts). It leaves out
 *   those that were certainly refused, and has every transaction of which anything but its primary's disk showed a value.
 * - `exactly-once`: all responses to a write and its retries agree.
 * - `visibility`: a transaction is acknowledged only after a majority has stored each of its writes.
 * - `invariant`: each read of all the application's keys finds its invariant kept.
 * - `atomicity`, `lists`, `backups`: checkers/transaction-views.ts.
 *
 * What Gyre does not promise is excused only if the strict check fails, as for a single key.
 */
import type { KeyRequest } from "../../support/linearizability.ts";
import type { Verdict } from "../../support/order-search.ts";
import {
  checkSerializable,
  type MultiKeyOperation,
  type Outcome,
  type Part,
} from "../../support/serializability.ts";
import type { ExcuseName } from "../excuses.ts";
import type { KeyState } from "../key-state.ts";
import type { AtomicOp } from "../kinds/kind-history.ts";
import { applicationOf } from "../transactions/applications.ts";
import {
  outcomeOf,
  type TransactionPart,
  withUntouchedRevisions,
} from "../transactions/transaction-history.ts";
import type { World } from "../world.ts";
import {
  type Entry,
  endless,
  entryOf,
  type Limit,
  withLateCopies,
  withWrongClocks,
} from "./atomic.ts";
import {
  commitsShown,
  type Excused,
  excuseOfLostCommit,
  type Fault,
  faultsOfViews,
} from "./transaction-views.ts";

const GUIDED_STEPS_MAX = 100_000;

/** A transaction, a read of several keys, or a single-key operation. */
interface Call {
  readonly key: KeyState;
  readonly op: AtomicOp;
  readonly parts: readonly TransactionPart[];
  readonly outcome: Outcome | null;
}

/** A call as the search sees it, under some of the manual's limits. */
interface Relaxed extends Omit<Entry, "operation"> {
  readonly parts: readonly Part[];
  readonly outcome: Outcome | null;
}

export function judgeTransactions(world: World): void {
  world.count("history over several keys checked");
  const calls = callsOf(world);
  const relaxed = (limits: readonly Limit[]): Relaxed[] =>
    calls.map((call) => relax(world, call, limits));
  let faults = faultsOf(world, relaxed([]));
  if (faults.length === 0) return;
  const limits = [withLostCommit, withLateCopies, withWrongClocks, withAnyLoss].filter((limit) =>
    relaxed([limit]).some(({ excuses }) => excuses.length > 0),
  );
  // Each limit alone first, so that the counts name only the one that was needed.
  for (const some of [...limits.map((one) => [one]), ...(limits.length > 1 ? [limits] : [])]) {
    const entries = relaxed(some);
    faults = faultsOf(world, entries);
    if (faults.length > 0) continue;
    for (const { op, excuses } of entries) for (const name of excuses) world.excuse(name, op.id);
    return;
  }
  for (const { checker, text } of faults) world.violate(checker, text);
}

function callsOf({ kinds }: World): Call[] {
  const singles = [...kinds.atomic].flatMap(([key, ops]) =>
    ops.map((op): Call => {
      const { request, ttlMs, result } = op;
      const outcome = result && ({ status: "results", results: [result] } as const);
      return { key, op, parts: [{ key, request, ttlMs }], outcome };
    }),
  );
  const transactions = kinds.transactions.ops.map((op) => ({
    key: op.primary,
    op,
    parts: op.parts,
    outcome: outcomeOf(op),
  }));
  return [...singles, ...transactions].filter(({ op }) => op.status !== "fail");
}

function relax(world: World, { key, op, parts, outcome }: Call, limits: readonly Limit[]): Relaxed {
  const entryFor = (one: AtomicOp): Entry =>
    limits.reduce((entry, limit) => limit(world, key, entry), entryOf(world, one));
  const { againMs, lostMs, excuses } = entryFor(op);
  const all = new Set<ExcuseName>(excuses);
  const timed = parts.map(({ key: { name }, request, ttlMs }): Part => {
    if (ttlMs === 0) return { key: name, request };
    const entry = entryFor({ ...op, request: request as KeyRequest, ttlMs });
    for (const excuse of entry.excuses) all.add(excuse);
    return { key: name, request: entry.operation.request };
  });
  return { op, parts: timed, outcome, againMs, lostMs, excuses: [...all] };
}

function withLostCommit(world: World, _: KeyState, entry: Entry): Entry {
  const excuse = excuseOfLostCommit(world, entry.op.id);
  return excuse === null ? entry : { ...entry, excuses: [...entry.excuses, excuse] };
}

/** Transactions carry a loss to other keys, so it excuses every later result. */
function withAnyLoss({ kinds }: World, _: KeyState, entry: Entry): Entry {
  const lostMs = Math.min(...kinds.weakSince.values());
  if (entry.op.ended < lostMs) return { ...entry, lostMs };
  return {
    ...entry,
    lostMs,
    excuses: [...entry.excuses, "undetectable loss, atomic key or counter"],
  };
}

function faultsOf(world: World, entries: readonly Relaxed[]): Fault[] {
  const { contradictions, transactions } = world.kinds;
  const lostMs = entries[0]?.lostMs ?? Infinity;
  const entryWith = (id: number): Relaxed | undefined => entries.find(({ op }) => op.id === id);
  const excused: Excused = {
    onceUntilMs: (id) => Math.min(...(entryWith(id)?.againMs ?? [])),
    has: (id, name) => entryWith(id)?.excuses.includes(name) === true,
  };
  const faults: Fault[] = [
    ...contradictions
      .filter(({ op, atMs }) => atMs < excused.onceUntilMs(op))
      .map(({ atMs, text }) => ({ checker: "exactly-once", atMs, text })),
    ...transactions.early.map(({ atMs, text }) => ({ checker: "visibility", atMs, text })),
    ...breachesOf(world),
    ...refusedButChosen(world),
    ...faultsOfViews(world, excused),
  ].filter(({ atMs }) => atMs < lostMs);
  const verdict = search(world, entries, commitsShown(world, excused));
  if (verdict.status === "linearizable") return faults;
  return [...faults, { checker: "serializable", atMs: 0, text: verdict.explanation }];
}

/**
 * Among many unanswered writes a search may not end, so the first three take their outcomes from the receipts on the
 * disks, and give reads all the revisions that they can. That only narrows the choice: whatever order they find
 * explains the clients' history too.
 */
function search(
  world: World,
  entries: readonly Relaxed[],
  shown: ReadonlyMap<number, number>,
): Verdict {
  const { atomic, transactions } = world.kinds;
  const reads = new Map(transactions.ops.map((op) => [op.id, withUntouchedRevisions(op, atomic)]));
  const known = entries.map((entry) => {
    const { op, lostMs } = entry;
    const told = operationOf(entry, shown.get(op.id) ?? Infinity);
    const read = told.outcome?.status === "results" ? reads.get(op.id) : undefined;
    if (read !== undefined) return { told, guided: { ...told, outcome: read }, isUnlikely: false };
    const chosen =
      op.result !== null && op.ended < lostMs ? undefined : transactions.receipts.of(op);
    if (chosen === undefined || chosen.atMs >= lostMs) {
      return { told, guided: told, isUnlikely: told.outcome === null && op.retry !== undefined };
    }
    const outcome = { status: "committed", revision: chosen.revision } as const;
    return { told, guided: { ...told, outcome }, isUnlikely: false };
  });
  const copies = entries.flatMap((entry) => entry.againMs.map((began) => unanswered(entry, began)));
  const likely = known.filter(({ isUnlikely }) => !isUnlikely);
  for (const [some, ordersAllWrites] of [
    [likely, false],
    [known, true],
    [known, false],
  ] as const) {
    const history = [...some.map(({ guided }) => guided), ...copies];
    const verdict = checkSerializable(history, GUIDED_STEPS_MAX, ordersAllWrites);
    if (verdict.status === "linearizable") return verdict;
  }
  return checkSerializable([...known.map(({ told }) => told), ...copies]);
}

function refusedButChosen({ kinds: { atomic, transactions } }: World): Fault[] {
  return [...atomic.values(), transactions.ops].flat().flatMap((op) => {
    const chosen = op.status === "fail" ? transactions.receipts.of(op) : undefined;
    if (chosen === undefined) return [];
    const text = `op ${op.id} was told that it had no effect, but made revision ${chosen.revision}`;
    return [{ checker: "atomicity", atMs: chosen.atMs, text }];
  });
}

/** `shownMs`: when one of its values was first shown. It had committed by then, whatever its client has heard. */
function operationOf(entry: Relaxed, shownMs: number): MultiKeyOperation {
  const { op, parts, outcome, lostMs, againMs } = entry;
  const endsMs = shownMs < Math.min(lostMs, ...againMs) ? shownMs : Infinity;
  if (outcome !== null && op.ended < lostMs) {
    return {
      label: `op ${op.id}`,
      parts,
      began: op.began,
      ended: Math.min(op.ended, endsMs),
      outcome,
    };
  }
  const unknown = unanswered(entry, op.began);
  return endsMs === Infinity
    ? unknown
    : { ...unknown, ended: endsMs, outcome: { status: "committed" } };
}

/** An effect of which no client was told, at any time from `began` on. */
function unanswered({ op, parts }: Relaxed, began: number): MultiKeyOperation {
  const open = parts.map(({ key, request }) => ({
    key,
    request: request.op === "check" ? request : endless(request),
  }));
  return { label: `op ${op.id}`, parts: open, began, ended: Infinity, outcome: null };
}

function breachesOf({ kinds, options }: World): Fault[] {
  const settings = options.kinds?.transactions;
  const application = settings && applicationOf(settings, [...kinds.atomic.keys()]);
  return kinds.transactions.ops.flatMap(({ id, parts, result, ended }) => {
    const snapshot = new Map(result?.reads?.map((read, at) => [parts[at]?.key as KeyState, read]));
    if (!application?.keys.every((key) => snapshot.has(key))) return [];
    const breach = application.breach(snapshot);
    return breach === null
      ? []
      : [{ checker: "invariant", atMs: ended, text: `op ${id} finds that ${breach}` }];
  });
}
