/**
 * `npm run build:node [-- FILE]`: builds dist/gyre-node, a Node "single executable application" that embeds Gyre
 * and better-sqlite3. See docs/decisions/0007-single-executables.md.
 */
import { spawnSync } from "node:child_process";
import { chmodSync, copyFileSync, mkdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { basename, dirname, join, resolve } from "node:path";
import { NODE_FLAGS } from "../runtimes/cli/node-flags.ts";
import { writeEmbeddedScript, writeSqliteScript } from "./bundle.mjs";

/** The sentinel that postject sets in the Node binary after an injection. The value is from Node's documentation. */
const FUSE = "NODE_SEA_FUSE_fce680ab2cc467b6e072b8b5df1996b2";

const ROOT = resolve(import.meta.dirname, "..");
const OUTPUT = resolve(process.argv[2] ?? join(ROOT, "dist", "gyre-node"));
/** Two builds may run at once. */
const WORK = join(ROOT, ".cache", "build-node", basename(OUTPUT));

mkdirSync(WORK, { recursive: true });
mkdirSync(dirname(OUTPUT), { recursive: true });
writeEmbeddedScript(ROOT, join(WORK, "gyre.cjs"));
writeSqliteScript(ROOT, join(WORK, "better_sqlite3.cjs"));
embed();
console.log(`${OUTPUT}: ${Math.round(statSync(OUTPUT).size / 1e6)} MB`);

function embed(): void {
  const blob = join(WORK, "gyre.blob");
  const config = join(WORK, "sea.json");
  const settings = {
    // Relative, because the executable keeps it, and shows it in stack traces.
    main: "gyre.cjs",
    output: blob,
    disableExperimentalSEAWarning: true,
    useCodeCache: false,
    execArgv: NODE_FLAGS,
    assets: { "better_sqlite3.node": addonFile(), "better_sqlite3.cjs": "better_sqlite3.cjs" },
  };
  writeFileSync(config, JSON.stringify(settings));
  run("node", ["--experimental-sea-config", config]);
  rmSync(OUTPUT, { force: true });
  copyFileSync(process.execPath, OUTPUT);
  chmodSync(OUTPUT, 0o755);
  run("postject", [OUTPUT, "NODE_SEA_BLOB", blob, "--sentinel-fuse", FUSE]);
}

/** Shows output only on failure, because postject warns about section names in every Node binary. */
function run(program: string, args: readonly string[]): void {
  const done = spawnSync(join(ROOT, "node_modules", ".bin", program), args, {
    cwd: WORK,
    encoding: "utf8",
  });
  if (done.status === 0) return;
  throw new Error(`Cannot run ${program} ${args.join(" ")}: ${done.stdout}${done.stderr}`, {
    cause: done.error,
  });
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
