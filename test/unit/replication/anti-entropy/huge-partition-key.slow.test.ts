/** One partition key puts all its rows into one leaf of a ring with sixteen partitions. */
import { expect, test } from "bun:test";
import { parseNamespaceId } from "../../../../src/core/base/ids.ts";
import { positionOf } from "../../../../src/core/base/key.ts";
import { ANTI_ENTROPY_SPLIT_ROWS } from "../../../../src/core/base/limits.ts";
import { namespaceIdFor } from "../../../../src/core/base/partition-key.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { withNamespace } from "../../../support/layout-at-once.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";
import { recordOf } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const RULE = { delimiter: ":", depth: 1 };
const ROWS = ANTI_ENTROPY_SPLIT_ROWS + 300;

/** Two nodes, and the keys of one partition key in ring order. */
function start() {
  const cluster = new ReplicationCluster(["eu", "eu"], 2);
  const now = cluster.node(0).replication.membership.layout()?.document;
  if (now === undefined) throw new Error("no layout");
  const created = withNamespace(now, "users", { name: "default" }, "", {}, RULE);
  if (created.status !== "next") throw new Error(created.status);
  const layout = compileLayout({ ...created.document, version: now.version });
  for (const { replication } of cluster.nodes) {
    Object.assign(replication.membership, { layout: () => layout });
  }
  const id = parseNamespaceId(namespaceIdFor(now.nextNamespaceId, RULE));
  cluster.namespace = { ...cluster.namespace, id };
  const keys = Array.from({ length: ROWS }, (_, i) => cluster.key(`big:${i}`));
  keys.sort((a, b) => positionOf(a.hash) - positionOf(b.hash));
  const round = () => {
    for (const node of cluster.nodes) node.store.commit();
    for (const node of cluster.nodes) while (node.trees.step(1_000));
    const { antiEntropy } = cluster.node(0);
    return cluster.settle(antiEntropy.roundWith(cluster.node(1).id, layout), 600_000);
  };
  return { cluster, keys, round };
}

test.each([
  ["the last row at the sender", 0, ROWS - 1],
  ["the last row at the receiver", 1, ROWS - 1],
  ["all rows but a hundred at the sender, which sends sums", 0, 100],
  ["all rows at the sender, which sends a list", 0, 0],
])("anti-entropy repairs %s", async (_, behind, held) => {
  const { cluster, keys, round } = start();
  const record = recordOf(hasher, 1, "v");
  for (const [i, key] of keys.entries()) {
    cluster.node(1 - behind).store.write(key, record, null);
    if (i < held) cluster.node(behind).store.write(key, record, null);
  }
  // A response lists a limited number of keys, and leaves the rest to the next round.
  expect(Number(await round()) + Number(await round())).toBe(ROWS - held);
  expect(cluster.node(behind).store.rows.size).toBe(ROWS);
});
