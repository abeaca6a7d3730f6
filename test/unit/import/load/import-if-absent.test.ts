/** `gyre import --if-absent`, against whole nodes in this process. */
import { afterAll, expect, test } from "bun:test";
import { LiveCluster } from "../../../support/live-cluster.ts";
import { cli, ok, succeeds } from "../../backup/cluster/live-commands.ts";

const cluster = await LiveCluster.start(7151, ["eu", "us", "ap"]);
afterAll(() => cluster.stop());

/** Long enough to travel outside a batch. */
const LONG = "x".repeat(900_000);
const KEYS = ["kept", "long", "deleted", "absent"];

async function importer(long = "old") {
  const platform = cli(cluster);
  const lines = Object.entries({ kept: "old", long, deleted: "old", absent: "old" }).map(
    ([key, value]) => JSON.stringify({ key, value }),
  );
  await platform.files.writeText("in", lines.join("\n"));
  return platform;
}

test.each([
  ["plain", {}, LONG],
  ["weak", { consistency: "one" }, LONG],
  ["atomic", { kind: "atomic" }, "short"],
])("keeps the values of the %s namespace, and stores the others", async (name, settings, long) => {
  const path = (key: string) => `/v1/kv/${name}/${key}`;
  await ok(cluster, "PUT", `/v1/namespaces/${name}`, { body: JSON.stringify(settings) });
  for (const key of ["kept", "long", "deleted"])
    await ok(cluster, "PUT", `${path(key)}?consistency=quorum`, { body: "new" });
  await ok(cluster, "DELETE", `${path("deleted")}?consistency=quorum`);
  const run = await importer(long);
  await succeeds(run, "import", "in", "-n", name, "--if-absent", "--json");
  expect(JSON.parse(run.outText())).toMatchObject({ imported: 2, kept: 2, failed: 0 });
  expect(run.errText()).toContain("2 present already");
  const read = async (key: string) =>
    await (await ok(cluster, "GET", `${path(key)}?consistency=quorum`)).text();
  expect(await Promise.all(KEYS.map(read))).toEqual(["new", "new", "old", "old"]);
});

test("refuses a consistency that could overlook a value", async () => {
  const run = await importer();
  expect(await run.run("import", "in", "--if-absent", "--consistency", "one")).toBe(2);
  expect(run.errText()).toContain("could overlook a value");
});
