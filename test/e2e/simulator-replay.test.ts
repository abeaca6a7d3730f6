import { describe, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { createSystemHasher } from "../../runtimes/system/system-hasher.ts";
import type { Profile } from "../simulation/profile.ts";
import { runSeed } from "../simulation/run-seed.ts";

const CHILD = fileURLToPath(new URL("support/replay-child.ts", import.meta.url));
const BIN = fileURLToPath(new URL("../../node_modules/.bin/", import.meta.url));
const RUNTIMES = [["node"], ["bun"], ["deno", "run", "-A"]];
const FULL_SEED = 3;
/** The `smoke` profile generates different scenarios. */
const SMOKE_SEED = 8;
/** It has an atomic key and a counter. */
const ATOMIC_SEED = 7;
const WATCH_SEED = 2;
/** It has orderly restarts. */
const APPLICATIONS_SEED = 10;

/** All runs share a process, so that each runtime loads the sources once. */
function hashesUnder(runtime: readonly string[], runs: readonly string[]): string[] {
  const [program = "", ...flags] = runtime;
  const output = execFileSync(BIN + program, [...flags, CHILD, ...runs], { encoding: "utf8" });
  return output.trim().split("\n");
}

describe("the simulator replays", () => {
  test("a seed twice in one process, with another between", async () => {
    const hasher = await createSystemHasher();
    const first = await runSeed(FULL_SEED, hasher);
    const other = await runSeed(FULL_SEED + 1, hasher);
    const second = await runSeed(FULL_SEED, hasher);
    expect(second.hash).toBe(first.hash);
    expect(second.events).toBe(first.events);
    expect(other.hash).not.toBe(first.hash);
  });

  test("a seed identically on Node, Bun and Deno", () => {
    const runs: readonly (readonly [number, Profile])[] = [
      [FULL_SEED, "full"],
      [SMOKE_SEED, "smoke"],
      [ATOMIC_SEED, "atomic"],
      [WATCH_SEED, "watch"],
      [APPLICATIONS_SEED, "applications"],
    ];
    const names = runs.map(([seed, profile]) => `${profile}:${seed}`);
    const [onNode, ...others] = RUNTIMES.map((runtime) => hashesUnder(runtime, names));
    expect(onNode).toEqual(names.map((name) => expect.stringMatching(`^${name} [0-9a-f]{16}$`)));
    expect(others).toEqual([onNode, onNode] as string[][]);
  });
});
