/** Shows whether a machine has changed its speed during a run, as a virtual one does when its host gets busy. */
import process from "node:process";

const ROUNDS = 10_000;

export class MachineSpeed {
  readonly #samples: number[] = [];

  /** Times a fixed computation of a few milliseconds. Processor time leaves out the waits for a core. */
  sample(): void {
    const before = process.cpuUsage();
    for (let i = 0; i < ROUNDS; i++) JSON.stringify(JSON.parse(`{"a":[1,2,3],"b":"x${i}"}`));
    const { user, system } = process.cpuUsage(before);
    this.#samples.push((user + system) / 1_000);
  }

  /** The median of the samples since the last call, in ms. NaN without any. */
  takeMedianMs(): number {
    const sorted = this.#samples.splice(0).sort((a, b) => a - b);
    return sorted[sorted.length >> 1] ?? Number.NaN;
  }
}
