/**
 * Closes the peer port of some new machines, at their start or as their first round begins. They keep sending
 * heartbeats. A port may stay closed beyond the other faults, because the cluster takes a while to notice.
 */
import type { FaultKit } from "../faults/fault-kit.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { SimNode } from "../sim-node.ts";

const SHARE = 1 / 3;
const AT_START_SHARE = 0.25;
const POLL_MS = 100;
/** Long enough for the cluster to notice, and shorter than the deadlines of healing. */
const CLOSED_MS = [14_000, 22_000] as const;

export class ClosedPorts {
  readonly #kit: FaultKit;
  readonly #random: SeededRandom;
  #closed = 0;

  constructor(kit: FaultKit) {
    this.#kit = kit;
    this.#random = streamOf(kit.world.options.seed, "closed ports");
  }

  get closed(): number {
    return this.#closed;
  }

  /** Call when the machine starts. */
  mayClose(node: SimNode): void {
    if (!this.#random.chance(SHARE)) return;
    if (this.#random.chance(AT_START_SHARE)) this.#close(node);
    else this.#closeWhenCopying(node);
  }

  #closeWhenCopying(node: SimNode): void {
    const round = this.#kit.world.ring?.newest?.document.change?.round;
    const sets = Object.values(round?.next ?? {}).flatMap((shards) => [...shards.values()]);
    if (sets.some((owners) => owners.includes(node.id))) this.#close(node);
    else this.#kit.later(POLL_MS, () => this.#closeWhenCopying(node));
  }

  #close({ index }: SimNode): void {
    const { world } = this.#kit;
    world.count("port closed");
    this.#kit.trace(`close port ${index}`);
    world.network.closePort(index);
    this.#closed++;
    world.clock.after(this.#random.between(...CLOSED_MS), () => {
      this.#closed--;
      world.network.openPort(index);
    });
  }
}
