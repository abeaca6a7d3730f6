/** The readers of a random world. During the faults they change nodes, stay away and stop reading. */
import type { WatchOptions } from "../options.ts";
import { isNarrow, prefixesOf, rangeOfPrefix } from "../partition-keys.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { World } from "../world.ts";
import { readersCatchUp } from "./catch-up.ts";
import type { WatchPlan } from "./events.ts";
import { narrowWatchStaysAvailable } from "./narrow.ts";
import { Reader } from "./reader.ts";
import type { Token } from "./token.ts";
import { WatchBook } from "./watch-book.ts";

const STEP_MS = 100;

export class Readers {
  readonly all: Reader[] = [];
  readonly #world: World;
  readonly #book: WatchBook;
  readonly #options: WatchOptions;
  readonly #random: SeededRandom;
  #phase: "faults" | "healing" | "over" = "faults";

  /** They start at once. */
  constructor(world: World, options: WatchOptions, token: Token | null) {
    this.#world = world;
    this.#options = options;
    this.#random = streamOf(world.options.seed, "readers");
    this.#book = new WatchBook(world);
    for (let number = 0; number < options.readers; number++) {
      this.#start(new Reader(this.#book, number, this.#drawPlan()));
    }
    if (token === null) return;
    (this.all[0] as Reader).token = token;
    world.clock.after(this.#random.between(0.3, 1) * world.options.safetyMs, () =>
      token.revokeAt(this.#random.pick(world.present).index),
    );
  }

  /** From now on they read all the time, and move only when their stream ends. */
  calm(): void {
    this.#phase = "healing";
  }

  /** Checks their last states, disconnects them, and tries a narrow watch. REQUIRES: the owners have converged. */
  async finish(): Promise<void> {
    await readersCatchUp(this.#world, this.all);
    this.#phase = "over";
    for (const reader of this.all) reader.disconnect();
    if (this.#world.violations.length > 0) return;
    await narrowWatchStaysAvailable(this.#book, this.all.length);
  }

  #drawPlan(): WatchPlan {
    const random = this.#random;
    const { ledger, options } = this.#world;
    const key = random.pick([...ledger.keys.values()]);
    const { space, name } = key;
    const usual = ["", name.slice(0, 1), name.slice(0, -1), name.slice(0, -1), name];
    const prefix = random.pick(prefixesOf(options, key) ?? usual);
    const isOfKey = random.chance(0.35);
    if (!isOfKey && isNarrow(options, space, rangeOfPrefix(prefix))) {
      this.#world.count("watch of a narrow prefix");
    }
    return {
      space,
      subject: isOfKey ? { key: name } : { prefix },
      state: random.chance(0.65),
      // Only its value tells whether an event is from a transaction that has committed.
      values: random.chance(0.6) || options.kinds?.transactions !== undefined,
      expiries: random.chance(0.75),
    };
  }

  #start(reader: Reader): void {
    const random = this.#random;
    this.all.push(reader);
    // A key is most likely to step back for a reader that moves just after an event.
    const moving = random.pick([0, 0, 0.2]);
    reader.onEvent = () => {
      if (this.#phase === "faults" && random.chance(moving)) this.#connect(reader);
    };
    this.#actAfter(random.pick([0, 0, 2_000]), reader, random.chance(0.4));
  }

  #actAfter(withinMs: number, reader: Reader, isSlow: boolean): void {
    this.#world.clock.after(this.#random.between(0, withinMs), () => {
      if (this.#phase !== "over") this.#actAfter(this.#act(reader, isSlow), reader, isSlow);
    });
  }

  /** Returns the longest time until its next action. */
  #act(reader: Reader, isSlow: boolean): number {
    const random = this.#random;
    const { reaping } = this.#world.options;
    reader.resume();
    if (reader.node === null) this.#connect(reader);
    else if (this.#phase !== "faults") return 4 * STEP_MS;
    else if (random.chance(STEP_MS / this.#options.stayMs)) {
      reader.disconnect();
      return random.pick([0, 0, 1_000, 2 * (reaping?.graceMs ?? STEP_MS)]);
    } else if (isSlow && random.chance(0.3)) {
      reader.pause();
      return 1_500;
    }
    return 2 * STEP_MS;
  }

  /** Readers often meet at a node, because they share its polls and reads. */
  #connect(reader: Reader): void {
    const random = this.#random;
    const shared = this.all.flatMap((other) => (other === reader ? [] : (other.node ?? [])));
    const alive = this.#world.nodes.flatMap((node) => (node.alive ? node.index : []));
    const nodes = shared.length > 0 && random.chance(0.5) ? shared : alive;
    if (nodes.length > 0) reader.connect(random.pick(nodes));
  }
}
