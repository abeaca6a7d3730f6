/**
 * The three rules for plain keys, judged only by what applications were told:
 *
 * 1. No acknowledged update is lost.
 * 2. Of racing conditional writes exactly one wins.
 * 3. After an acknowledged delete no value is left that was acknowledged before it began, and the delete replaces no
 *    write that has seen it.
 *
 * A write with an unknown outcome may take effect at any time after its start, or never. Nothing else is excused.
 */
import { type Call, describeCall, type Read, type Write } from "./history.ts";

export type Rule =
  | "lost-update"
  | "several-winners"
  | "no-winner"
  | "survived-delete"
  | "replaced-by-seen-delete"
  | "applied-twice"
  | "phantom";

export interface Breach {
  readonly rule: Rule;
  readonly key: string;
  readonly text: string;
}

interface KeyHistory {
  readonly writes: readonly Write[];
  /** In the order of their ends. */
  readonly reads: readonly Read[];
}

type Finding = readonly [Rule, string];

/** For a cluster whose nodes were reachable, or stopped in order. Returns each key's first breach of each rule. */
export function judgeHealthy(calls: readonly Call[]): Breach[] {
  return judgeKeys(calls, (history) => [
    ...invented(history),
    ...lost(history, seenDeletes(history)),
    ...wrongRaces(history),
    ...survivors(history),
  ]);
}

/**
 * For a cluster with kills or partitions. Reads may have been stale, a delete blind, and a race may have had several
 * winners. But the final reads must show every acknowledged write, and so all of those winners.
 */
export function judgeAfterFaults(calls: readonly Call[]): Breach[] {
  return judgeKeys(calls, ({ writes, reads }) => [
    ...invented({ writes, reads }),
    ...lost({ writes, reads: reads.filter(({ shows }) => shows === "final") }, new Map()),
  ]);
}

function judgeKeys(calls: readonly Call[], judge: (history: KeyHistory) => Finding[]): Breach[] {
  return [...Map.groupBy(calls, ({ key }) => key)].flatMap(([key, ofKey]) => {
    const writes = ofKey.filter((call) => call.kind !== "read");
    const reads = ofKey.filter((call) => call.kind === "read").sort((a, b) => a.end - b.end);
    if (!reads.some(({ shows }) => shows === "final"))
      throw new Error(`Cannot judge ${key}: its history has no final read`);
    const byRule = Map.groupBy(judge({ writes, reads }), ([rule]) => rule);
    return [...byRule].map(([rule, [first]]) => ({ rule, key, text: `${key}: ${first?.[1]}` }));
  });
}

const mayBeStored = ({ outcome }: Write): boolean =>
  outcome === "acknowledged" || outcome === "unknown";

const isAcknowledgedBefore = (write: Write, call: Call): boolean =>
  write.outcome === "acknowledged" && write.end < call.start;

const holds = ({ values }: Read, { id }: Write): boolean =>
  values.some((items) => items.includes(id));

/** Items that no write can have stored, or that one write has stored twice. */
function* invented({ writes, reads }: KeyHistory): Generator<Finding> {
  for (const read of reads) {
    for (const items of read.values) {
      if (new Set(items).size < items.length)
        yield ["applied-twice", `${describeCall(read)} has an item twice`];
      for (const id of items) {
        const write = writes.find((each) => each.id === id && each.kind !== "delete");
        if (write !== undefined && mayBeStored(write)) continue;
        const source = write === undefined ? `${id}, which nobody wrote` : describeCall(write);
        yield ["phantom", `${describeCall(read)} shows ${source}`];
      }
    }
  }
}

/** The writes that were acknowledged before the read, and that it does not show. */
function missingFrom(read: Read, writes: readonly Write[]): Write[] {
  // Another sibling may have them.
  if (read.shows === "one" && read.values.length > 0) return [];
  return writes.filter(
    (write) =>
      write.kind !== "delete" &&
      !write.expires &&
      isAcknowledgedBefore(write, read) &&
      !holds(read, write),
  );
}

/** The deletes and blind puts that may have taken effect after the write, and before the read. */
function removersOf(write: Write, read: Read, writes: readonly Write[]): Write[] {
  return writes.filter(
    (other) =>
      other !== write &&
      other.kind !== "append" &&
      mayBeStored(other) &&
      other.start < read.end &&
      !isAcknowledgedBefore(other, write) &&
      // Its condition names the value before the race.
      (other.race === undefined || other.race !== write.race),
  );
}

/** For each delete, the first read that lacks a write which only this delete can have removed. */
function seenDeletes({ writes, reads }: KeyHistory): Map<Write, Read> {
  const seen = new Map<Write, Read>();
  for (const read of reads.filter(({ shows }) => shows !== "one")) {
    for (const write of missingFrom(read, writes)) {
      const [only, another] = removersOf(write, read, writes);
      if (only?.kind === "delete" && another === undefined && !seen.has(only)) seen.set(only, read);
    }
  }
  return seen;
}

function* lost({ writes, reads }: KeyHistory, seen: ReadonlyMap<Write, Read>): Generator<Finding> {
  for (const read of reads) {
    for (const write of missingFrom(read, writes)) {
      const text = `${describeCall(read)} lacks ${describeCall(write)}`;
      const removers = removersOf(write, read, writes);
      const wasSeen = (remover: Write): boolean =>
        (seen.get(remover)?.end ?? Number.POSITIVE_INFINITY) < write.start;
      if (removers.length === 0) yield ["lost-update", text];
      else if (removers.every(wasSeen))
        yield ["replaced-by-seen-delete", `${text}, which saw ${removers.map(describeCall)}`];
    }
  }
}

function* wrongRaces({ writes, reads }: KeyHistory): Generator<Finding> {
  const conditional = writes.filter(({ race }) => race !== undefined);
  for (const racers of Map.groupBy(conditional, ({ race }) => race).values()) {
    const winners = racers.filter(
      (racer) => racer.outcome === "acknowledged" || reads.some((read) => holds(read, racer)),
    );
    if (winners.length > 1) yield ["several-winners", winners.map(describeCall).join(" and ")];
    const isRefused = racers.some(({ outcome }) => outcome === "refused");
    const mayHaveWon = (racer: Write): boolean =>
      racer.outcome === "unknown" && !isDisproved(racer, { writes, reads });
    if (winners.length === 0 && isRefused && !racers.some(mayHaveWon))
      yield ["no-winner", racers.map(describeCall).join(", ")];
  }
}

/** Whether a final read proves that a write, which no read has shown, never took effect. */
function isDisproved(write: Write, { writes, reads }: KeyHistory): boolean {
  const finals = reads.filter(({ shows }) => shows === "final");
  if (write.kind !== "delete")
    return finals.some((read) => removersOf(write, read, writes).length === 0);
  return finals.some((read) => valuesBefore(write, read, writes).length > 0);
}

/** The writes that were acknowledged before the delete began, and whose own values the read shows. */
function valuesBefore(deletion: Write, { values }: Read, writes: readonly Write[]): Write[] {
  return writes.filter(
    (write) =>
      isAcknowledgedBefore(write, deletion) && values.some((items) => items.at(-1) === write.id),
  );
}

/**
 * Items may outlive a delete in the value of an update that ran beside it. An update that began later cannot carry
 * them on unnoticed, because its own read is judged too.
 */
function* survivors({ writes, reads }: KeyHistory): Generator<Finding> {
  for (const deletion of writes.filter(({ kind }) => kind === "delete")) {
    for (const read of reads.filter((each) => isAcknowledgedBefore(deletion, each))) {
      for (const write of valuesBefore(deletion, read, writes)) {
        const text = `${describeCall(read)} shows ${describeCall(write)} after ${describeCall(deletion)}`;
        yield ["survived-delete", text];
      }
    }
  }
}
