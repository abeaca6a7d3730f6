// Must run on Node 18, like ensure.mjs.
import { spawn } from "node:child_process";
import { isatty } from "node:tty";

const FORWARDED = /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP"]);

/**
 * Lets a program take the place of this process: it gets the signals, and its end is the end of this process.
 * @param {string} program An absolute path.
 * @param {string[]} args
 * @param {NodeJS.ProcessEnv} env
 */
export function handOver(program, args, env) {
  // Leaves no process in between, so even SIGKILL reaches the program. It never returns.
  if (process.platform !== "win32") process.execve?.(program, [program, ...args], env);

  // Node has no execve before 22.15, as in a fresh clone, where the machine's own Node runs this.
  const child = spawn(program, args, { stdio: "inherit", env });
  for (const signal of FORWARDED) {
    // A terminal sends Ctrl-C to the program too, and a second SIGINT would interrupt its cleanup.
    const isDelivered = signal === "SIGINT" && isatty(0);
    process.on(signal, () => isDelivered || child.kill(signal));
  }
  child.on("error", (error) => {
    process.stderr.write(`Cannot start ${program}: ${error.message}\n`);
    process.exit(1);
  });
  child.on("exit", (code, signal) => {
    process.exitCode = code ?? 1;
    if (signal === null) return;
    process.removeAllListeners(signal);
    process.kill(process.pid, signal);
  });
}
