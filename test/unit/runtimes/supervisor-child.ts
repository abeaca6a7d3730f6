/**
 * `supervise ROOT PORT`: takes a supervisor's lock and address, and starts this file as its member, which prints its pid
 * and hangs. Its watchdog gives it no time to stop.
 */
import { spawn } from "node:child_process";
import { writeSync } from "node:fs";
import process from "node:process";
import { notePid } from "../../../runtimes/machine/orphans.ts";
import { reservePorts } from "../../../runtimes/machine/reserve-ports.ts";
import { lockRunDirectory } from "../../../runtimes/machine/run-directory.ts";
import { watchSupervisor } from "../../../runtimes/startup/supervisor-link.ts";

const [role, root = "", port] = process.argv.slice(2);
const ignore = (): void => undefined;
const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };

if (role === "supervise") {
  const run = await lockRunDirectory(root);
  const address = { host: "127.0.0.1", port: Number(port) };
  await reservePorts([{ flag: "listen", member: null, address }], []);
  const script = [...("Deno" in globalThis ? ["run", "-A"] : []), import.meta.filename];
  const member = spawn(
    process.execPath,
    [...script, "serve", `--data=${root}`, "--cores=1", "--member-index=0"],
    {
      stdio: ["ignore", "inherit", "inherit"],
    },
  );
  notePid(run.path, member.pid ?? 0, logger);
} else {
  await watchSupervisor(logger, 0);
  writeSync(1, `${process.pid}\n`);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 120_000);
}
