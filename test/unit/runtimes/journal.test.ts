import { describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import process from "node:process";
import { RUNTIME } from "../../support/sqlite-drivers.ts";

/** The prefix of each line on stderr. `format` tells stat(1) what to put into JOURNAL_STREAM. */
function prefixes(format: string, ending: string): string[] {
  const shell = `JOURNAL_STREAM=$(stat -L -c ${format} /proc/self/fd/2) exec "$@"`;
  const runtime = [process.execPath, ...(RUNTIME === "deno" ? ["run", "-A"] : [])];
  const script = join(import.meta.dirname, "journal-child.ts");
  const { stderr } = spawnSync("sh", ["-c", shell, "sh", ...runtime, script, ending]);
  return String(stderr)
    .trimEnd()
    .split("\n")
    .map((line) => /^<\d>/.exec(line)?.[0] ?? "");
}

describe.skipIf(process.platform !== "linux")("priorities in the journal", () => {
  test.each(["failed start", "crash"])("each line has its own, up to a %s", (ending) => {
    expect(prefixes("%d:%i", ending).join()).toMatch(/^<7>,,<4>,<3>,<4>,<4>,(,<3>){2,}$/);
  });

  test.each(["%d:1%i", "1%d:%i"])("are absent if the variable names another file", (format) => {
    expect(prefixes(format, "failed start")).toEqual(Array(9).fill(""));
  });
});
