/** All workloads on atomic keys and counters at once, under the caller's faults. */
import type { Violation } from "../checkers/violation.ts";
import { Limits } from "./limits.ts";
import { Locks } from "./locks.ts";
import { Counters, ManagedNumbers, UniqueNumbers } from "./numbers.ts";
import { Registers } from "./registers.ts";
import { Scene } from "./scene.ts";

export interface TrialOptions {
  readonly urls: readonly string[];
  readonly random: () => number;
  /** How many unique numbers to draw. */
  readonly adds: number;
  /** Injects faults, and resolves when the cluster is healed. `drawn` tells how many numbers are out. */
  readonly torment: (drawn: () => number) => Promise<void>;
}

export interface TrialResult {
  /** One line of figures for each workload. */
  readonly lines: readonly string[];
  readonly violations: readonly Violation[];
  readonly histories: Registers["histories"];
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
  lines.push(`errors: ${[...scene.errors].map(([name, count]) => `${count} ${name}`).join(", ")}`);
  return { lines, violations: scene.violations, histories: registers.histories };
}
