/**
 * Runs under failing-reads.c. Fails each read of an intact database in turn, in the scenario of its second argument,
 * and prints the distinct outcomes as JSON.
 */
import { readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { DataDirectoryError } from "../../../../src/storage/directory/data-directory-error.ts";
import { checkDatabase } from "../../../../src/storage/directory/database-check.ts";
import { verdictOf, verifyDirectory } from "../../../../src/storage/directory/verify-directory.ts";
import { builtOnce, openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { systemDriver } from "../../../support/sqlite-drivers.ts";
import { storeOver } from "../../../support/store-bench.ts";

const [, , folder = "", scenario = ""] = process.argv;
const path = join(folder, "data");
const plan = process.env["GYRE_READ_PLAN"] ?? "";
const driver = await systemDriver();
const hasher = await createTestHasher();
const parts = { path, driver, hasher, files: createSystemFiles(driver) };
const LONG = "v".repeat(9_000);

const fill = builtOnce(() => {
  const directory = openTestDirectory(driver, path);
  const { write, store } = storeOver(hasher, directory.disk);
  for (let i = 0; i < 30; i++) write(`key-${i}`, "v".repeat(200));
  write("long", LONG);
  store.close();
  directory.close();
});

/** A start that meets the failures, and then another on a disk that has recovered. */
function startTwice(marker?: string): string {
  if (marker !== undefined) writeFileSync(join(path, marker), "database disk image is malformed");
  try {
    openTestDirectory(driver, path, "process").close();
  } catch (error) {
    if (!(error instanceof DataDirectoryError)) throw error;
  }
  endPlan();
  const directory = openTestDirectory(driver, path, "process");
  const rows = directory.disk.usage().rows;
  directory.close();
  const left = readdirSync(path).filter((name) => /damaged|condemned|suspect/.test(name));
  return `${rows} rows, and left [${left}]`;
}

/** What a node reads once the disk has recovered. */
function readTwice(): string {
  const steps = parts.files.read(plan) ?? "";
  writeFileSync(plan, "");
  const directory = openTestDirectory(driver, path, "process");
  const { values } = storeOver(hasher, directory.disk);
  writeFileSync(plan, steps);
  values("long");
  endPlan();
  const found = values("long");
  directory.abandon();
  return found[0] === LONG ? "the value" : String(found);
}

const SCENARIOS: Readonly<Record<string, () => string | Promise<string>>> = {
  check: () => checkDatabase(parts).state,
  start: () => startTwice(),
  condemned: () => startTwice("gyre.db.condemned"),
  suspect: () => startTwice("gyre.db.suspect"),
  get: readTwice,
  verify: async () => {
    const onProgress = (): Promise<void> => Promise.resolve();
    return verdictOf((await verifyDirectory({ ...parts, onProgress })).findings);
  },
};

let stepsLeft: number | undefined;
function endPlan(): void {
  stepsLeft ??= statSync(plan).size;
  writeFileSync(plan, "");
}

const outcomes = new Set<string>();
// One failure, and an outage that outlasts any retry.
for (const failures of [1, 1_000]) {
  for (let before = 0, hasFailed = true; hasFailed; before++) {
    fill(path);
    stepsLeft = undefined;
    writeFileSync(plan, "x".repeat(failures) + ".".repeat(before));
    const outcome = await SCENARIOS[scenario]?.();
    endPlan();
    hasFailed = (stepsLeft ?? failures) < failures;
    if (hasFailed) outcomes.add(`${failures === 1 ? "once" : "outage"}: ${outcome}`);
  }
}
process.stdout.write(`${JSON.stringify([...outcomes].sort())}\n`);
