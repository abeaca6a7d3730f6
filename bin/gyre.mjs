#!/usr/bin/env node
// Starts Gyre on the current runtime: Node, `bunx --bun gyre` or `deno run -A npm:gyre`. This is plain JavaScript with
// only node: imports, so that it can report the problem on versions of Node that are too old for the rest.
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";

const RUNTIME = ["bun", "deno"].find((name) => process.versions[name] !== undefined) ?? "node";
const SOURCE = new URL(`../runtimes/${RUNTIME}.ts`, import.meta.url);
/** A checkout runs its sources. The installed package has a bundle for each runtime (scripts/bundle.mjs). */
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
  process.argv[1] = fileURLToPath(ENTRY);
  await import(ENTRY.href);
} else {
  // Node 22.13 to 22.17 need a flag to strip types.
  const flags = ["--experimental-strip-types", "--disable-warning=ExperimentalWarning"];
  const args = [...flags, fileURLToPath(ENTRY), ...process.argv.slice(2)];
  const child = spawn(process.execPath, args, { stdio: "inherit" });
  for (const signal of /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP"]))
    process.on(signal, () => child.kill(signal));
  child.on("exit", (code) => process.exit(code ?? 1));
}
