/**
 * Sends requests on contended keys to one node of their namespace, the arbiter, whose queue then orders them all. Any
 * choice is safe: the arbiter is an ordinary coordinator, and the lane makes a transaction safe to run twice.
 */
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import { bytesToHex } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { type Key, makeKey } from "../../core/base/key.ts";
import { ATOMIC_TERMS_MAX } from "../../core/base/limits.ts";
import { RecentMap } from "../../core/collections/recent-map.ts";
import { seemsUp, withMarginMs } from "../atomic/estimates.ts";
import type { Budget } from "../atomic/intents.ts";
import type { AtomicDeps } from "../atomic/router.ts";
import { LATE } from "../replica/deadlines.ts";
import { routeOf } from "../routing/route.ts";
import { DELEGATE, type Work, type WorkOutcome } from "./delegate-message.ts";

/** A key counts as contended for this long after a request had to wait for it. */
const CONTENDED_MS = 5_000;
/** How often a request that waits for the arbiter checks whether it still responds to other messages. */
const CHECK_EVERY_MS = 50;
/** The owners of this key, which need not exist, are the namespace's candidates. */
const ARBITER_KEY = "arbiter";

/** The arbiter has given no outcome. With `mayHaveApplied`, it may have run the request, or still do so. */
export interface Undelegated {
  readonly status: "undelegated";
  readonly mayHaveApplied: boolean;
}

export class Arbiter {
  readonly #r: AtomicDeps;
  /** By key id: until when it counts as contended, monotonic. */
  readonly #contended = new RecentMap<number>(ATOMIC_TERMS_MAX);
  #idPrefix = "";
  #sent = 0;

  constructor(r: AtomicDeps) {
    this.#r = r;
  }

  /** A request on these keys has had to wait. */
  noteContention(keys: readonly Key[]): void {
    const untilMs = this.#r.env.clock.monotonicMs() + CONTENDED_MS;
    for (const { id } of keys) this.#contended.set(id, untilMs);
  }

  /** The node that should run a request on these keys, which may be this one. Null if none of them is contended. */
  of(keys: readonly Key[]): NodeId | null {
    const r = this.#r;
    const nowMs = r.env.clock.monotonicMs();
    const key = keys.find(({ id }) => (this.#contended.get(id) ?? nowMs) > nowMs);
    const layout = r.membership.layout();
    if (key === undefined || layout === undefined) return null;
    const route = routeOf(layout, makeKey(r.env.hasher, key.namespace, ARBITER_KEY));
    return route?.owners.reads.find((node) => node === r.self || this.#isPrompt(node)) ?? null;
  }

  /** Waits for the outcome while the arbiter responds to other messages. REQUIRES: `of` has just named the node. */
  async delegate(
    node: NodeId,
    keys: readonly Key[],
    work: Work,
    { dueMs }: Budget,
  ): Promise<WorkOutcome | Undelegated> {
    const { counters, env, deadlines, peerTimes } = this.#r;
    // A response that cannot arrive in time would leave the outcome unknown.
    if (dueMs - env.clock.monotonicMs() < withMarginMs(peerTimes.distanceMs(node))) {
      return { status: "undelegated", mayHaveApplied: false };
    }
    counters.transactionsDelegated++;
    const response = this.#send(node, keys, work, dueMs - env.clock.monotonicMs());
    do {
      const checkMs = Math.min(dueMs, env.clock.monotonicMs() + CHECK_EVERY_MS);
      const outcome = await deadlines.until(checkMs, response);
      if (outcome !== LATE) return outcome;
    } while (env.clock.monotonicMs() < dueMs && this.#isPrompt(node));
    return { status: "undelegated", mayHaveApplied: true };
  }

  async #send(
    node: NodeId,
    keys: readonly Key[],
    work: Work,
    timeoutMs: number,
  ): Promise<WorkOutcome | Undelegated> {
    const r = this.#r;
    const layoutVersion = r.membership.layout()?.version;
    const namespace = keys[0]?.namespace;
    if (layoutVersion === undefined || namespace === undefined || timeoutMs <= 0) {
      return { status: "undelegated", mayHaveApplied: false };
    }
    this.#idPrefix ||= bytesToHex(r.env.random.bytes(8));
    const id = this.#idPrefix + (++this.#sent).toString(36);
    const texts = keys.map(({ text }) => text);
    const fields = DELEGATE.request.encode({ layoutVersion, namespace, id, keys: texts, work });
    let isAnswered = false;
    try {
      const response = await r.channel.send(node, DELEGATE, fields, { timeoutMs, queue: "direct" });
      isAnswered = true;
      const { outcome, hasWaited } = DELEGATE.response.decode(response, null, r.env.hasher, node);
      if (hasWaited) this.noteContention(keys);
      return outcome;
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
      if (error.code === "stale_layout") r.adoptRefusal(error.detail);
      const mayHaveApplied =
        isAnswered || error.outcome === "timeout" || error.code === "duplicate";
      return { status: "undelegated", mayHaveApplied };
    }
  }

  #isPrompt(node: NodeId): boolean {
    return seemsUp(this.#r, node) && !this.#r.peerTimes.isOverdue(node);
  }
}
