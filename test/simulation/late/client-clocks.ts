/** The clocks of the clients of atomic keys. They are wrong by seconds to hours, ahead or behind, and are set anew. */
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { World } from "../world.ts";

const CLIENTS = 3;
/** The probability that a clock has been set since it was last read. */
const CHANGES = 0.15;
/** The probability that a lane with issue times sends a write without one. */
const FORGETS = 0.03;

export class ClientClocks {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #offsetsMs: number[];
  readonly #isDated = new Map<string, boolean>();

  constructor(world: World) {
    this.#world = world;
    this.#random = streamOf(world.options.seed, "clocks of clients");
    this.#offsetsMs = Array.from({ length: CLIENTS }, () => this.#drawOffsetMs());
  }

  /** The time of some client. */
  read(): number {
    const client = this.#random.below(CLIENTS);
    if (this.#random.chance(CHANGES)) this.#offsetsMs[client] = this.#drawOffsetMs();
    const offsetMs = this.#offsetsMs[client] ?? 0;
    if (offsetMs !== 0) this.#world.count(`client clock ${offsetMs > 0 ? "ahead" : "behind"}`);
    return Math.floor(this.#world.kinds.wallMs + offsetMs);
  }

  /** The issue time of the lane's next write, or null for none. */
  issuedMsOn(lane: string): number | null {
    const { datedLanes = 0 } = this.#world.options.late ?? {};
    const isDated = this.#isDated.get(lane) ?? this.#random.chance(datedLanes);
    this.#isDated.set(lane, isDated);
    return isDated && !this.#random.chance(FORGETS) ? this.read() : null;
  }

  #drawOffsetMs(): number {
    const mostMs = this.#world.options.late?.clientClockMs ?? 0;
    return this.#random.pick([0, 0.02, 1, 1]) * this.#random.between(-mostMs, mostMs);
  }
}
