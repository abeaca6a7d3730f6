/**
 * What lists, backups and disks may show of transactions. They show a value only if its transaction has committed. The
 * exception is the disk of a primary's owner, which may hold a commit that lost its round. A list or backup has every
 * write of each transaction that was acknowledged before it began, or a later state of that key.
 */
import type { ExcuseName } from "../excuses.ts";
import type { KeyState } from "../key-state.ts";
import type { AtomicOp } from "../kinds/kind-history.ts";
import {
  isWrite,
  type Sighting,
  type TransactionOp,
  type View,
} from "../transactions/transaction-history.ts";
import type { World } from "../world.ts";

export interface Fault {
  readonly checker: string;
  /** The true wall time at which it showed. */
  readonly atMs: number;
  readonly text: string;
}

/** What the manual's limits allow of each transaction. */
export interface Excused {
  /** From when a late copy of it may have had a further effect. */
  readonly onceUntilMs: (op: number) => number;
  readonly has: (op: number, name: ExcuseName) => boolean;
}

interface Shown {
  readonly checker: string;
  readonly where: string;
  readonly atMs: number;
  readonly key: KeyState;
  readonly op: TransactionOp | undefined;
  readonly provesCommit: boolean;
}

/** The limit of the manual that lets a list or backup show this transaction's commit, even if that has lost its round. */
export function excuseOfLostCommit({ kinds }: World, id: number): ExcuseName | null {
  const { ops, views } = kinds.transactions;
  const op = ops.find((one) => one.id === id);
  const showing = views.filter(({ values }) =>
    values.some(({ key, writer }) => writer === id && key === op?.primary),
  );
  return showing.length > 0 && op?.parts.length === 1 ? "lost commit of one key" : null;
}

/** By transaction: when it was first shown to have committed. */
export function commitsShown(world: World, excused: Excused): Map<number, number> {
  const first = new Map<number, number>();
  for (const { op, atMs, provesCommit } of valuesShown(world, excused)) {
    if (op !== undefined && provesCommit)
      first.set(op.id, Math.min(atMs, first.get(op.id) ?? Infinity));
  }
  return first;
}

export function faultsOfViews(world: World, excused: Excused): Fault[] {
  const { onceUntilMs } = excused;
  const uncommitted = valuesShown(world, excused).flatMap((shown) => {
    const { checker, where, atMs, key, op } = shown;
    const why = op && atMs >= onceUntilMs(op.id) ? null : whyUncommitted(shown);
    if (why === null) return [];
    return [
      {
        checker,
        atMs,
        text: `${where} has a value of ${key.name} from op ${op?.id}, which ${why}`,
      },
    ];
  });
  const missing = world.kinds.transactions.views.flatMap((view) =>
    writesMissing(world, view, onceUntilMs),
  );
  return [...uncommitted, ...missing];
}

function valuesShown({ kinds: { transactions } }: World, excused: Excused): Shown[] {
  const opOf = (writer: number | null) => transactions.ops.find(({ id }) => id === writer);
  const onDisks = [...transactions.stored.values()].map(({ key, writer, atMs }): Shown => {
    const op = opOf(writer);
    return {
      checker: "atomicity",
      where: "a disk",
      atMs,
      key,
      op,
      provesCommit: op?.primary !== key,
    };
  });
  const inViews = transactions.views.flatMap(({ checker, name, ended, values }) =>
    values.flatMap(({ key, writer }): Shown[] => {
      if (writer === null) return [];
      const op = opOf(writer);
      const provesCommit = !excused.has(writer, "lost commit of one key");
      return [{ checker, where: name, atMs: ended, key, op, provesCommit }];
    }),
  );
  return [...onDisks, ...inViews];
}

function whyUncommitted({ op, key, provesCommit }: Shown): string | null {
  if (!op?.parts.some((part) => part.key === key && part.request.op === "put"))
    return "did not put it";
  if (op.status === "fail") return "was told that it had no effect";
  return provesCommit && op.result?.index !== undefined ? "was refused" : null;
}

function writesMissing(world: World, view: View, onceUntilMs: (op: number) => number): Fault[] {
  const { atomic, transactions } = world.kinds;
  const { checker, name, began, ended } = view;
  return transactions.ops.flatMap(({ id, parts, result, ended: ackedMs }) => {
    const revision = result?.revision;
    if (revision === undefined || ackedMs >= began) return [];
    world.count(`transaction checked in ${checker}`);
    return parts.filter(isWrite).flatMap(({ key, request }) => {
      const writes = [...(atomic.get(key) ?? []), ...transactions.writesOf(key)].filter(
        (op) => op.status !== "fail" && op.began <= ended,
      );
      // A write with a lower revision was replaced, unless a late copy has repeated it.
      const isOlder = (op: AtomicOp): boolean =>
        (op.result?.revision ?? Infinity) < revision && ended < onceUntilMs(op.id);
      const value = view.values.find((one) => one.key === key);
      const keepsExpiry =
        request.op === "add" || (request.op === "put" && request.keepsTtl === true);
      const isKept =
        value === undefined
          ? mayBeGone(writes, isOlder, keepsExpiry)
          : !isStale(value, revision, request.op === "add" ? [] : writes.filter(isOlder));
      return isKept
        ? []
        : [{ checker, atMs: ended, text: `${name} lacks the write of ${key.name} by op ${id}` }];
    });
  });
}

/** An add keeps the metadata of the value that it changes, so it replaces no writer. */
function isStale(
  { revision, writer }: Sighting,
  owed: number,
  replaced: readonly AtomicOp[],
): boolean {
  return (revision ?? owed) < owed || replaced.some(({ id }) => id === writer);
}

/** An add, or a put with `keepTtl`, keeps the expiry of an older write. */
function mayBeGone(
  writes: readonly AtomicOp[],
  isOlder: (op: AtomicOp) => boolean,
  keepsExpiry: boolean,
): boolean {
  return writes.some((op) => {
    if (op.ttlMs > 0) return keepsExpiry || !isOlder(op);
    return (op.request.op === "delete" || op.request.op === "take") && !isOlder(op);
  });
}
