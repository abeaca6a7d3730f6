/** A check for a cluster version lives for one release. The next one deletes it, with the path for older nodes. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { CLUSTER_VERSION } from "../../../src/core/layout/cluster-version.ts";
import { CLUSTER_VERSION_META } from "../../../src/env/meta-store.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const API = "src/cluster/members/new-features.ts";
/** They keep, show or judge by the version. Any other reader would be a check that this test cannot see. */
const READERS = [
  API,
  "src/cluster/cluster-parts.ts",
  "src/cluster/layout/cluster-version-raiser.ts",
  "src/cluster/layout/layout-codec.ts",
  "src/cluster/layout/layout-store.ts",
  "src/cluster/layout/newcomers.ts",
  "src/cluster/layout/upgrade-check.ts",
  "src/core/layout/cluster-version.ts",
  "src/core/layout/layout-successor.ts",
  "src/http/routes/cluster-routes.ts",
  "src/node/metric-sources.ts",
];

const sources = ["src", "runtimes"].flatMap((folder) =>
  readdirSync(`${ROOT}${folder}`, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".ts") && !name.endsWith(".d.ts"))
    .map((name) => `${folder}/${name}`)
    .map((path) => ({ path, text: readFileSync(`${ROOT}${path}`, "utf8") })),
);

/** The calls in `text` whose version is not the current one, written as a number. */
function staleChecks(text: string): string[] {
  const current = new RegExp(`^\\w+\\([^,]+,\\s*${CLUSTER_VERSION}\\s*[,)]`);
  return [...text.matchAll(/\b(?:hasClusterVersion|whyMembersTooOld)\(/g)]
    .map(({ index }) => text.slice(index, index + 200))
    .filter((call) => !current.test(call));
}

test("a check is stale unless it names the current version as a number", () => {
  const count = (version: unknown) => staleChecks(`hasClusterVersion(r.membership, ${version})`);
  const versions = [CLUSTER_VERSION, CLUSTER_VERSION - 1, "CLUSTER_VERSION"];
  expect(versions.map((version) => count(version).length)).toEqual([0, 1, 1]);
});

test("no check is for a cluster version below the current one", () => {
  const stale = sources.filter(({ path, text }) => path !== API && staleChecks(text).length > 0);
  expect(stale.map(({ path }) => path)).toEqual([]);
});

test("features ask for the cluster version only through new-features.ts", () => {
  const reads = /\b(?:clusterVersionIn|oldestAllowedBy)\(|document\??\.clusterVersion\b/;
  const readers = sources.filter(({ path, text }) => !READERS.includes(path) && reads.test(text));
  expect(readers.map(({ path }) => path)).toEqual([]);
});

test("the mark that closes a database to the previous release is that of the current version", () => {
  expect(CLUSTER_VERSION_META).toBe(`layout/cluster-version-${CLUSTER_VERSION}`);
});
