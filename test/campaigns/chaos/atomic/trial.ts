/** All workloads on atomic keys and counters at once, under the caller's faults. */
import type { Stage, TrialResult } from "../trial-command.ts";
import { Availability } from "./availability.ts";
import { FirstWrites } from "./first-writes.ts";
import { Limits } from "./limits.ts";
import { Locks } from "./locks.ts";
import { Counters, ManagedNumbers, UniqueNumbers } from "./numbers.ts";
import { OwnKeyNumbers } from "./own-keys.ts";
import { Quotas } from "./quotas.ts";
import { Registers } from "./registers.ts";
import { Scene } from "./scene.ts";
import { Windows } from "./windows.ts";

export interface TrialOptions extends Stage {
  /** How many unique numbers to draw at full speed. Those that are out are the trial's progress. */
  readonly adds: number;
}

export async function runTrial(options: TrialOptions): Promise<TrialResult> {
  const { urls, random, health, adds, torment } = options;
  const scene = new Scene(urls, random, { health });
  await scene.createNamespaces();
  const numbers = new UniqueNumbers(scene, adds);
  const registers = new Registers(scene);
  const workloads = [
    numbers,
    registers,
    new ManagedNumbers(scene),
    new OwnKeyNumbers(scene, "dated"),
    new OwnKeyNumbers(scene, "undated"),
    new FirstWrites(scene),
    new Counters(scene),
    new Locks(scene),
    new Limits(scene),
    new Windows(scene, "fixed"),
    new Windows(scene, "sliding"),
    await new Quotas(scene, "plain").fill(),
    await new Quotas(scene, "atomic").fill(),
    new Availability(scene),
  ];
  const running = Promise.all(workloads.map((workload) => workload.run()));
  try {
    await torment(() => numbers.done);
  } finally {
    scene.isRunning = false;
    await running;
  }
  const lines: string[] = [];
  for (const workload of workloads) lines.push(await workload.check());
  lines.push(scene.errorLine, scene.excuseLine);
  return { lines, violations: scene.violations, histories: registers.histories };
}
