// Finds the test files, and tells their kinds apart by name and folder alone.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** These test logic on a simulated clock, disk and network, so a second runtime would mostly repeat them. */
const LOGIC_FOLDERS = ["client/bursts", "cluster", "core", "properties", "replication", "service"];
/** These test the adapters to a runtime's sockets, files, threads and SQLite. */
const ADAPTER_FOLDERS = ["contract", "runtimes"];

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
 * - `disk`: a test in a folder of logic that uses real files.
 * - `edge`: an end-to-end test that needs workerd or edge-runtime.
 * - `alone`: an end-to-end test that must not share the machine with other clusters. It has real timeouts, or keeps
 *   all cores busy: side by side, such tests starve each other until they time out.
 *
 * @param {string} path
 * @param {"slow" | "disk" | "edge" | "alone"} tag
 */
export const hasTag = (path, tag) => path.includes(`.${tag}.`);

/** @param {string} path */
export const isEndToEnd = (path) => path.startsWith("test/e2e/");

/** @param {string} path */
export const isUnit = (path) => !isEndToEnd(path);

/** @param {string} path */
export const isLogic = (path) => isIn(path, LOGIC_FOLDERS) && !hasTag(path, "disk");

/** @param {string} path */
export const isAdapter = (path) => isIn(path, ADAPTER_FOLDERS);
