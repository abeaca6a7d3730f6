/**
 * A browser resends a request by itself when its connection dies, and a counter keeps no receipts. So the node that
 * took an add remembers its write id for a while, and gives a second copy the outcome of the first.
 */

import { RESENT_ADDS_MAX } from "../core/base/limits.ts";
import { BoundedMap } from "../core/collections/bounded-map.ts";
import type { Clock } from "../env/clock.ts";
import { within } from "../env/worker.ts";
import type { ReplicatedStore } from "../replication/replica/replicated-store.ts";
import type { ChangeOutcome, ChangeRequest, Failure } from "../replication/replica/requests.ts";

/** What a client sends with each write, without knowing the namespace's kind. */
export interface WriteId {
  readonly lane: string;
  readonly sequence: number;
  readonly issuedMs: number;
}

/** Of a write that another part of this machine has begun, and that has not ended in time. */
export const UNKNOWN_OUTCOME: Failure = {
  status: "quorum-not-reached",
  acks: { primary: 0, fallback: 0, of: 0 },
  needed: 1,
  indeterminate: true,
};

export class ResentAdds {
  readonly #store: ReplicatedStore;
  readonly #clock: Clock;
  /** Oldest first. */
  readonly #outcomes = new BoundedMap<string, Promise<ChangeOutcome>>(RESENT_ADDS_MAX);

  constructor(store: ReplicatedStore, clock: Clock) {
    this.#clock = clock;
    this.#store = store;
  }

  /** Runs an add, touch or take, unless it is a copy of a counter add that may have counted. @throws Refusal */
  async change(
    request: ChangeRequest,
    fields: { readonly writeId?: WriteId | null },
    quota: Pick<ReplicatedStore, "change"> | null = null,
  ): Promise<ChangeOutcome> {
    const store = quota ?? this.#store;
    const id = request.namespace.kind === "counters" ? (fields.writeId ?? null) : null;
    if (id === null) return await store.change(request);
    const name = JSON.stringify([request.namespace.id, request.key.text, id, request.change]);
    const known = this.#outcomes.get(name);
    if (known !== undefined) {
      // The copy may have waited longer for admission than the first, and so have the earlier deadline.
      return (await within(this.#clock, request.timeoutMs, known)) ?? UNKNOWN_OUTCOME;
    }
    const outcome = Promise.resolve(store.change(request));
    this.#outcomes.set(name, outcome);
    let mayCount = false;
    try {
      const done = await outcome;
      mayCount =
        done.status === "quorum-not-reached" ? done.indeterminate : done.status === "added";
      return done;
    } finally {
      // The client retries a refused add under the same id.
      if (!mayCount) this.#outcomes.delete(name);
    }
  }
}
