import { describe, expect, test } from "bun:test";
import type { NamespaceId } from "../../../src/core/base/ids.ts";
import type { LayoutDocument } from "../../../src/core/layout/layout.ts";
import { encodeRead } from "../../../src/replication/messages/data-messages.ts";
import { RebalancingRing } from "../../support/rebalancing-ring.ts";
import { ReplicationCluster } from "../../support/replication-cluster.ts";

/** The response of node 1 to a read made under that layout version. */
async function readUnder(cluster: ReplicationCluster, version: number): Promise<string> {
  const { handlers } = cluster.node(1);
  const fields = encodeRead(version, cluster.key("k"), 0, null);
  const context = { from: cluster.node(0).id, timeoutMs: 1_000, diesMs: Number.POSITIVE_INFINITY };
  const read = async () => handlers.read?.(fields, context);
  return cluster.settle(
    read().then(
      () => "answered",
      (error: { readonly code: string }) => error.code,
    ),
  );
}

/** Four nodes after a rebalance. The first three own everything. */
function movedCluster(): { readonly cluster: ReplicationCluster; readonly ring: RebalancingRing } {
  const cluster = new ReplicationCluster(["eu", "eu", "eu", "eu"]);
  const ring = new RebalancingRing(cluster);
  ring.begin([0, 1, 2]);
  ring.giveUp();
  ring.adopt();
  return { cluster, ring };
}

describe("a request that was made under an older layout", () => {
  test("is served if nothing has moved since", async () => {
    const { cluster, ring } = movedCluster();
    const { version } = ring.document;
    ring.decideOther();
    ring.adopt();
    expect(await readUnder(cluster, version)).toBe("answered");
    expect(await readUnder(cluster, version - 1)).toBe("stale_layout");
  });

  test("is refused after any step of a rebalance round, also when the owners are the same again", async () => {
    const { cluster, ring } = movedCluster();
    const { version } = ring.document;
    ring.begin([1, 2, 3]);
    ring.adopt();
    expect(await readUnder(cluster, version)).toBe("stale_layout");
    ring.giveUp();
    ring.adopt();
    expect(await readUnder(cluster, version)).toBe("stale_layout");
    expect(await readUnder(cluster, version + 1)).toBe("stale_layout");
    expect(await readUnder(cluster, version + 2)).toBe("answered");
  });

  test("is refused if its namespace is gone", async () => {
    const { cluster, ring } = movedCluster();
    const { version, namespaces } = ring.document;
    const other = { id: 9 as NamespaceId, name: "other", policy: "default" };
    ring.decideOther({ namespaces: [other] } satisfies Partial<LayoutDocument>);
    ring.adopt();
    expect(namespaces).toHaveLength(1);
    expect(await readUnder(cluster, version)).toBe("stale_layout");
  });

  test("is refused by a ring that was never rebalanced, which does not record what has moved", async () => {
    const cluster = new ReplicationCluster(["eu", "eu", "eu"]);
    const ring = new RebalancingRing(cluster);
    const { version } = ring.document;
    ring.decideOther();
    ring.adopt();
    expect(await readUnder(cluster, version)).toBe("stale_layout");
  });

  test("that is newer fetches the layout first, and is refused if that has moved on", async () => {
    const { cluster, ring } = movedCluster();
    ring.begin([1, 2, 3]);
    const { version } = ring.document;
    ring.giveUp();
    expect(await readUnder(cluster, version)).toBe("stale_layout");
    expect(await readUnder(cluster, version + 1)).toBe("answered");
  });
});
