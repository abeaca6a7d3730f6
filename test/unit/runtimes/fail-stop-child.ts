/**
 * Commits to the database at its first argument, prints "before", and ends in the way that the second one names. It
 * would print "after" if a fail-stop returned or ran exit handlers.
 */
import { mkdirSync } from "node:fs";
import process from "node:process";
import { runProgram } from "../../../runtimes/cli/run-program.ts";
import { restartInPlace } from "../../../runtimes/system/exit.ts";
import { createSystemEnv } from "../../../runtimes/system/system-env.ts";
import { createSystemLogger } from "../../../runtimes/system/system-logger.ts";
import { RESTART_DUE } from "../../../src/env/env.ts";
import { configureConnection } from "../../../src/storage/tables/schema.ts";
import { RUNTIME, systemDriver } from "../../support/sqlite-drivers.ts";

const [, , path = "", way] = process.argv;
const database = (await systemDriver()).open(path);
configureConnection(database, "process");
database.exec("CREATE TABLE IF NOT EXISTS only_in_the_log (a)");

const logger = createSystemLogger("silent", () => undefined);
const brokenLogger = {
  ...logger,
  error: (): never => {
    throw new Error("EIO");
  },
};
const env = await createSystemEnv(way === "broken-log" ? brokenLogger : logger, () =>
  restartInPlace([process.execPath, ...process.argv.slice(1)]),
);

/** Runs `gyre serve` up to the point where it loads the node. */
async function serve(then: () => Promise<never>): Promise<void> {
  const { describeProgram } = await import("../../../runtimes/cli/platform-spawn.ts");
  const args = ["serve", "--data", `${path}.unused`];
  await runProgram(describeProgram(RUNTIME, import.meta.url), args, then);
}

/** As an embedded node that fails, in a program that then runs out of work. A directory makes the rename fail. */
function abandonWithoutRename(): void {
  mkdirSync(`${path}.closing`);
  database.abandon();
  process.on("exit", () => {
    process.exitCode = 3;
  });
}

process.stdout.write("before\n", () => {
  if (way === "rename-fails") return abandonWithoutRename();
  if (way === "failed-command")
    return void serve(() => Promise.reject(new Error("a test asked for it")));
  if (way === "uncaught") {
    return void serve(() => {
      void Promise.reject(new Error("a test asked for it"));
      return new Promise(() => undefined);
    });
  }
  // What the kernel does for process 1.
  if (way === "signals-dropped") process.kill = () => true;
  process.on("exit", () => process.stdout.write("after\n"));
  try {
    env.failStop("a test asked for it", way === "restart" ? RESTART_DUE : new Error("cause"));
  } finally {
    process.stdout.write("after\n");
  }
});
