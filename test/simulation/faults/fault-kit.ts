/** What all faults share: the world, random streams, and helpers that kill and restart nodes. */
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { SimNode } from "../sim-node.ts";
import { CRASH_POINTS } from "../sim-process.ts";
import type { Workload } from "../workload/workload.ts";
import type { World } from "../world.ts";

export class FaultKit {
  readonly world: World;
  readonly random: SeededRandom;
  /** A second stream, for draws that must not shift the first one. */
  readonly other: SeededRandom;
  /** For the files of large values. */
  readonly files: SeededRandom;
  readonly workload: Workload;
  #over = false;

  constructor(world: World, workload: Workload) {
    this.world = world;
    this.workload = workload;
    this.random = world.fork();
    this.other = streamOf(world.options.seed, "further faults");
    this.files = streamOf(world.options.seed, "files that rot");
  }

  get over(): boolean {
    return this.#over;
  }

  /** Cancels everything scheduled with `later`. */
  end(): void {
    this.#over = true;
  }

  later(delayMs: number, act: () => void): void {
    this.world.clock.after(delayMs, () => {
      if (!this.#over) act();
    });
  }

  /** Runs `act` at random intervals with mean `meanMs` until `end`. 0 means never. */
  repeat(meanMs: number, act: () => void, random = this.random): void {
    if (meanMs === 0) return;
    const next = (): void => {
      this.later(random.between(0, 2 * meanMs), () => {
        act();
        next();
      });
    };
    next();
  }

  trace(text: string): void {
    this.world.trace.add(this.world.nowMs, text);
  }

  down(node: SimNode): void {
    node.process?.disarm();
    this.world.crash(node.index);
  }

  up(node: SimNode): void {
    if (node.alive || node.part !== "here") return;
    this.world.count("restart");
    const diesAgain = this.random.chance(this.world.options.faults.crashAtStart);
    this.world.boot(node.index, diesAgain ? this.random.below(4) : null);
    if (!node.alive) this.world.count("crash during start");
    if (diesAgain && node.alive) {
      this.world.count("crash soon after start");
      node.process?.arm(this.random.pick(CRASH_POINTS), this.random.integer(1, 6));
    }
    if (diesAgain) this.later(this.random.between(1, 2 * this.downForMs()), () => this.up(node));
  }

  downForMs(): number {
    return this.random.between(0, 2 * this.world.options.faults.downForMs);
  }
}
