/** Writes to stderr in each way that the program does, and ends with a failed start or a crash. */
import process from "node:process";
import { createPlatform } from "../../../runtimes/cli/platform.ts";
import { describeProgram } from "../../../runtimes/cli/platform-spawn.ts";
import { runProgram } from "../../../runtimes/cli/run-program.ts";
import { openStderrLog } from "../../../runtimes/system/stderr-logger.ts";
import type { Platform } from "../../../src/program/platform/platform.ts";

const { logger } = openStderrLog("debug", "json");
for (const level of ["debug", "info", "warn", "error"] as const)
  logger[level]("event", { text: "a\nb" });
const program = describeProgram("node", import.meta.url);
const { stderr } = createPlatform(program, {} as Platform);
await stderr.write("warning: one\ntwo\n");
await stderr.write("progress\n");
void runProgram(program, ["serve", "--no-such-flag"], () => Promise.reject(new Error("unused")));
if (process.argv[2] === "crash") process.emit("uncaughtException", new Error("one\ntwo"));
