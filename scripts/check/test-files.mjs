// Finds the test files, and tells their kinds apart by name and folder alone.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** These test logic on a simulated clock, disk and network, so a second runtime would mostly repeat them. */
const LOGIC_FOLDERS = ["client/bursts", "cluster", "core", "properties", "replication", "service"];
/** These test the adapters to a runtime's sockets, files, threads and SQLite. */
const ADAPTER_FOLDERS = ["contract", "runtimes"];
/** These test the data directory, on the runtime's own SQLite. */
const DISK_FOLDERS = ["released", "storage"];
/** These test the repository's own files and scripts. */
const PROJECT_FOLDERS = ["deploy", "project"];

/**
 * @param {string} folder relative to the repository
 * @returns {string[]}
 */
function testFilesIn(folder) {
  return readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory()) return entry.name === "node_modules" ? [] : testFilesIn(path);
    return path.endsWith(".test.ts") ? [path] : [];
  });
}

/** Relative to the repository, with forward slashes. */
export const TEST_FILES = testFilesIn("test").sort();

/**
 * @param {string} path
 * @param {string[]} folders of `test/unit/`
 */
export const isIn = (path, folders) =>
  folders.some((name) => path.startsWith(`test/unit/${name}/`));

/**
 * A tag is a word between dots in a file's name, as in `lock.slow.test.ts`.
 *
 * - `slow`: a unit test that `npm test` leaves to the rest of the gate.
 * - `platform`: a slow test, or one in a folder of logic, that uses real files or sockets, or code for one runtime.
 * - `edge`: an end-to-end test that needs workerd or edge-runtime.
 * - `alone`: an end-to-end test that must not share the machine with other clusters. It has real timeouts, or keeps
 *   all cores busy: side by side, such tests starve each other until they time out.
 *
 * @param {string} path
 * @param {"slow" | "platform" | "edge" | "alone"} tag
 */
export const hasTag = (path, tag) => path.includes(`.${tag}.`);

/** @param {string} path */
export const isEndToEnd = (path) => path.startsWith("test/e2e/");

/** @param {string} path */
export const isUnit = (path) => !isEndToEnd(path);

/** @param {string} path */
export const isLogic = (path) => isIn(path, LOGIC_FOLDERS) && !hasTag(path, "platform");

/** @param {string} path */
export const isAdapter = (path) => isIn(path, ADAPTER_FOLDERS);

/**
 * Tests the repository, or a tool of the other tests, and not the product.
 * @param {string} path
 */
export const isTooling = (path) => isIn(path, PROJECT_FOLDERS) || !path.startsWith("test/unit/");

/**
 * Whether the gate runs a unit test on Node too. Most slow tests are long runs in virtual time, and the quick tests of
 * the same code already meet Node's own `Request`, `Response` and streams.
 * @param {string} path
 */
export function isAlsoOnNode(path) {
  if (hasTag(path, "platform") || isAdapter(path) || isIn(path, DISK_FOLDERS)) return true;
  return !isLogic(path) && !isTooling(path) && !hasTag(path, "slow");
}
