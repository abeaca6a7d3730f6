/** The request header Gyre-Cluster, on every interface. */
import { beforeEach, expect, test } from "bun:test";
import { createHttpWorld, type HttpWorld } from "../../../support/http-world.ts";
import { bound } from "../cloudflare/requests.ts";

const OWN = "c".repeat(32);
const OTHER = "f".repeat(32);
const BATCH = JSON.stringify({ ops: [{ op: "put", key: "k", value: "dg==" }] });

let world: HttpWorld;
beforeEach(async () => {
  world = await createHttpWorld();
});

const executed = (): number =>
  world.store.gets.length + world.store.puts.length + world.store.lists.length;

const REQUESTS: [method: string, target: string, body?: string][] = [
  ["GET", "/v1/kv/default/k"],
  ["PUT", "/v1/kv/default/k", "1"],
  ["DELETE", "/v1/kv/default/k"],
  ["GET", "/v1/keys/default"],
  ["POST", "/v1/batch/default", BATCH],
];

test.each(REQUESTS.map((request) => [request.slice(0, 2).join(" "), request] as const))(
  "%s is executed only in the cluster that it expects",
  async (_, [method, target, body]) => {
    const send = (id: string) => {
      const headers = { "gyre-cluster": id, "content-type": "application/json" };
      return world.call(method, target, { headers, ...(body && { body }) });
    };
    const refused = await send(OTHER);
    expect([refused.status, refused.headers.get("gyre-cluster")]).toEqual([503, OWN]);
    expect(await refused.json()).toMatchObject({ code: "other_cluster" });
    expect(executed()).toBe(0);
    for (const id of [OWN, "any"]) {
      const before = executed();
      expect((await send(id)).headers.get("gyre-cluster")).toBe(OWN);
      expect(executed()).toBeGreaterThan(before);
    }
  },
);

test("the Cloudflare API refuses another cluster's put too", async () => {
  const put = { headers: { "gyre-cluster": OTHER }, body: "v" };
  expect([(await bound(world, "PUT", "/k", put)).status, executed()]).toEqual([503, 0]);
});

test("a request that does not ask is not told the cluster", async () => {
  expect((await world.call("GET", "/v1/kv/default/k")).headers.has("gyre-cluster")).toBe(false);
});
