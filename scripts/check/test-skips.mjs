// Says why tests were skipped. No runner reports that, so this reads the test's `skipIf`.
import { readFileSync } from "node:fs";

export const NEEDS_HISTORY = "need the git history (git fetch --unshallow)";

/** The reasons that installing a program does not remove. */
const BY_DESIGN = {
  runtime: "apply to another runtime",
  system: "need another operating system",
  root: "cannot run as root",
  proxy: "need a proxy that reads HTTP",
  oldNode: "need a Node that is too old for Gyre",
};

/**
 * What a condition means. The first match counts, and a condition without one is printed as it is.
 * @type {[RegExp, string][]}
 */
const REASONS = [
  [/lacksBrowser|CHROMIUM/, "need Chromium"],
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
  [/HAS_SS/, "need ss"],
  [/proxy\.program/, "need nginx with its stream module, or Caddy"],
  [/seesRequests/, BY_DESIGN.proxy],
  [/OLD_NODE/, BY_DESIGN.oldNode],
  [/released/, NEEDS_HISTORY],
  [/hasBurst/, "need the git history, and do not apply to Deno"],
  [/getuid/, BY_DESIGN.root],
  [/platform|"\/proc\/|"\/dev\//, BY_DESIGN.system],
  [/runtime|bun|deno/i, BY_DESIGN.runtime],
];

/**
 * @param {import("./test-reports.mjs").Skip} skip
 * @param {boolean} isOnNode only Node drives a browser
 */
export function reasonFor({ path, line }, isOnNode = true) {
  const condition = conditionAt(readFileSync(path, "utf8").split("\n"), line);
  if (condition === undefined) return `have no skipIf, so a hook may have failed: ${path}`;
  if (!isOnNode && condition.includes("lacksBrowser")) return BY_DESIGN.runtime;
  return REASONS.find(([pattern]) => pattern.test(condition))?.[1] ?? `have skipIf(${condition})`;
}

/** @param {string} reason */
export function isByDesign(reason) {
  return Object.values(BY_DESIGN).includes(reason);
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
 * A line for each reason, the commonest first.
 * @param {string[]} reasons one for each skipped test
 */
export function describeSkips(reasons) {
  const counted = [...new Set(reasons)]
    .map((reason) => ({ reason, count: reasons.filter((each) => each === reason).length }))
    .sort((a, b) => b.count - a.count);
  return counted.map(({ reason, count }) => `${String(count).padStart(6)} skipped: they ${reason}`);
}
