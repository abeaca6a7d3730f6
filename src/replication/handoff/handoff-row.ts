/** Hinted handoff of a single hint: finds out which owners have it and sends it to those that need it. */
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { REQUEST_TIMEOUT_DEFAULT_MS } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { recordBytes } from "../../core/records/record.ts";
import type { SideRecord } from "../../storage/contract/record-store.ts";
import { exchange } from "../messages/ask.ts";
import { decodeAck, encodeWrite, WRITE } from "../messages/data-messages.ts";
import { timeoutForBytes } from "../messages/travel-time.ts";
import { AckedActors } from "../replica/acked-actors.ts";
import type { Needs, RecordSend } from "../replica/context.ts";
import { decodeHintNote } from "../replica/hint-note.ts";
import { nearestFirst, routeOf } from "../routing/route.ts";
import { sendRecord } from "../values/send-record.ts";
import { HELD } from "./held.ts";

type Deps = RecordSend &
  Needs<"actors" | "adoptRefusal" | "counters" | "peerTimes" | "region" | "replica" | "self">;

export interface Delivery {
  /** The target has the hint, or is no longer an owner. */
  readonly delivered: boolean;
  /** At least W owners (the put's own W) cover the hint, so this copy is no longer needed for durability. */
  readonly custodyEnded: boolean;
  /** The target is no longer an owner under the current layout. */
  readonly rerouted: boolean;
  /** An owner that was believed to be up did not respond. */
  readonly failed: boolean;
}

/** The result for a hint whose namespace has been deleted. */
const NOT_WANTED: Delivery = {
  delivered: true,
  custodyEnded: true,
  rerouted: true,
  failed: false,
};

/** Sends the hint to its target if that is up, and to other owners until the put's W of them hold it. */
export async function deliverHint(
  r: Deps,
  layout: ActiveLayout,
  hint: SideRecord,
  { target, wasServed }: { readonly target: NodeId; readonly wasServed: boolean },
): Promise<Delivery> {
  const route = routeOf(layout, hint.key);
  if (route === undefined) return NOT_WANTED;
  const { all, writes } = route.owners;
  const { needed } = decodeHintNote(hint.note);
  const round = new HintRound(r, layout, all, hint);
  const missingIn = (set: readonly NodeId[]) =>
    Math.min(needed, set.length) - set.filter((owner) => round.holders.has(owner)).length;
  const rerouted = !all.includes(target);
  if (!rerouted && r.membership.liveness(target) !== "down") {
    // On the first pass the target lacks the hint, so send it without asking. On later passes, ask first.
    await (wasServed ? round.ensure(target) : round.give(target));
  }
  const asked = new Set([target]);
  for (const set of writes) {
    const others = nearestFirst(r, layout, set).filter(
      (owner) => !asked.has(owner) && r.membership.liveness(owner) !== "down",
    );
    while (missingIn(set) > 0 && others.length > 0) {
      const next = others.splice(0, missingIn(set));
      for (const owner of next) asked.add(owner);
      const given = await Promise.all(next.map((owner) => round.ensure(owner)));
      for (const wasGiven of given) if (wasGiven) r.counters.hintsPushed++;
    }
  }
  return {
    delivered: rerouted || round.holders.has(target),
    custodyEnded: writes.every((set) => missingIn(set) <= 0),
    rerouted,
    failed: round.failed,
  };
}

class HintRound {
  readonly #r: Deps;
  readonly #layout: ActiveLayout;
  readonly #owners: readonly NodeId[];
  readonly #hint: SideRecord;
  readonly #actors: AckedActors;
  /** Owners that hold, durably, a record that covers the hint's. */
  readonly holders = new Set<NodeId>();
  failed = false;

  constructor(r: Deps, layout: ActiveLayout, owners: readonly NodeId[], hint: SideRecord) {
    this.#r = r;
    this.#layout = layout;
    this.#owners = owners;
    this.#hint = hint;
    this.#actors = new AckedActors(owners, r.actors.generationsOf(owners));
  }

  /** Asks before sending, since most owners got the put itself. True if the hint was needed and was delivered. */
  async ensure(owner: NodeId): Promise<boolean> {
    const isHeld = owner === this.#r.self ? false : await this.#isHeldBy(owner);
    if (isHeld !== false) return false;
    await this.give(owner);
    return this.holders.has(owner);
  }

  async give(owner: NodeId): Promise<void> {
    const { key, record } = this.#hint;
    if (owner === this.#r.self) {
      await this.#r.store.whenDurable(this.#r.replica.merge(key, record).sequence);
      this.holders.add(owner);
      return;
    }
    const fields = encodeWrite(this.#layout.version, key, record);
    const timeoutMs = timeoutForBytes(recordBytes(record));
    const response = await this.#responseOf(owner, () =>
      sendRecord(this.#r, owner, WRITE, fields, record, timeoutMs, true).then((ack) =>
        decodeAck(ack, this.#owners.length),
      ),
    );
    if (response !== null) this.#holds(owner, response);
  }

  /** Also drops earlier holders whose database this response shows to have been replaced. */
  #holds(owner: NodeId, generations: readonly number[]): void {
    this.holders.add(owner);
    for (const gone of this.#actors.heard(owner, generations)) this.holders.delete(gone);
  }

  /** Null if the owner does not respond. */
  async #isHeldBy(owner: NodeId): Promise<boolean | null> {
    const { key, record } = this.#hint;
    const question = {
      layoutVersion: this.#layout.version,
      key,
      record,
      owners: this.#owners.length,
    };
    const response = await this.#responseOf(owner, () =>
      exchange(this.#r, owner, HELD, question, OPTIONS),
    );
    if (response === null) return null;
    if (response.generations !== null) this.#holds(owner, response.generations);
    return response.generations !== null;
  }

  async #responseOf<T>(owner: NodeId, ask: () => Promise<T>): Promise<T | null> {
    try {
      return await ask();
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
      this.failed = true;
      if (error.code === "stale_layout") this.#r.adoptRefusal(error.detail);
      this.#r.env.logger.debug("handoff-failed", { node: owner, code: error.code });
      return null;
    }
  }
}

const OPTIONS = { timeoutMs: REQUEST_TIMEOUT_DEFAULT_MS, queue: "batch" } as const;
