// Says why tests were skipped. No runner reports that, so this reads the test's `skipIf`. Must run on Node 18.
import { readFileSync } from "node:fs";

export const NEEDS_HISTORY = "need the git history (git fetch --unshallow)";

/**
 * What a condition means. The first match counts, and a condition without one is printed as it is.
 * @type {[RegExp, string][]}
 */
const REASONS = [
  [/lacksBrowser/, "need Chromium, and run only on Node"],
  [/CHROMIUM/, "need Chromium"],
  [/HAS_COMPILER/, "need a C compiler, and nodes on Node"],
  [/HAS_REDIS/, "need redis-server"],
  [/HAS_PID_NAMESPACES/, "need root and unshare"],
  [/CAN_MOUNT/, "need root, to mount a file system"],
  [/helm/i, "need helm"],
  [/"fish"/, "need fish"],
  [/"zsh"/, "need zsh"],
  [/hasSystemd/, "need systemd-analyze"],
  [/TOOLS/, "need curl, jq and openssl"],
  [/PRLIMIT/, "need prlimit"],
  [/proxy\.program/, "need nginx with its stream module, or Caddy"],
  [/seesRequests/, "need a proxy that reads HTTP"],
  [/OLD_NODE/, "need a Node that is too old for Gyre"],
  [/released/, NEEDS_HISTORY],
  [/hasBurst/, "need the git history, and do not apply to Deno"],
  [/getuid/, "cannot run as root"],
  [/platform|"\/proc\/|"\/dev\//, "need another operating system"],
  [/runtime|bun|deno/i, "apply to another runtime"],
];

/**
 * @param {import("./test-reports.mjs").Skip} skip
 * @param {string[]} leftOut patterns for the names of the tests that the step leaves out
 */
export function reasonFor({ path, line, name }, leftOut = []) {
  if (leftOut.some((pattern) => new RegExp(pattern).test(name)))
    return "are left to npm run test:release";
  const condition = conditionAt(readFileSync(path, "utf8").split("\n"), line);
  if (condition === undefined) return `have no skipIf, so a hook may have failed: ${path}`;
  return REASONS.find(([pattern]) => pattern.test(condition))?.[1] ?? `have skipIf(${condition})`;
}

/**
 * The condition of the `skipIf` on this line or in a block around it. A test that a helper function declares has
 * none there, and gets the first one of its file.
 * @param {string[]} lines
 * @param {number} line from 1
 */
function conditionAt(lines, line) {
  const around = [];
  let depth = Number.POSITIVE_INFINITY;
  for (const text of lines.slice(0, line).reverse()) {
    const indent = text.search(/\S/);
    if (indent < 0 || indent >= depth) continue;
    around.push(text);
    depth = indent;
  }
  return [...around, ...lines]
    .map((text) => /\.skipIf\((.*?)\)(?:\(["`]|\(\w+,|\($|;$)/.exec(text)?.[1])
    .find((condition) => condition !== undefined);
}

/**
 * The lines of the summary, with the commonest reason first.
 * @param {string[]} reasons one for each skipped test
 */
export function describeSkips(reasons) {
  const counted = [...new Set(reasons)]
    .map((reason) => ({ reason, count: reasons.filter((each) => each === reason).length }))
    .sort((a, b) => b.count - a.count);
  return [
    `${reasons.length} skipped`,
    ...counted.map(({ reason, count }) => `${String(count).padStart(6)} skipped: they ${reason}`),
  ];
}
