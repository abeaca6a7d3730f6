import { afterEach, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { commandsIn, fileOf, resultsIn, runSeries } from "../../../bench/all/series.ts";

const folders: string[] = [];
afterEach(() => {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true });
});

const block = (...lines: string[]): string => ["```sh", ...lines, "```", ""].join("\n");

test("the commands of a page are the lines of its shell blocks, each once", () => {
  const [watch, resize] = ["npm run bench -- watch --only a,b", "npm run campaign -- resize"];
  const page = `${block(`${watch}  # slow`, resize)}npm run bench -- all\n${block(watch)}`;
  expect(commandsIn(page)).toEqual([watch, resize]);
});

test("a line that needs a shell is refused instead of skipped", () => {
  expect(() => commandsIn(block("npm run bench -- disk | tee out"))).toThrow("disk | tee out");
});

test("each command of the manual's page can run, and has files of its own", () => {
  const path = join(import.meta.dirname, "../../../docs/development/benchmarks.md");
  const commands = commandsIn(readFileSync(path, "utf8"));
  expect(commands).not.toContain("npm run bench -- all");
  expect(commands.length).toBeGreaterThan(10);
  expect(new Set(commands.map(fileOf)).size).toBe(commands.length);
});

test("a second run repeats only what failed or did not finish", async () => {
  const folder = mkdtempSync(join(tmpdir(), "gyre-series-"));
  folders.push(folder);
  const commands = ["passes", "fails", "is stopped", "is not reached"];
  const first = runSeries(commands, folder, async (command) => {
    if (command === "is stopped") throw new Error("stopped");
    return { seconds: 1, hasPassed: command === "passes", setting: "" };
  });
  await expect(first).rejects.toThrow("stopped");
  await runSeries(commands, folder, async () => ({ seconds: 2, hasPassed: true, setting: "" }));
  const results = resultsIn(folder);
  expect(commands.map((command) => results[command]?.seconds)).toEqual([1, 2, 2, 2]);
});
