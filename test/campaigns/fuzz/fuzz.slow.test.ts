import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { faultsOfEdits } from "../../simulation/planted/edit-faults.ts";
import { PLANTED_BUGS } from "./planted-bugs.ts";
import { TARGETS } from "./targets.ts";

const NAMES = Object.keys(TARGETS);
/** Deno does not expose the HTTP parser that serves as a reference. */
const RUNTIME = "Deno" in globalThis ? "node" : process.execPath;

test("each parser survives 500 mutations, and accepts some of them", () => {
  const main = fileURLToPath(new URL("./main.ts", import.meta.url));
  const { stdout, stderr } = spawnSync(RUNTIME, [main, "--count", "500"], { encoding: "utf8" });
  expect(stdout + stderr).toContain(`\n${NAMES.length} passed, 0 failed`);
  const percents = [...stdout.matchAll(/([\d.]+) % accepted/g)].map((match) => Number(match[1]));
  expect(percents.filter((percent) => percent > 5)).toHaveLength(NAMES.length);
});

test("each target has a planted bug, and each bug can be planted", async () => {
  expect([...new Set<string>(PLANTED_BUGS.map(({ target }) => target))]).toEqual(NAMES);
  for (const bug of PLANTED_BUGS) expect(await faultsOfEdits([bug])).toEqual([]);
});
