/** A restore judges a placement by the target's machines. */
import { afterAll, expect, test } from "bun:test";
import { describeUnreached } from "../../../../src/backup/cluster/backup-pages.ts";
import type { Catalog } from "../../../../src/backup/cluster/backup-session.ts";
import { planRestore } from "../../../../src/backup/restore/restore-plan.ts";
import type { Placement } from "../../../../src/program/text/placement.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";
import { cli, ok, succeeds } from "../cluster/live-commands.ts";

const cluster = await LiveCluster.start(7000, ["eu", "eu"], { config: { machine: "m" } });
afterAll(() => cluster.stop());
const catalog = (await (await ok(cluster, "GET", "/v1/cluster/backup")).json()) as Catalog;

function plan(placement: Placement, target: Catalog): unknown {
  const namespace = { name: "shop", policy: "other", placement };
  return planRestore({ namespaces: [{ namespace }] } as never, target, {});
}

test.each<Placement>([{ n: 2 }, { regions: { eu: 2 } }])("%j needs two machines", (placement) => {
  expect(() => plan(placement, catalog)).toThrow("this cluster has 1 machine");
  expect(plan(placement, { ...catalog, machineRegions: ["eu", "eu"] })).toHaveLength(1);
});

test("a restore into fewer machines than copies says so", async () => {
  const { stored } = await succeeds(cli(cluster), "backup", "--cluster", "b");
  const run = await succeeds(cli(cluster, stored), "restore", "b");
  expect(run.outText()).toContain("This cluster has 1 machine, so it keeps no more copies");
});

test("members that did not respond are named with their machines", () => {
  const [id = ""] = Object.keys(catalog.machines);
  expect(describeUnreached([id], catalog)[0]).toContain(`${id.slice(0, 8)} (machine m)`);
  expect(describeUnreached([id], { machines: {} })[0]).not.toContain("machine");
});
