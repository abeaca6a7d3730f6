#!/usr/bin/env node
// Starts Gyre on the runtime that runs this: Node, or `bunx --bun gyre` and `deno run -A npm:gyre`. Plain JavaScript without
// imports beyond node:, because it must also run, and say what is wrong, on versions of Node that are too old for all else.
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";

const RUNTIME = ["bun", "deno"].find((name) => process.versions[name] !== undefined) ?? "node";
const SOURCE = new URL(`../runtimes/${RUNTIME}.ts`, import.meta.url);
/** A checkout runs its sources; the installed package has compiled ones only, because Node strips no types there. */
const isCheckout = existsSync(SOURCE);
const ENTRY = isCheckout ? SOURCE : new URL(`../dist/runtimes/${RUNTIME}.js`, import.meta.url);
const [major = 0, minor = 0] = process.versions.node.split(".").map(Number);

if (major < 22 || (major === 22 && minor < 13)) {
  process.stderr.write(
    `gyre: Cannot run on Node ${process.versions.node}, want Node 22.13 or newer (or Bun, or Deno). ` +
      "In a clone of the repository, `npm start` brings its own Node.\n",
  );
  process.exitCode = 2;
} else if (!isCheckout || RUNTIME !== "node" || process.features.typescript) {
  if (RUNTIME === "node" && process.argv[2] === "serve") limitYoungGeneration();
  process.argv[1] = fileURLToPath(ENTRY);
  await import(ENTRY.href);
} else {
  // Node 22.13 to 22.17 do not strip types by themselves.
  const flags = ["--experimental-strip-types", "--disable-warning=ExperimentalWarning"];
  const child = spawn(
    process.execPath,
    [...flags, fileURLToPath(ENTRY), ...process.argv.slice(2)],
    {
      stdio: "inherit",
    },
  );
  for (const signal of /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP"]))
    process.on(signal, () => child.kill(signal));
  child.on("exit", (code) => process.exit(code ?? 1));
}

/**
 * Node lets its young generation take 100 MiB more than a node gains by, and is told otherwise only as it starts. So it starts once more,
 * as the same process. Not where somebody has chosen a size, or a supervisor has a channel to this process, which would be closed.
 */
function limitYoungGeneration() {
  const isChosen = /semi.space.size/.test(`${process.execArgv} ${process.env["NODE_OPTIONS"]}`);
  const isHeld = process.send !== undefined || process.permission !== undefined;
  if (isChosen || isHeld || process.platform === "win32") return;
  const flags = ["--min-semi-space-size=16", "--max-semi-space-size=16", ...process.execArgv];
  process.execve?.(
    process.execPath,
    [process.execPath, ...flags, ...process.argv.slice(1)],
    process.env,
  );
}
