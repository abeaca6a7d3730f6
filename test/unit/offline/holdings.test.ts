import { describe, expect, test } from "bun:test";
import { holdingsNote } from "../../../src/cli/backup/holdings-note.ts";
import { encodeLayout } from "../../../src/cluster/layout/layout-codec.ts";
import { DOCUMENT } from "../../../src/cluster/layout/layout-store.ts";
import type { MachineId } from "../../../src/core/base/ids.ts";
import { holdingsMeta, holdingsOf } from "../../../src/offline/holdings.ts";
import { type MemberManifest, summaryOf } from "../../../src/offline/machine-backup.ts";
import { CHECKING_META, GAPS_META } from "../../../src/replication/replica/restore-gaps.ts";
import { REBUILDING_META } from "../../../src/storage/contract/meta-names.ts";
import { RebalancingRing } from "../../support/rebalancing-ring.ts";
import { ReplicationCluster } from "../../support/replication-cluster.ts";

const ALL = { count: 16, partitions: { default: "0-15" } };
const NONE = { count: 0, partitions: {} };

/** Node 0 owns all shards. */
function world() {
  const c = new ReplicationCluster(["eu", "eu"], 1);
  const ring = new RebalancingRing(c);
  ring.give([0]);
  const backUp = (index: number) => {
    const { store, id } = c.node(index);
    store.meta.set(DOCUMENT, encodeLayout(ring.document));
    return holdingsOf(store.meta, id);
  };
  return { c, ring, backUp };
}

describe("a backup", () => {
  test("holds a moving shard at its old owner until the round ends, and at the new one once it is copied", () => {
    const { c, ring, backUp } = world();
    ring.begin([1]);
    expect(backUp(0)).toMatchObject({ held: ALL, incomplete: NONE, isRebalancing: true });
    expect(backUp(1)).toMatchObject({ held: NONE, incomplete: ALL, shards: 16 });
    c.node(1).replication.newShards.haveCopied(ring.document.version);
    expect(backUp(1)).toMatchObject({ held: ALL, incomplete: NONE });
    ring.switch();
    expect(backUp(0)).toMatchObject({ held: ALL });
    ring.end();
    expect(backUp(0)).toMatchObject({ held: NONE, incomplete: NONE });
    expect(backUp(1)).toMatchObject({ held: ALL, members: c.nodes.map(({ id }) => id) });
  });

  test("of a rebuilding node holds no shard", () => {
    const { c, backUp } = world();
    c.node(0).store.meta.set(REBUILDING_META, new Uint8Array([1]));
    expect(backUp(0)).toMatchObject({ held: NONE, incomplete: ALL });
  });

  test("of a node without a layout says nothing", () => {
    const { store, id } = world().c.node(0);
    expect(holdingsOf(store.meta, id)).toBeUndefined();
  });

  test("is compared with the others only if all nodes are restored", () => {
    const { store, id } = world().c.node(0);
    const rows = (cluster: "running" | "restored" | "none") => {
      const changes = holdingsMeta(store.meta, id, cluster);
      return [changes.get(CHECKING_META), changes.get(GAPS_META)];
    };
    expect(rows("restored")).toEqual([new Uint8Array([1]), null]);
    expect(rows("none")).toEqual([null, null]);
    expect(rows("running")).toEqual([undefined, undefined]);
  });
});

describe("the backup of a machine", () => {
  /** Nodes 0 and 1 are its members. Node 1 owns all shards, unless `owner` is node 2, of another machine. */
  function machine(owner = 1) {
    const c = new ReplicationCluster(["eu", "eu", "eu"], 1);
    const ring = new RebalancingRing(c);
    ring.give([owner]);
    const members = ring.document.members.map((member) => ({
      ...member,
      machine: (member.id === c.node(2).id ? "other" : "m") as MachineId,
      cores: 2,
      stripe: member.id === c.node(1).id ? 1 : 0,
    }));
    const member = (stripe: number, nodeId = c.node(stripe).id, hasLayout = true) => {
      const { meta } = c.node(stripe).store;
      if (hasLayout) meta.set(DOCUMENT, encodeLayout({ ...ring.document, members }));
      const holdings = holdingsOf(meta, nodeId);
      return { stripe, nodeId, rows: 0, files: [], holdings } as unknown as MemberManifest;
    };
    return { c, member };
  }
  const NEW_ID = "f".repeat(32) as MemberManifest["nodeId"];

  test.each([
    [1, ALL],
    [2, NONE],
  ])(
    "holds what its members hold, and misses nothing of another machine (owner %d)",
    (owner, held) => {
      const { member } = machine(owner);
      const summary = summaryOf("m", [member(0), member(1)]);
      expect(summary.holdings).toMatchObject({ held, incomplete: NONE, shards: 16 });
      expect(holdingsNote(summary)).not.toContain("lacks");
    },
  );

  test.each<[string, (m: ReturnType<typeof machine>) => MemberManifest[]]>([
    [
      "is rebuilding",
      ({ c, member }) => {
        c.node(1).store.meta.set(REBUILDING_META, new Uint8Array([1]));
        return [member(1)];
      },
    ],
    ["has restarted empty, with a new id", ({ member }) => [member(1, NEW_ID)]],
    ["has restarted empty, and has no layout yet", ({ member }) => [member(1, NEW_ID, false)]],
    ["was not started", () => []],
  ])("tells that it lacks the shards of a member that %s", (_name, others) => {
    const m = machine();
    const summary = summaryOf("m", [m.member(0), ...others(m)]);
    expect(summary.holdings).toMatchObject({ held: NONE, incomplete: ALL });
    expect(holdingsNote(summary)).toContain("Warning: the backup lacks 16 shards of this machine");
  });
});
