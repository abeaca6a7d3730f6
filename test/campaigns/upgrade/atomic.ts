/** Atomic keys, locks, limits and counters during an upgrade. The workloads and checks are those of `npm run campaign -- chaos-atomic`. */

import { Availability } from "../chaos/atomic/availability.ts";
import { type Library, TODAYS_LIBRARY } from "../chaos/atomic/library.ts";
import { Locks } from "../chaos/atomic/locks.ts";
import { Counters, ManagedNumbers } from "../chaos/atomic/numbers.ts";
import { OwnKeyNumbers } from "../chaos/atomic/own-keys.ts";
import { Registers } from "../chaos/atomic/registers.ts";
import { Scene, type Workload } from "../chaos/atomic/scene.ts";
import type { Violation } from "../chaos/checkers/violation.ts";

/** The plain load runs beside this one, and each step of the upgrade waits for it. */
export const SLOWDOWN = 8;

/** Besides `library`, these are options of `Scene`. */
interface UpgradeAtomicOptions {
  /** Half of the workers use it. */
  readonly library?: Library;
  readonly losesDisks?: boolean;
  readonly slowdown?: number | undefined;
}

export class UpgradeAtomic {
  readonly #scene: Scene;
  readonly #workloads: readonly Workload[];
  readonly #running: Promise<unknown>;

  static async start(
    urls: readonly string[],
    {
      library = TODAYS_LIBRARY,
      losesDisks = false,
      slowdown = SLOWDOWN,
    }: UpgradeAtomicOptions = {},
  ): Promise<UpgradeAtomic> {
    const scene = new Scene(urls, Math.random, { libraries: [TODAYS_LIBRARY, library] });
    scene.slowdown = slowdown;
    scene.losesDisks = losesDisks;
    await scene.createNamespaces();
    await scene.health.declare([...urls.keys()]);
    return new UpgradeAtomic(scene);
  }

  private constructor(scene: Scene) {
    this.#scene = scene;
    this.#workloads = [
      new Registers(scene),
      new ManagedNumbers(scene),
      new OwnKeyNumbers(scene, "dated"),
      new Counters(scene),
      new Locks(scene),
      new Availability(scene),
    ];
    this.#running = Promise.all(this.#workloads.map((workload) => workload.run()));
  }

  /** Requests to the node may fail for as long as `act` takes. */
  async whileRestarting(node: number, act: () => Promise<unknown>): Promise<void> {
    const all = [...this.#scene.urls.keys()];
    await this.#scene.health.declare(all.filter((other) => other !== node));
    await act();
    await this.#scene.health.declare(all);
  }

  /** Stops the workers, and returns all violations. */
  async finish(say?: (line: string) => void): Promise<Violation[]> {
    await this.stop();
    const lines: string[] = [];
    for (const workload of this.#workloads) lines.push(await workload.check());
    for (const line of [...lines, this.#scene.errorLine, this.#scene.excuseLine]) say?.(line);
    return this.#scene.violations;
  }

  async stop(): Promise<void> {
    this.#scene.isRunning = false;
    await this.#running;
  }
}
