/** No message may say "1 shards". So a number that varies gets its noun from `counted`, and not from the template. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join, resolve, sep } from "node:path";
import { counted } from "../../../src/core/base/counted.ts";

const ROOT = resolve(import.meta.dirname, "../../..");
const ALERTS = "deploy/monitoring/alerts.yaml";
const GENERATED = /\/(?:bundle|setup\/units)\.ts$|\.generated\.ts$/;

const NOUNS =
  `attempts backups batches bytes calls changes characters clients connections copies cores days digits
  entries errors faults fields files gaps grants hints hours ids items keys lines lists locks machines members messages
  minutes namespaces nodes operations owners pages partitions parts peers points policies processes reads records regions
  repairs replicas requests results rounds rows seconds shards siblings tables tags threads times tokens transactions
  uploads values voters watchers watches writes zones`.split(/\s+/);
/** After one of these, a noun no longer belongs to the number. */
const BREAKS =
  `a an and are as at between by for from has have holds in instead is its lacks like no of on only or runs
  than that the their to whose with without`.split(/\s+/);

/** An expression in a template, in JSX or in an alert rule. A constant is known not to be 1, and a label is a name. */
const EXPRESSION = String.raw`\{(?![A-Z_0-9]+\}|counted\(|\{? \$labels)(?:[^{}\n]|\{[^{}\n]*\})+\}`;
/** A space, also where the formatter has broken the line. */
const SPACE = '(?: ` \\+\\s+[`"]|\\{" "\\}\\s+| )';
const ADJECTIVE = `(?!(?:${BREAKS.join("|")}) )[a-z]+ `;
const PLURAL = new RegExp(
  `${EXPRESSION}${SPACE}(?:${ADJECTIVE}){0,2}?(?:${NOUNS.join("|")})\\b(?![/=])`,
  "g",
);

const NOT_A_COUNT = [
  "src/cli/keys/explain.ts: {repair} repairs",
  "src/cli/rebalance/cluster.ts: {who} copies",
  "src/core/layout/layout-successor.ts: {name} changes",
  "src/env/scheduler.ts: {work} items",
  "src/import/load/import-keys.ts: {path} records",
];
/** The client and the adapters do not import `counted`. These are limits, or numbers outside of a limit. */
const NEVER_ONE = [
  "src/adapters/keyspace/values.ts: {content.length} bytes",
  "src/adapters/unstorage/options.ts: {bytesMax} bytes",
  "src/client/coordination/lock.ts: {owner.length} characters",
  "src/client/operations/update.ts: {count} concurrent values",
  "src/client/watch/several-keys.ts: {keys.length} keys",
];

function pluralsIn(text: string): string[] {
  const code = text.replace(/^\s*(\/\/|\/?\*|#\s).*$/gm, "");
  return [...code.matchAll(PLURAL)].map(([found]) => found);
}

function sourcesIn(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" })
    .map((path) => `${folder}/${path.split(sep).join("/")}`)
    .filter((path) => /\.tsx?$/.test(path) && !GENERATED.test(path));
}

test("counted uses the singular only for 1", () => {
  expect([0, 1, 2].map((count) => counted(count, "row"))).toEqual(["0 rows", "1 row", "2 rows"]);
  expect([1, 3].map((count) => counted(count, "copy", "copies"))).toEqual(["1 copy", "3 copies"]);
});

test.each([
  ["{left} shards to go", 1],
  ["{up} of {number(nodes.length)} storage nodes", 1],
  ["{{ $value }} keys", 1],
  ["{count} ` +\n    `rows", 1],
  ['{count}{" "}\n    rows', 1],
  ["{KEY_BYTES_MAX} bytes", 0],
  ['{counted(left, "shard")} to go', 0],
  ["{name} has no rows", 0],
])("the search finds the fixed plurals in %j", (text, count) => {
  expect(pluralsIn(text)).toHaveLength(count);
});

test("no message puts a fixed plural after a number that may be 1", () => {
  const found = [...sourcesIn("src"), ...sourcesIn("runtimes"), ALERTS].flatMap((path) =>
    pluralsIn(readFileSync(join(ROOT, path), "utf8")).map((plural) => `${path}: ${plural}`),
  );
  const allowed = [...NOT_A_COUNT, ...NEVER_ONE];
  expect(found.filter((plural) => !allowed.includes(plural))).toEqual([]);
});
