/**
 * One processor that all nodes of a world share. It handles their requests and responses in order, at a fixed cost each,
 * and also the requests whose senders have given up. So every message delays all later ones, and can make them time out.
 */
import type { FoundingWorld } from "./founding-world.ts";

export class SharedProcessor {
  readonly #world: FoundingWorld;
  #busyUntilMs = 0;

  constructor(world: FoundingWorld, messageMs: number) {
    this.#world = world;
    world.network.director = ({ arrive }) => {
      this.#busyUntilMs = Math.max(this.#busyUntilMs, world.nowMs) + messageMs;
      world.clock.afterPlainly(this.backlogMs, arrive);
    };
  }

  /** How long a message that is sent now waits. */
  get backlogMs(): number {
    return Math.max(0, this.#busyUntilMs - this.#world.nowMs);
  }
}
