/** Leaves deleted and expired keys out of one watcher's state, without a read (rule 24 of docs/internals/watch.md). */
import { awaitsBallot, withoutPromise } from "../../core/atomic/columns.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import { dataOf } from "../../core/records/atomic-columns.ts";
import { sumOf } from "../../core/records/counter.ts";
import { equalRecords, isLive } from "../../core/records/record.ts";
import { routeOf } from "../routing/route.ts";
import type { Dispatcher } from "./dispatcher.ts";
import type { HubParts } from "./hub-parts.ts";
import type { NamedKey, Pass } from "./pass.ts";

/** Keys that share a slot only cause a read that was not needed. */
const SLOTS = 16_384;

export class DeadKeys {
  /** Sources of a key that was omitted without hearing all owners. They must respond again from the same database. */
  readonly witnesses = new Set<NodeId>();
  /** Two bits for each slot: the reader was told such a key, and the running pass may still meet that key. */
  #told = new Uint8Array(SLOTS / 4);

  beginPass(): void {
    this.#told = this.#told.map((bits) => bits | (bits << 4));
    this.witnesses.clear();
  }

  noteTold({ hash }: Key, isFromPass: boolean): void {
    const at = (hash.lo % SLOTS) >> 2;
    this.#told[at] = (this.#told[at] ?? 0) | ((isFromPass ? 0x01 : 0x11) << (hash.lo % 4));
  }

  /** The keys of a page that need a read. */
  filter(hub: HubParts, dispatcher: Dispatcher, pass: Pass, keys: readonly NamedKey[]): NamedKey[] {
    const { layout, step } = hub.owners();
    const nowMs = Math.min(hub.r.clock.nowForExpiryMs(), hub.agreedTime().passedMs);
    const heard = pass.scans.filter((scan) => scan.heard?.step === step).map((scan) => scan.source);
    if ([...this.witnesses].some((node) => !heard.includes(node))) pass.drop([...this.witnesses]);
    this.witnesses.clear();
    return keys.filter((named) => {
      const { key, sources } = named;
      const mayBeTold = (this.#told[(key.hash.lo % SLOTS) >> 2] ?? 0) & (0x10 << (key.hash.lo % 4));
      const { kind } = layout.namespaceById(key.namespace) ?? {};
      if (mayBeTold || !isDead(named, kind, nowMs)) return true;
      const holders = sources.filter((node) => heard.includes(node));
      const holds = (node: NodeId): boolean => holders.includes(node);
      const isHeld = (set: readonly NodeId[]) => set.filter(holds).length >= majorityOf(set.length);
      const owners = routeOf(layout, key)?.owners;
      if (!owners?.writes.every(isHeld) || !dispatcher.omit(key)) return true;
      if (!owners.all.every(holds)) for (const node of holders) this.witnesses.add(node);
      return false;
    });
  }
}

/** All heads are equal, and only a write can give the key a value again. */
function isDead({ heads }: NamedKey, kind: string | undefined, nowMs: number): boolean {
  // As in an atomic get, a higher promise shows that the ballot may have lost.
  const [first, ...others] = heads.map((head) => {
    if (head === null || kind !== "atomic") return head;
    return awaitsBallot(head) ? null : withoutPromise(head);
  });
  if (!first || !others.every((head) => head !== null && equalRecords(head, first))) return false;
  if (kind === "counters") return sumOf(first, nowMs) === null;
  return !dataOf(first).siblings.some((one) => isLive(one, nowMs));
}
