/** SQLite reports a read that fails with EIO as corruption. A node that believed it would give up an intact database. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import process from "node:process";
import { buildShim } from "../../../support/harness/power-files.ts";
import { RUNTIME, temporaryDirectory } from "../../../support/sqlite-drivers.ts";

const HAS_COMPILER = process.platform === "linux" && spawnSync("cc", ["--version"]).status === 0;
const KEPT = ["once: 31 rows, and left []", "outage: 31 rows, and left []"];

describe.skipIf(!HAS_COMPILER)("whichever read of an intact database fails", () => {
  let temporary: ReturnType<typeof temporaryDirectory>;
  let library: string;
  beforeAll(() => {
    temporary = temporaryDirectory();
    library = buildShim(temporary.path, "failing-reads");
  });
  afterAll(() => temporary.remove());

  function outcomesOf(scenario: string): unknown {
    const script = join(import.meta.dirname, "failed-reads-child.ts");
    const args = [...(RUNTIME === "deno" ? ["run", "-A"] : []), script, temporary.path, scenario];
    const env = {
      ...process.env,
      LD_PRELOAD: library,
      GYRE_READ_PLAN: join(temporary.path, "plan"),
    };
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { env, encoding: "utf8" });
    if (status !== 0) throw new Error(stderr);
    return JSON.parse(stdout);
  }

  test.each(["check", "verify"])("%s says sound, or that it cannot tell", (scenario) => {
    expect(outcomesOf(scenario)).toEqual(["once: sound", "outage: unknown"]);
  });

  test.each(["start", "condemned", "suspect"])("a start keeps it: %s", (scenario) => {
    expect(outcomesOf(scenario)).toEqual(KEPT);
  });

  test("the row is served again when the disk has recovered", () => {
    expect(outcomesOf("get")).toEqual(["once: the value", "outage: the value"]);
  });
});
