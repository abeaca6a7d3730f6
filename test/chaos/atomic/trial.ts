/** All workloads on atomic keys and counters at once, under the caller's faults. */
import type { Stage, TrialResult } from "../trial-command.ts";
import { Limits } from "./limits.ts";
import { Locks } from "./locks.ts";
import { Counters, ManagedNumbers, UniqueNumbers } from "./numbers.ts";
import { Registers } from "./registers.ts";
import { Scene } from "./scene.ts";

export interface TrialOptions extends Stage {
  /** How many unique numbers to draw. Those that are out are the trial's progress. */
  readonly adds: number;
}

export async function runTrial({
  urls,
  random,
  adds,
  torment,
}: TrialOptions): Promise<TrialResult> {
  const scene = new Scene(urls, random);
  await scene.createNamespaces();
  const numbers = new UniqueNumbers(scene, adds);
  const registers = new Registers(scene);
  const others = [
    registers,
    new ManagedNumbers(scene),
    new Counters(scene),
    new Locks(scene),
    new Limits(scene),
  ];
  const running = Promise.all(others.map((workload) => workload.run()));
  try {
    await Promise.all([numbers.run(), torment(() => numbers.done)]);
  } finally {
    scene.isRunning = false;
    await running;
  }
  const lines: string[] = [];
  for (const workload of [numbers, ...others]) lines.push(await workload.check());
  lines.push(scene.errorLine);
  return { lines, violations: scene.violations, histories: registers.histories };
}
