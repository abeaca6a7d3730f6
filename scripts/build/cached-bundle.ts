/** Bundles a checkout for `npm start`, the benchmarks and the end-to-end tests, once for each state of its sources. */
import { createHash } from "node:crypto";
import {
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { writeEntryPoints } from "./bundle.mjs";
import { generate } from "./generate.mjs";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
/** scripts/check/test.mjs empties this folder before each run. */
const BUNDLES = join(ROOT, ".cache", "bundles");
/** Besides the sources, these decide what a bundle contains. */
const TOOLS = [
  "package-lock.json",
  "scripts/build/bundle.mjs",
  "scripts/build/bundle-positions.mjs",
];
const SOURCES = ["package.json", "{src,runtimes}/**/*.ts"];
const RUNTIMES = ["node", "bun", "deno"] as const;

type Runtime = (typeof RUNTIMES)[number];

const directories = new Map<string, string>();

/**
 * Returns the path of a runtime's bundle of the sources in `root`, as they were at this process's first call. It lies
 * in the layout of an installed package, so that `gyre dev` finds the bundles of the other runtimes. Another checkout,
 * such as that of an old release, is bundled only for the given runtime, which takes a third of the time.
 * @throws Error if the sources cannot be bundled.
 */
export function bundleOf(runtime: Runtime, root = ROOT): string {
  const runtimes = resolve(root) === resolve(ROOT) ? RUNTIMES : [runtime];
  const name = `${root} ${runtimes}`;
  // A checkout without this script has its generated code committed.
  const isGenerated = existsSync(join(root, "scripts/build/generate.mjs"));
  if (isGenerated && !directories.has(name)) generate(root);
  let directory = directories.get(name) ?? directoryFor(root, runtimes);
  while (!existsSync(directory)) {
    build(root, runtimes, directory);
    directory = directoryFor(root, runtimes);
  }
  directories.set(name, directory);
  return join(directory, "dist", "runtimes", `${runtime}.js`);
}

function directoryFor(root: string, runtimes: readonly Runtime[]): string {
  const hash = createHash("sha256").update(`${runtimes}\n`);
  for (const path of TOOLS) hash.update(readFileSync(join(ROOT, path)));
  for (const path of globSync(SOURCES, { cwd: root }).sort())
    hash.update(`${path}\n`).update(readFileSync(join(root, path)));
  return join(BUNDLES, hash.digest("hex").slice(0, 16));
}

/** Leaves nothing if the sources change meanwhile. */
function build(root: string, runtimes: readonly Runtime[], directory: string): void {
  mkdirSync(BUNDLES, { recursive: true });
  const draft = mkdtempSync(`${directory}-`);
  try {
    writeFileSync(join(draft, "package.json"), '{ "type": "module" }\n');
    symlinkSync(join(ROOT, "node_modules"), join(draft, "node_modules"), "junction");
    writeEntryPoints(root, draft, runtimes);
    if (directoryFor(root, runtimes) === directory) renameSync(draft, directory);
  } catch (error) {
    // Another process may have finished the same bundle first.
    if (!existsSync(directory)) throw error;
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
}
