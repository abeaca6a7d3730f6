/** One run: a fresh cluster, clients, a nemesis, healing, and all checkers over the history. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { Runtime } from "../../support/harness/dev-cluster.ts";
import { ChaosCluster } from "./chaos-cluster.ts";
import { checkRows } from "./checkers/convergence.ts";
import { checkVerify } from "./checkers/verify.ts";
import type { Violation } from "./checkers/violation.ts";
import { checkHistory } from "./checkers/whole-history.ts";
import { type Coverage, coverageOf, uncovered } from "./coverage.ts";
import { Health } from "./health.ts";
import { History } from "./history.ts";
import { type Nemesis, strikeWhile } from "./nemeses.ts";
import type { Release } from "./release.ts";
import { finalValues, ringOf, untilAgreed, untilHandedOver } from "./settle.ts";
import { Workload } from "./workload.ts";

/** All owners must agree within this time after healing. */
const CONVERGED_WITHIN_MS = 60_000;
/** A run with fewer operations per second proves nothing, and does not count. */
export const READS_PER_SECOND_MIN = 20;
export const WRITES_PER_SECOND_MIN = 10;
/** Clients go on for a while on the healed cluster. */
const AFTER_HEALING_MS = 2_000;

export interface RunOptions {
  readonly release: Release | null;
  readonly nemesis: Nemesis;
  readonly seconds: number;
  readonly runtime: Runtime;
  readonly seed: number;
  /** Keeps the history and the nodes' logs. */
  readonly directory: string;
  readonly say: (line: string) => void;
}

export interface RunResult {
  readonly nemesis: string;
  readonly seed: number;
  readonly directory: string;
  /** The commit that half of the nodes ran, if any. */
  readonly released?: string;
  readonly strikes: number;
  /** Of single requests without `stale=`, like `writes`. */
  readonly reads: number;
  readonly writes: number;
  readonly indeterminate: number;
  readonly refused: number;
  readonly keys: number;
  readonly coverage: Coverage;
  /** From healing until all owners agreed; null when they did not. */
  readonly convergedMs: number | null;
  readonly violations: readonly Violation[];
  /** Too few operations succeeded, or none of some kind. */
  readonly isIdle: boolean;
}

export async function run(options: RunOptions): Promise<RunResult> {
  const { directory, nemesis } = options;
  mkdirSync(directory, { recursive: true });
  const history = new History(join(directory, "history.jsonl"));
  const cluster = new ChaosCluster(directory, options.runtime);
  try {
    if (options.release === null) {
      await cluster.start();
      await cluster.untilAllUp(60_000);
    } else options.say(`  ${await cluster.startMixed(options.release, options.seed)}`);
    return await new Run(options, cluster, history).whole();
  } finally {
    await cluster.close();
    history.note("end", { nemesis: nemesis.name, seed: options.seed });
    await history.close();
  }
}

class Run {
  readonly #options: RunOptions;
  readonly #cluster: ChaosCluster;
  readonly #history: History;
  readonly #workload: Workload;
  readonly #violations: Violation[] = [];
  #strikes = 0;

  constructor(options: RunOptions, cluster: ChaosCluster, history: History) {
    this.#options = options;
    this.#cluster = cluster;
    this.#history = history;
    this.#workload = new Workload({
      nodes: cluster.nodes,
      history,
      sessionsWriteOne: options.nemesis.losesDisk !== true,
      random: generator(options.seed),
    });
  }

  async whole(): Promise<RunResult> {
    this.#workload.start();
    await this.#torment();
    await this.#cluster.heal();
    const healedMs = performance.now();
    this.#history.note("healed");
    await new Promise((wake) => setTimeout(wake, AFTER_HEALING_MS));
    await this.#workload.stop();
    const { keys } = this.#workload;
    const urls = this.#cluster.nodes.map(({ url }) => url);
    const { tookMs, apart } = await untilAgreed(urls, keys, healedMs, CONVERGED_WITHIN_MS);
    for (const node of await untilHandedOver(this.#cluster, healedMs, CONVERGED_WITHIN_MS)) {
      this.#report("convergence", node, "keeps writes for others after a minute");
    }
    for (const key of apart)
      this.#report("convergence", key, "its owners do not agree after a minute");
    const final = await finalValues(urls, keys);
    this.#violations.push(...final.violations);
    const ring = await ringOf(this.#cluster);
    for (const name of await this.#cluster.stop()) this.#report("stop", name, "had to be killed");
    const directories = this.#cluster.nodes.map((node) => node.data);
    this.#violations.push(...checkRows(ring, directories), ...checkVerify(directories));
    this.#violations.push(...checkHistory(this.#history, this.#workload, final.values));
    return this.#result(tookMs);
  }

  async #torment(): Promise<void> {
    const { nemesis, seconds, seed, say } = this.#options;
    const endMs = performance.now() + seconds * 1000;
    const wait = async (delayMs: number): Promise<boolean> => {
      const leftMs = endMs - performance.now();
      await new Promise((wake) => setTimeout(wake, Math.max(0, Math.min(delayMs, leftMs))));
      return performance.now() < endMs;
    };
    const note = (text: string): void => {
      this.#history.note("strike", { text });
      say(`  ${text}`);
    };
    const strike = {
      cluster: this.#cluster,
      random: generator(seed + 1),
      wait,
      note,
      health: new Health(),
    };
    await wait(1_000);
    this.#strikes = await strikeWhile(nemesis, strike, () => performance.now() < endMs);
  }

  #report(checker: string, key: string, text: string): void {
    this.#violations.push({ checker, key, text });
  }

  #result(convergedMs: number | null): RunResult {
    // Batches would let a run count in which single requests starve.
    const operations = this.#history.operations.filter(({ via }) => via === undefined);
    const coverage = coverageOf(this.#history);
    const count = (wanted: (operation: (typeof operations)[number]) => boolean): number =>
      operations.filter(wanted).length;
    const reads = count(({ kind, outcome }) => kind === "get" && outcome === "ok");
    const writes = count(({ kind, outcome }) => kind !== "get" && outcome === "ok");
    const { seconds, nemesis, seed, directory, release } = this.#options;
    for (const violation of this.#violations) this.#history.note("violation", { ...violation });
    return {
      nemesis: nemesis.name,
      seed,
      directory,
      ...(release && { released: release.commit }),
      strikes: this.#strikes,
      reads,
      writes,
      indeterminate: count(({ kind, outcome }) => kind !== "get" && outcome === "info"),
      refused: count(({ outcome }) => outcome === "fail"),
      keys: this.#workload.keys.length,
      coverage,
      convergedMs,
      violations: this.#violations,
      isIdle:
        reads < seconds * READS_PER_SECOND_MIN ||
        writes < seconds * WRITES_PER_SECOND_MIN ||
        uncovered(coverage).length > 0,
    };
  }
}

/** Mulberry32. The seed decides the faults and their timing, but not how the processes react. */
export function generator(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}
