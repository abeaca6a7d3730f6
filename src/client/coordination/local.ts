/** An approximate window: a counter, changed in the nearest region. */

import type { Decision } from "../../core/atomic/window-log.ts";
import type { GyreClient } from "../contract/types.ts";
import { ignoreOwn } from "../operations/own-errors.ts";
import type { Algorithm, Call } from "./algorithm.ts";
import { msOf } from "./keys.ts";
import { demandKind } from "./kinds.ts";

export class LocalWindow implements Algorithm {
  readonly #client: GyreClient;
  readonly #limit: number;
  readonly #nowMs: () => number;

  constructor(client: GyreClient, limit: number, nowMs: () => number) {
    this.#client = client;
    this.#limit = limit;
    this.#nowMs = nowMs;
  }

  async limit(key: string, cost: number, call: Call): Promise<Decision> {
    const limit = this.#limit;
    const { value, expires } = await this.#add(key, cost, call);
    const resetMs = msOf(expires);
    if (value <= limit) return { allowed: true, remaining: limit - value, resetMs };
    const remaining = Math.max(0, limit - (value - cost));
    // A refused request must not use up the room that cheaper ones fit into. If this fails, it does, until the reset.
    if (remaining > 0) await this.#add(key, -cost, call).catch(ignoreOwn(call()));
    return { allowed: false, remaining, resetMs };
  }

  async peek(key: string, cost: number, call: Call): Promise<Decision> {
    const { used, resetMs } = await this.#read(key, call);
    const remaining = Math.max(0, this.#limit - used);
    return { allowed: cost <= remaining, remaining, resetMs };
  }

  /** A counter has no bounds. If concurrent refunds take it below zero, each puts its share of that back. */
  async refund(key: string, cost: number, call: Call): Promise<void> {
    const amount = Math.min(cost, (await this.#read(key, call)).used);
    if (amount === 0) return;
    const { value } = await this.#add(key, -amount, call);
    if (value < 0) await this.#add(key, Math.min(amount, -value), call);
  }

  /** At the namespace's level, because a delete removes only the adds that it has seen. */
  async reset(key: string, _cost: number, call: Call): Promise<void> {
    await this.#checkKind(call);
    await this.#client.delete(key, call());
  }

  #add(key: string, by: number, call: Call): ReturnType<GyreClient["add"]> {
    return this.#client.add(key, by, { ...call(), consistency: "one" });
  }

  async #read(key: string, call: Call): Promise<{ used: number; resetMs: number }> {
    await this.#checkKind(call);
    const got = await this.#client.get(key, { ...call(), consistency: "one", fresh: true });
    if (got.status !== "found") return { used: 0, resetMs: this.#nowMs() };
    return { used: Math.max(0, Number(got.value.text())), resetMs: msOf(got.value.expires) };
  }

  /** Other kinds refuse the add, but would take a get or a delete. */
  async #checkKind(call: Call): Promise<void> {
    await demandKind(this.#client, "counters", "a local window", call());
  }
}
