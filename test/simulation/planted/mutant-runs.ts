/** Plants one bug at a time in a copy of the tree. Runs its schedule there, or seeds until a checker reports it. */
import { execFile } from "node:child_process";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import type { Violation } from "../checkers/report.ts";
import { runtimeFlagsOfChild, SEED_LIMIT_MS, startChild } from "../seed-jobs.ts";
import { editsOf, type Mutation } from "./mutation.ts";
import { MUTATIONS } from "./mutations.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const SEEDS_MAIN = "test/simulation/main.ts";
const SCHEDULES_MAIN = "test/simulation/directed/main.ts";
const FOUNDING_MAIN = "test/simulation/founding/main.ts";
const CHECKPOINTS_MAIN = "test/simulation/checkpoints/main.ts";
/** Every seed of a scenario reaches its bug, and nearly every one a state that shows it. */
const CHECKPOINT_SEEDS_MAX = 5;
/** A schedule's bug with a recorded seed needs a coincidence of delays, and gets this many seeds. Any other gets only seed 1. */
const SCHEDULE_SEEDS_MAX = 100;

export interface MutantVerdict {
  readonly mutation: Mutation;
  /** The seed that caught it; null when none did. */
  readonly seeds: number | null;
  readonly checker: string;
  /** The checker's message, or why the bug was not caught. */
  readonly text: string;
}

/** A copy of what a run needs; packages are linked, not copied. */
class TreeCopy {
  readonly #root: string;

  constructor() {
    this.#root = mkdtempSync(join(tmpdir(), "gyre-mutant-"));
    for (const folder of ["src", "runtimes", "test/simulation", "test/support"]) {
      mkdirSync(join(this.#root, folder), { recursive: true });
      cpSync(join(ROOT, folder), join(this.#root, folder), { recursive: true });
    }
    cpSync(join(ROOT, "package.json"), join(this.#root, "package.json"));
    symlinkSync(join(ROOT, "node_modules"), join(this.#root, "node_modules"));
  }

  /** @throws Error when the text to be replaced is not there exactly once. */
  async with<T>(mutation: Mutation, run: (root: string) => Promise<T>): Promise<T> {
    const sources = new Map<string, string>();
    try {
      for (const { file, find, replace } of editsOf(mutation)) {
        const path = join(this.#root, file);
        const source = readFileSync(path, "utf8");
        if (!sources.has(path)) sources.set(path, source);
        const parts = source.split(find);
        if (parts.length !== 2) {
          throw new Error(
            `Cannot plant "${mutation.name}": its text occurs ${parts.length - 1} times in ${file}`,
          );
        }
        writeFileSync(path, parts.join(replace));
      }
      return await run(this.#root);
    } finally {
      for (const [path, source] of sources) writeFileSync(path, source);
    }
  }

  remove(): void {
    rmSync(this.#root, { recursive: true, force: true });
  }
}

/** The first violation, and the seed of its world. */
type Finding = Pick<Violation, "checker" | "text"> & { readonly seed: number };

/** These failures are not catches: a schedule could not be completed, or a process exited or hung. */
const NO_CHECKERS = new Set(["schedule", "process"]);
/** Nor is an error of the planted code itself, which no type checker has seen. */
const STALE_NAME = /is not defined|is not a function/;

/** A line of violations for each world. */
async function outputOf(main: string, flags: readonly string[]): Promise<string> {
  const args = [...runtimeFlagsOfChild(), main, "--json", ...flags];
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: SEED_LIMIT_MS });
  return stdout;
}

async function play(
  main: string,
  only: string,
  from: number,
  seeds: number,
  hangs = false,
): Promise<Finding | null> {
  try {
    const flags = ["--only", only, "--first", String(from), "--seeds", String(seeds)];
    const lines = (await outputOf(main, flags)).trimEnd().split("\n");
    const [first] = JSON.parse(lines.at(-1) as string) as Violation[];
    return first === undefined ? null : { seed: from + lines.length - 1, ...first };
  } catch (error) {
    // On a fast machine, an endless loop fills the heap before its time is up.
    const isEndless =
      (error as { readonly killed?: boolean }).killed === true ||
      String(error).includes("heap out of memory");
    const isHung = hangs && isEndless;
    return {
      checker: isHung ? "the schedule never ends" : "process",
      text: String(error),
      seed: from,
    };
  }
}

async function search(
  root: string,
  mutation: Mutation,
  from: number,
  to: number,
): Promise<Finding | null> {
  const { schedule, founding, checkpoint, profile = "full", partitionKeys, hangs } = mutation;
  const count = to - from + 1;
  if (schedule !== undefined) {
    const seeds = mutation.seed === undefined ? 1 : Math.min(count, SCHEDULE_SEEDS_MAX);
    return play(join(root, SCHEDULES_MAIN), schedule, from, seeds, hangs);
  }
  if (founding !== undefined)
    return play(join(root, FOUNDING_MAIN), founding, from, founding === "random" ? count : 1);
  if (checkpoint !== undefined) {
    const seeds = Math.min(count, CHECKPOINT_SEEDS_MAX);
    return play(join(root, CHECKPOINTS_MAIN), checkpoint, from, seeds);
  }
  const child = startChild(join(root, SEEDS_MAIN));
  const variant = { profile, partitionKeys: partitionKeys === true };
  let seed = from;
  try {
    for (; seed <= to; seed++) {
      const [first] = (await child.run({ ...variant, seed })).violations;
      if (first !== undefined) return { ...first, seed };
    }
    return null;
  } catch (error) {
    return { checker: hangs ? "the seed never ends" : "process", text: String(error), seed };
  } finally {
    child.end();
  }
}

/** Caches each world's result without a planted bug, because many bugs are caught in the same world. */
const controls = new Map<string, Promise<Finding | null>>();

/** Few enough to end within the time limit of one, also on a busy machine. */
const CONTROLS_PER_PROCESS = 10;

/**
 * Plays the bugs' schedules without a bug, several to a process, because a start costs more than a schedule. If one of a
 * group fails, nothing is cached, and `judge` plays each alone.
 */
async function playControls(mutations: readonly Mutation[]): Promise<void> {
  const names = [...new Set(mutations.flatMap(({ schedule }) => schedule ?? []))];
  for (let at = 0; at < names.length; at += CONTROLS_PER_PROCESS) {
    const group = names.slice(at, at + CONTROLS_PER_PROCESS);
    const output = await outputOf(join(ROOT, SCHEDULES_MAIN), ["--only", group.join()]).catch(
      String,
    );
    if (output !== "[]\n".repeat(group.length)) continue;
    for (const name of group) controls.set(`${name} 1`, Promise.resolve(null));
  }
}

/** A catch counts only if the same world passes without the bug. */
async function judge(tree: TreeCopy, mutation: Mutation, seedsMax: number): Promise<MutantVerdict> {
  const missed = (text: string): MutantVerdict => ({ mutation, seeds: null, checker: "", text });
  const found = await tree.with(mutation, async (root) => {
    const { seed } = mutation;
    const recorded = seed === undefined ? null : await search(root, mutation, seed, seed);
    return recorded ?? search(root, mutation, 1, seedsMax);
  });
  if (found === null) return missed("no checker reported a violation");
  const { seed, checker, text } = found;
  if (NO_CHECKERS.has(checker) || STALE_NAME.test(text)) return missed(text);
  const rule = mutation.partitionKeys ? " with partition keys" : "";
  const world = `${mutation.schedule ?? mutation.founding ?? mutation.checkpoint ?? mutation.profile ?? "full"} ${seed}${rule}`;
  const control = controls.get(world) ?? search(ROOT, mutation, seed, seed);
  controls.set(world, control);
  const without = await control;
  if (without !== null) return missed(`${world} fails without the bug, too: ${without.text}`);
  return { mutation, seeds: seed, checker, text };
}

/** Tries each mutation, and calls `onVerdict` as each one finishes. */
export async function runMutants(
  mutations: readonly Mutation[],
  seedsMax: number,
  jobs: number,
  onVerdict: (verdict: MutantVerdict) => void,
): Promise<void> {
  await playControls(mutations);
  let next = 0;
  const task = async (): Promise<void> => {
    const tree = new TreeCopy();
    try {
      for (let at = next++; at < mutations.length; at = next++) {
        onVerdict(await judge(tree, mutations[at] as Mutation, seedsMax));
      }
    } finally {
      tree.remove();
    }
  };
  await Promise.all(Array.from({ length: jobs }, task));
}

const CANARY_SEEDS = 40;

/** Plants one bug that every smoke run must catch, to show that the checkers still work. */
export async function runCanary(): Promise<{ readonly caught: boolean; readonly text: string }> {
  const canary = MUTATIONS.filter((mutation) => mutation.name.startsWith("every put's response"));
  let text = "canary: not planted";
  let caught = false;
  await runMutants(canary, CANARY_SEEDS, 1, (verdict) => {
    caught = verdict.seeds !== null;
    text = caught
      ? `canary caught after ${verdict.seeds} seeds by ${verdict.checker}`
      : `canary NOT caught in ${CANARY_SEEDS} seeds: ${verdict.mutation.name}: ${verdict.text}`;
  });
  return { caught, text };
}
