/** No restore puts keys outside their placement unasked. */
import { afterAll, describe, expect, test } from "bun:test";
import type { Manifest } from "../../../../src/backup/cluster/backup-files.ts";
import type { Catalog } from "../../../../src/backup/cluster/backup-session.ts";
import { type PlanFlags, planRestore } from "../../../../src/backup/restore/restore-plan.ts";
import type { Placement } from "../../../../src/program/text/placement.ts";
import { FakeS3 } from "../../../support/fake-s3.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";
import { ok, succeeds } from "../cluster/live-commands.ts";
import { fails, machine } from "../points/point-commands.ts";

const EU = { regions: { eu: 1 } };
const EU_US = { regions: { eu: 1, us: 1 } };

const cluster = await LiveCluster.start(7000, ["eu", "us", "ap"]);
afterAll(() => cluster.stop());
const create = (name: string, settings: object = {}) =>
  ok(cluster, "PUT", `/v1/namespaces/${name}`, { body: JSON.stringify(settings) });
const statusIn = async (name: string) => (await cluster.fetch(`/v1/kv/${name}/user:1`)).status;

await create("patients", { policy: EU });
await ok(cluster, "PUT", "/v1/kv/patients/user:1", { body: "record" });
const writer = machine(cluster, new FakeS3());
await succeeds(writer, "backup", "--cluster", "points", "--incremental");
await succeeds(writer, "backup", "--cluster", "single");
// The application has created it again, with the default placement.
await ok(cluster, "DELETE", "/v1/namespaces/patients");
await create("patients");

function operator() {
  const run = machine(cluster, new FakeS3());
  for (const [path, bytes] of writer.stored) run.stored.set(path, bytes);
  return run;
}

describe.each([
  ["points", "whole", []],
  ["points", "prefix", ["--prefix", "user:"]],
  ["single", "whole", []],
  ["single", "prefix", ["--prefix", "user:"]],
])("from %s, a %s restore of a namespace in eu", (place, scope, flags) => {
  const restore = ["restore", place, "-n", "patients", ...flags];

  test("is refused by its successor with the default placement", async () => {
    await fails(operator(), 1, "it had eu=1, and would have n=3 here", ...restore);
    expect(await statusIn("patients")).toBe(404);
  });

  test("goes into another that exists only with the mapping that the refusal names", async () => {
    const name = `scratch-${place}-${scope}`;
    await create(name, { policy: EU_US });
    const into = [...restore, "--into", name];
    await fails(operator(), 1, "--map-policy 'eu=1:eu=1,us=1'", ...into);
    const other = ["--map-policy", "eu=1:eu=1"];
    await fails(operator(), 1, "exists here with eu=1,us=1, not eu=1", ...into, ...other);
    expect(await statusIn(name)).toBe(404);
    await succeeds(operator(), ...into, "--map-policy", "eu=1:eu=1,us=1");
    expect(await statusIn(name)).toBe(200);
  });

  test("keeps its placement in a new one", async () => {
    const run = await succeeds(operator(), ...restore, "--into", `new-${place}-${scope}`, "--json");
    expect(JSON.parse(run.outText()).namespaces[0].placement).toEqual(EU);
  });
});

describe("in a cluster whose policy eu=1 has been changed since the backup", () => {
  const namespace = { name: "shop", id: 2, policy: "eu=1", placement: EU };
  const plan = (flags: PlanFlags, clusterId = "a", placement: Placement = EU_US) => {
    const manifest = { cluster: "a", namespaces: [{ namespace }] };
    const target = {
      clusterId,
      namespaces: [{ ...namespace, placement }],
      policies: { default: { n: 3 }, "eu=1": placement },
      regions: ["eu", "us"],
      machineRegions: ["eu", "us"],
    };
    return planRestore(manifest as unknown as Manifest, target as unknown as Catalog, flags);
  };

  test("a prefix joins the other keys of its own namespace, but not of another cluster's", () => {
    expect(plan({ prefix: "a:" })).toMatchObject([{ placement: EU_US }]);
    expect(() => plan({ prefix: "a:" }, "b")).toThrow("would have eu=1,us=1");
  });

  test("a mapping to eu=1 means that region", () => {
    expect(plan({ into: "copy", "map-policy": "eu=1:eu=1" })[0]?.placement).toEqual(EU);
  });

  test("a mapping to another policy with the same placement is not ignored", () => {
    expect(() => plan({ "map-policy": "eu=1:default" }, "a", { n: 3 })).toThrow(
      "exists here with the policy eu=1, not default",
    );
    expect(plan({ "map-policy": "eu=1:n=3" }, "a", { n: 3 })).toHaveLength(1);
  });
});
