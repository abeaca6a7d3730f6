/**
 * Checks that the tools enforce the layer boundaries and the style rules. Plants one violation of each rule in a copy
 * of the project, runs each tool once, and fails unless every violation is reported in the file that contains it
 * (docs/internals/architecture.md#tools-enforce-the-layers).
 *
 *   npm run layers
 */
import { type SpawnSyncReturns, spawnSync } from "node:child_process";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, join, relative, resolve } from "node:path";
import { layers, platformApis, skips } from "./layers/boundaries.ts";
import type { Plant } from "./layers/plant.ts";
import { forms, messageFields, nondeterminism, sizes } from "./layers/style.ts";
import { deadCode, tidiness } from "./layers/tidiness.ts";

const ROOT = resolve(import.meta.dirname, "../..");
const NOT_COPIED = new Set(["node_modules", ".git", ".cache", "dist", "data"]);

main();

function main(): void {
  const copy = mkdtempSync(join(tmpdir(), "gyre-layers-"));
  try {
    copyProject(copy);
    const all = [
      layers,
      platformApis,
      skips,
      sizes,
      forms,
      messageFields,
      nondeterminism,
      deadCode,
      tidiness,
    ].flatMap((of) => of());
    for (const plant of all) writeFileSync(join(copy, plant.file), plant.text);
    const reports = {
      tsc: reportOfTsc(copy),
      biome: reportOfBiome(copy, all),
      knip: reportOfKnip(copy),
      tidy: reportOfTidy(copy),
    };
    const results = all.map((plant) =>
      printResult(plant.rule, reported(reports[plant.tool], plant)),
    );
    results.push(printResult("a cycle between layers", catchesLayerCycle(copy)));
    const passed = results.filter(Boolean).length;
    console.log(`${passed} passed, ${results.length - passed} failed`);
    process.exitCode = passed === results.length ? 0 : 1;
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

function copyProject(copy: string): void {
  const options = { recursive: true, filter: (path: string) => basename(path) !== "node_modules" };
  for (const name of readdirSync(ROOT)) {
    if (!NOT_COPIED.has(name)) cpSync(join(ROOT, name), join(copy, name), options);
  }
  mkdirSync(join(copy, "node_modules"));
  for (const name of readdirSync(join(ROOT, "node_modules"))) {
    const from = join(ROOT, "node_modules", name);
    const to = join(copy, "node_modules", name);
    // Biome reads no types behind a link that leaves the project, and one violation depends on these.
    if (name === "fast-check") cpSync(from, to, { recursive: true });
    else symlinkSync(from, to);
  }
}

function printResult(rule: string, isCaught: boolean): boolean {
  console.log(`${isCaught ? "caught" : "MISSED"}  ${rule}`);
  return isCaught;
}

/** Each line starts with the path of the file that it is about. */
type Report = readonly string[];

function reported(report: Report, plant: Plant): boolean {
  return report.some((line) => line.startsWith(`${plant.file}: `) && plant.expected.test(line));
}

function run(copy: string, command: string, args: readonly string[]): SpawnSyncReturns<string> {
  const done = spawnSync(join(ROOT, "node_modules", ".bin", command), args, {
    cwd: copy,
    encoding: "utf8",
    maxBuffer: 1 << 28,
  });
  if (done.error !== undefined) throw new Error(`Cannot run ${command}`, { cause: done.error });
  return done;
}

function reportOfTsc(copy: string): Report {
  return run(copy, "tsc", ["-b", "--pretty", "false"])
    .stdout.split("\n")
    .map((line) => line.replace(/^([^(]+)\(\d+,\d+\): /, "$1: "));
}

function reportOfBiome(copy: string, plants: readonly Plant[]): Report {
  const flags = ["--reporter=github", "--max-diagnostics=none"];
  const { stdout } = run(copy, "biome", ["check", ...flags, ...plants.map(({ file }) => file)]);
  return [...stdout.matchAll(/^::error title=([^,]+),file=([^,]+),/gm)].map(
    ([, rule, file]) => `${relative(copy, file ?? "")}: ${rule}`,
  );
}

function reportOfKnip(copy: string): Report {
  const { stdout } = run(copy, "knip", ["--reporter", "json"]);
  const { issues }: { issues: ({ file: string } & Record<string, { name: string }[]>)[] } =
    JSON.parse(stdout);
  return issues.flatMap(({ file, ...kinds }) =>
    Object.entries(kinds).flatMap(([kind, found]) =>
      found.map(({ name }) => `${file}: ${kind}: ${name}`),
    ),
  );
}

/** `bun test` prints the diff of a failure before the name of the test. */
function reportOfTidy(copy: string): Report {
  const { stderr } = run(copy, "bun", ["test", "./test/unit/project/tidy.test.ts"]);
  const report: string[] = [];
  let files: string[] = [];
  for (const line of stderr.split("\n")) {
    const file = line.match(/^\+ +"([\w./-]+\.\w+)/)?.[1];
    if (file !== undefined) files.push(file);
    const verdict = line.match(/^\((pass|fail)\) (.*?)(?: \[.*)?$/);
    if (verdict === null) continue;
    if (verdict[1] === "fail") report.push(...files.map((each) => `${each}: ${verdict[2]}`));
    files = [];
  }
  return report;
}

function catchesLayerCycle(copy: string): boolean {
  const file = join(copy, "src/core/tsconfig.json");
  const layer = JSON.parse(readFileSync(file, "utf8"));
  layer.references = [{ path: "../env" }];
  writeFileSync(file, JSON.stringify(layer));
  return /TS6202/.test(run(copy, "tsc", ["-b", "--pretty", "false"]).stdout);
}
