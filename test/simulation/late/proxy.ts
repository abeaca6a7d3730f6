/** A proxy that hangs. It holds back requests of clients and peers, and delivers them long after their timeouts. */
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimOptions } from "../options.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";

/** The part of the world that this module needs. */
interface World {
  readonly options: SimOptions;
  readonly clock: VirtualClock;
  count(event: string): void;
}

type Sender = "client request" | "peer message";

interface Held {
  readonly sender: Sender;
  readonly sinceMs: number;
  readonly deliver: () => void;
}

/** The share of held requests that arrive within seconds. The others wait for `release`. */
const SOON_SHARE = 0.4;
/** Released requests arrive within this time, in any order. */
export const RELEASE_WITHIN_MS = 300;

export class HangingProxy {
  /** It holds nothing new while this is false. */
  isHanging = true;
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #held = new Set<Held>();

  constructor(world: World) {
    this.#world = world;
    this.#random = streamOf(world.options.seed, "hanging proxy");
  }

  get isEmpty(): boolean {
    return this.#held.size === 0;
  }

  /** Returns true if it keeps the request, and will call `deliver` later. */
  holds(sender: Sender, deliver: () => void): boolean {
    const { options, clock } = this.#world;
    const { holdRequest = 0, holdMessage = 0 } = options.late ?? {};
    const chance = sender === "client request" ? holdRequest : holdMessage;
    if (!this.isHanging || !this.#random.chance(chance)) return false;
    const held = { sender, sinceMs: clock.monotonicMs(), deliver };
    this.#held.add(held);
    if (this.#random.chance(SOON_SHARE)) {
      clock.after(this.#random.between(0, options.safetyMs), () => {
        if (this.isHanging) this.#deliver(held);
      });
    }
    return true;
  }

  /** Delivers this share of the held requests. */
  release(share: number): void {
    for (const held of this.#held) {
      if (!this.#random.chance(share)) continue;
      const delayMs = this.#random.between(0, RELEASE_WITHIN_MS);
      this.#world.clock.after(delayMs, () => this.#deliver(held));
    }
  }

  #deliver(held: Held): void {
    if (!this.#held.delete(held)) return;
    const lateMs = this.#world.clock.monotonicMs() - held.sinceMs;
    this.#world.count(`${held.sender} ${unitOf(lateMs)} late`);
    held.deliver();
  }
}

export function unitOf(durationMs: number): "seconds" | "minutes" | "hours" {
  if (durationMs < 120_000) return "seconds";
  return durationMs < 7_200_000 ? "minutes" : "hours";
}
