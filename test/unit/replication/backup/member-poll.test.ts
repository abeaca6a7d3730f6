/** The gap rule on three machines with two members each. */
import { describe, expect, test } from "bun:test";
import { describeGap } from "../../../../src/backup/cluster/backup-pages.ts";
import { parseMachineId } from "../../../../src/core/base/ids.ts";
import type { LayoutDocument } from "../../../../src/core/layout/layout.ts";
import { KEY_ORDER_START, STARTING_OVER } from "../../../../src/core/records/backup-entry.ts";
import { backupPage } from "../../../../src/replication/backup/backup-page.ts";
import { incrementPage } from "../../../../src/replication/backup/increment-page.ts";
import type { BackupPage } from "../../../../src/replication/backup/merge-page.ts";
import { LargeCluster } from "../../../support/large-cluster.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";

const MACHINES = ["a", "a", "b", "b", "c", "c"];
const [A1, A2, B1, B2, C1, C2] = [0, 1, 2, 3, 4, 5];

type Kind = "ring order" | "key order" | "an increment";

class Machines {
  readonly cluster: LargeCluster;
  readonly ring: RebalancingRing;

  constructor(owners = [A1, B1, C1], rebuilding: number[] = []) {
    this.cluster = new LargeCluster(
      MACHINES.map(() => "eu"),
      { rebuilding },
    );
    this.ring = new RebalancingRing(this.cluster);
    this.ring.give(owners);
  }

  label(relabelling?: LayoutDocument["relabelling"]): this {
    const members = this.ring.document.members.map((member) => {
      const index = this.cluster.nodes.findIndex(({ id }) => id === member.id);
      return { ...member, machine: parseMachineId(MACHINES[index] ?? "") };
    });
    this.ring.decideOther({ members, relabelling });
    this.ring.adopt();
    return this;
  }

  stop(...indexes: readonly number[]): this {
    this.cluster.leave(...indexes.map((index) => this.cluster.node(index)));
    return this;
  }

  start(...indexes: readonly number[]): this {
    this.cluster.comeBack(...indexes.map((index) => this.cluster.node(index)));
    return this;
  }

  async page(kind: Kind, cursor: string | null): Promise<BackupPage> {
    const { replication, backupRuns } = this.cluster.node(A1);
    const page = await this.cluster.settle(
      kind === "an increment"
        ? incrementPage(replication, {}, cursor)
        : backupPage(
            replication,
            backupRuns,
            cursor ?? (kind === "key order" ? KEY_ORDER_START : null),
          ),
    );
    if (page.status !== "ok") throw new Error(page.status);
    return page;
  }

  /** The keys, and each gap as its members' machines, with `by nodes` if that is the reason. */
  async backUp(kind: Kind): Promise<{ keys: string[]; gaps: string[] }> {
    const pages: BackupPage[] = [];
    do pages.push(await this.page(kind, pages.at(-1)?.cursor ?? null));
    while (pages.at(-1)?.cursor !== null);
    const gaps = pages
      .flatMap(({ gaps }) => gaps)
      .map(
        ({ nodes, countsNodes }) =>
          nodes
            .map(({ machine }) => machine)
            .sort()
            .join("") + (countsNodes ? " by nodes" : ""),
      );
    const keys = pages.flatMap(({ entries }) => entries.map(({ entry }) => entry.key));
    return { keys, gaps: [...new Set(gaps)] };
  }
}

describe.each<Kind>(["ring order", "key order", "an increment"])("%s", (kind) => {
  test("is complete while one machine is down", async () => {
    const machines = new Machines().label();
    await machines.cluster.put(A1, "k", "v");
    expect(await machines.stop(C1, C2).backUp(kind)).toEqual({ keys: ["k"], gaps: [] });
  });

  test("has a gap while one member is down on each of two machines, though neither is an owner", async () => {
    expect((await new Machines().label().stop(B2, C2).backUp(kind)).gaps).toEqual(["bc"]);
  });

  test("counts a machine as missing while one of its members rebuilds", async () => {
    const gapsWithout = async (...down: number[]) =>
      (
        await new Machines([A1, B1, C1], [B2])
          .label()
          .stop(...down)
          .backUp(kind)
      ).gaps;
    expect([await gapsWithout(B1), await gapsWithout(C1, C2)]).toEqual([[], ["bcc"]]);
  });

  test("counts nodes until the cluster has caught up with its labels", async () => {
    const machines = new Machines().label({ since: 1 });
    expect((await machines.stop(C1).backUp(kind)).gaps).toEqual([]);
    expect((await machines.stop(C2).backUp(kind)).gaps).toEqual(["cc by nodes"]);
    expect((await machines.start(C2).stop(B1).backUp(kind)).gaps).toEqual(["bc"]);
  });

  test("counts nodes for a shard with two owners on one machine, also while it moves", async () => {
    const machines = new Machines([A1, C1, C2]).label().stop(C1, C2);
    expect((await machines.backUp(kind)).gaps).toEqual(["cc by nodes"]);
    machines.ring.begin([A1, B1, C1]);
    machines.ring.adopt();
    expect((await machines.backUp(kind)).gaps).toEqual(["cc by nodes"]);
  });

  test("counts a machine once while a copy moves between its members", async () => {
    const machines = new Machines().label();
    await machines.cluster.put(A1, "k", "v");
    machines.ring.begin([A1, B1, C2]);
    machines.ring.switch();
    machines.ring.adopt();
    expect(await machines.stop(C1).backUp(kind)).toEqual({ keys: ["k"], gaps: [] });
    expect((await machines.start(C1).stop(B2).backUp(kind)).gaps).toEqual(["bc"]);
  });

  test("names a key whose row is damaged on one machine while another is down", async () => {
    const machines = new Machines().label();
    const { cluster } = machines;
    await cluster.put(A1, "k", "v", { consistency: { level: "all" } });
    cluster.node(B1).store.unreadable.add(cluster.key("k").id);
    expect((await machines.stop(B2).backUp(kind)).gaps).toEqual([]);
    expect((await machines.start(B2).stop(A2).backUp(kind)).gaps).toEqual(["ab"]);
  });
});

test("a pass in key order starts over if a machine is down and an earlier page may have had other labels", async () => {
  const machines = new Machines().label();
  const { cluster } = machines;
  for (const { replication } of cluster.nodes) Object.assign(replication, { runRows: 2 });
  for (const key of ["k1", "k2", "k3"]) await cluster.put(A1, key, "v");
  const { cursor } = await machines.stop(C1, C2).page("key order", null);
  expect((await machines.page("key order", cursor)).cursor).toBeNull();
  machines.label();
  expect((await machines.page("key order", cursor)).cursor).toBe(STARTING_OVER.cursor);
});

test("a gap's message groups the nodes by machine, and says why nodes count", () => {
  const namespaces = [{ name: "shop", policy: "default" }] as never;
  const down = (id: string, machine?: string) => ({
    id,
    problem: "is down",
    ...(machine && { machine }),
  });
  const nodes = [down("3", "c"), down("4"), down("2", "b"), down("1", "c")];
  expect(describeGap({ nodes, policy: "default" }, namespaces)).toEqual([
    "Writes to the namespace shop may be missing: machine b (node 2 is down), machine c (node 1 is down, node 3 is down), node 4 is down",
  ]);
  expect(describeGap({ nodes, policy: "default", countsNodes: true }, namespaces)[0]).toContain(
    "machine labels",
  );
});
