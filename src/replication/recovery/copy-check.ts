/**
 * Detects that this database is a stale copy: a rolled-back virtual machine or directory, or a clone that runs beside
 * the original. A copy lacks later acknowledged writes and may hold values that were deleted and reaped since. Its own
 * files cannot reveal that, so peers remember each database's newest sequence and a number that rises with each start.
 * A database is a copy if a peer has seen higher numbers than its own, or has seen its node go on with another one.
 */

import { bytesFromByteString } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import {
  COPY_CHECK_INTERVAL_MS,
  COPY_CHECK_PEERS,
  COPY_CHECK_WAIT_MS,
} from "../../core/base/limits.ts";
import type { MachineClock } from "../../env/clock.ts";
import { DiskFullError } from "../../env/disk.ts";
import { RESTART_DUE } from "../../env/env.ts";
import type { Worker } from "../../env/worker.ts";
import { ask } from "../messages/ask.ts";
import type { Needs } from "../replica/context.ts";
import { membersOf } from "../routing/storage-members.ts";
import { ACTOR_SEEN, type Seen } from "./actors-seen.ts";
import { CoOwnerWait } from "./co-owner-wait.ts";
import { setApart } from "./set-apart.ts";

type Deps = Needs<
  | "actors"
  | "adoptRefusal"
  | "channel"
  | "counters"
  | "env"
  | "membership"
  | "rebuild"
  | "self"
  | "store"
>;

const ASK_TIMEOUT_MS = 1_000;
/** The retry delay while a member has not responded (addresses are still unknown at startup) or the disk is full. */
const ASK_AGAIN_MS = 100;
/** The retry delay for a co-owner that has missed the usual wait, and may stay down for hours. */
const ASK_LATE_AGAIN_MS = 500;

/** Checks with all members at startup, then with a few at a time for as long as the node runs. */
export class CopyCheck implements Worker {
  readonly name = "copy-check";
  readonly #r: Deps;
  readonly #onCopy: (isAtStart: boolean) => void;
  /**
   * The database's numbers when it was opened. Each member gets these until its first response, however late, because
   * progress made since then would hide a rollback.
   */
  readonly #opened: Seen;
  readonly #followsOutdated: () => boolean;
  readonly #clock: MachineClock;
  readonly #startedMs: number;
  readonly #met = new Set<NodeId>();
  /** Null if co-owners get no more time than other members. */
  readonly #coOwnerWait: CoOwnerWait | null;
  /** Never reset. On a full disk the process cannot exit until the mark is stored, and the check stays pending. */
  #isCopy = false;
  /** The epoch end last reported to members. */
  #sentEnd = 0;
  /** True in the first phase, which asks all members. This start is then announced to all, and later checks rotate. */
  #isAsking = true;
  #rotation = 0;

  /**
   * @param onCopy stores whatever else must be durable before a copy exits.
   * @param clock never overestimates a duration. The clock of `r` jumps when the wall clock is set at boot.
   * @param waitsForCoOwners the startup check lasts until every co-owner has responded.
   * @param followsOutdated the node's previous process ran on an outdated database, so this is the one to keep.
   */
  constructor(
    r: Deps,
    onCopy: (isAtStart: boolean) => void,
    clock: MachineClock,
    waitsForCoOwners = false,
    followsOutdated: () => boolean = () => false,
  ) {
    this.#followsOutdated = followsOutdated;
    this.#coOwnerWait = waitsForCoOwners ? new CoOwnerWait(r) : null;
    this.#r = r;
    this.#onCopy = onCopy;
    this.#opened = { epochEnd: r.store.epochEnd, sequence: r.store.lastSequence() };
    this.#clock = clock;
    this.#startedMs = clock.monotonicMs();
  }

  /** True until the startup check is done. Meanwhile another node should mint dots, and no local row is shown. */
  get isPending(): boolean {
    if (this.#isCopy) return true;
    if (!this.#isAsking) return false;
    const { membership, self } = this.#r;
    const layout = membership.layout();
    if (layout === undefined) return true;
    // A gateway has no rows. A lone node has no peer to ask, and none on which it could resurrect a value.
    return layout.member(self)?.role !== "gateway" && membersOf(layout, self).length > 0;
  }

  /** True while a node that waits for its co-owners must not even acknowledge a write. */
  get blocksWrites(): boolean {
    return this.#coOwnerWait !== null && this.isPending;
  }

  /** Names the co-owners that keep the check pending beyond its usual time. Null if there are none. */
  get awaited(): string | null {
    return this.#coOwnerWait?.awaited ?? null;
  }

  async step(): Promise<number> {
    if (this.#isCopy) this.#giveUp();
    const { membership, self } = this.#r;
    const layout = membership.layout();
    if (layout?.member(self)?.role !== "storage") return ASK_AGAIN_MS;
    const members = membersOf(layout, self);
    const unmet = members.filter((node) => !this.#met.has(node));
    await this.#askAll(this.#toAsk(members, unmet));
    if (this.#isAsking && unmet.some((node) => !this.#met.has(node)) && this.#isPatient()) {
      return ASK_AGAIN_MS;
    }
    if (this.#isAsking && this.#coOwnerWait?.goesOn(this.#met) === true) return ASK_LATE_AGAIN_MS;
    this.#isAsking = false;
    // Announce the new start to all members at once.
    return this.#countStart() ? 1 : COPY_CHECK_INTERVAL_MS;
  }

  #toAsk(members: readonly NodeId[], unmet: readonly NodeId[]): readonly NodeId[] {
    // A member that has responded would only repeat itself.
    if (this.#isAsking) return unmet;
    return this.#r.store.epochEnd > this.#sentEnd ? members : this.#some(members);
  }

  #isPatient(): boolean {
    return this.#clock.monotonicMs() - this.#startedMs < COPY_CHECK_WAIT_MS;
  }

  /**
   * Counts this start, so that older copies fall behind. False if already done or if the disk is full (retried later).
   */
  #countStart(): boolean {
    const { store } = this.#r;
    if (store.epochEnd > this.#opened.epochEnd) return false;
    try {
      store.countStart();
      return true;
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      return false;
    }
  }

  async #askAll(nodes: readonly NodeId[]): Promise<void> {
    const { membership, self, store } = this.#r;
    const { databaseId } = store;
    const now: Seen = { epochEnd: store.epochEnd, sequence: store.lastSequence() };
    try {
      await store.whenDurable(now.sequence);
    } catch {
      // A full disk rolled back the commit batch, so this sequence never existed.
      return;
    }
    const incarnation = membership.members().find(({ id }) => id === self)?.incarnation ?? 0;
    const isCopy = await Promise.all(
      nodes.map(async (node) => {
        const isMet = this.#met.has(node);
        // Until the first phase ends, report only the numbers from startup.
        const sent = isMet && !this.#isAsking ? now : this.#opened;
        const report = { database: bytesFromByteString(databaseId), ...sent, incarnation };
        const seen = await ask(this.#r, node, ACTOR_SEEN, report, {
          timeoutMs: ASK_TIMEOUT_MS,
          queue: "direct",
        });
        if (seen === null) return false;
        this.#met.add(node);
        const sequence = sent === now ? store.lastSequence() : sent.sequence;
        return seen.epochEnd > sent.epochEnd || seen.sequence > sequence;
      }),
    );
    if (store.databaseId !== databaseId) return;
    if (isCopy.includes(true)) this.#giveUp();
    this.#sentEnd = now.epochEnd;
  }

  /** @throws DiskFullError if there is no space for the marks. The next step then retries. */
  #giveUp(): never {
    const { env } = this.#r;
    this.#isCopy = true;
    setApart(this.#r, () => this.#onCopy(this.#isAsking));
    this.#r.store.meta.syncNow();
    env.logger.error("database-is-a-copy", {
      advice:
        "this database was rolled back, or is an outdated copy. The node exits. After a restart it uses a new actor " +
        "id, and holds its rows back until it has checked them with the other replicas. Shards without another " +
        "owner then fail until an operator decides: see `gyre status`. " +
        "Restore backups with `gyre restore`; never copy a data directory.",
    });
    // Any other copy may have been started by mistake, and stays down.
    const cause = this.#followsOutdated() ? RESTART_DUE : undefined;
    return env.failStop("this database was rolled back, or is a copy of one that went on", cause);
  }

  /**
   * The next few members, in rotation. Those on this machine may be rolled back with it, so they take no turn from the
   * others. One of them is asked in addition, as it can tell if only this node's directory was rolled back.
   */
  #some(members: readonly NodeId[]): NodeId[] {
    const { membership, self } = this.#r;
    const layout = membership.layout();
    const isHere = (node: NodeId): boolean => layout?.machineOf(node) === layout?.machineOf(self);
    const elsewhere = members.filter((node) => !isHere(node));
    const turn = this.#rotation++;
    return [
      ...inTurn(elsewhere, COPY_CHECK_PEERS, turn),
      ...inTurn(members.filter(isHere), 1, turn),
    ];
  }
}

/** Up to `count` nodes, beginning where the previous turn has ended. */
function inTurn(nodes: readonly NodeId[], count: number, turn: number): NodeId[] {
  const length = Math.min(count, nodes.length);
  return Array.from({ length }, (_, i) => nodes[(turn * count + i) % nodes.length] as NodeId);
}
