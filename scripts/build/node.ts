/**
 * `npm run build:node [-- FILE]`: builds dist/gyre-node, a Node "single executable application" that embeds Gyre
 * and better-sqlite3. See docs/internals/builds.md#executables.
 */
import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { basename, dirname, join, resolve } from "node:path";
import { NODE_FLAGS } from "../../runtimes/cli/node-flags.ts";
import { writeEmbeddedScript, writeSqliteScript } from "./bundle.mjs";
import { generate } from "./generate.mjs";

const ROOT = resolve(import.meta.dirname, "../..");
const OUTPUT = resolve(process.argv[2] ?? join(ROOT, "dist", "gyre-node"));
/** Two builds may run at once. */
const WORK = join(ROOT, ".cache", "build-node", basename(OUTPUT));

generate();
mkdirSync(WORK, { recursive: true });
mkdirSync(dirname(OUTPUT), { recursive: true });
writeEmbeddedScript(ROOT, join(WORK, "gyre.mjs"));
writeSqliteScript(ROOT, join(WORK, "better_sqlite3.cjs"));
embed();
console.log(`${OUTPUT}: ${Math.round(statSync(OUTPUT).size / 1e6)} MB`);

function embed(): void {
  const config = join(WORK, "sea.json");
  const settings = {
    // Relative, because the executable keeps it.
    main: "gyre.mjs",
    mainFormat: "module",
    output: OUTPUT,
    disableExperimentalSEAWarning: true,
    useCodeCache: false,
    execArgv: NODE_FLAGS,
    assets: { "better_sqlite3.node": addonFile(), "better_sqlite3.cjs": "better_sqlite3.cjs" },
  };
  writeFileSync(config, JSON.stringify(settings));
  rmSync(OUTPUT, { force: true });
  execFileSync(process.execPath, ["--build-sea", config], { cwd: WORK, stdio: "pipe" });
}

/** The path of better-sqlite3's prebuilt addon for this platform. */
function addonFile(): string {
  const folder = dirname(createRequire(import.meta.url).resolve("better-sqlite3/package.json"));
  const { header } = process.report.getReport() as { header: { glibcVersionRuntime?: string } };
  const isMusl = process.platform === "linux" && header.glibcVersionRuntime === undefined;
  return join(
    folder,
    "prebuilds",
    `${process.platform}${isMusl ? "musl" : ""}-${process.arch}.node`,
  );
}
