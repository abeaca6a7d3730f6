/** What a single node sends, against /openapi.json. test/e2e/machine-contract.test.ts asks the same of a machine. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { eventGaps } from "../../../support/openapi-check.ts";
import { WatchCluster } from "../../../support/watch-cluster.ts";
import {
  CONTRACT_NAMESPACES,
  checkWith,
  METADATA,
  responsesContract,
} from "./responses.contract.ts";

let c: WatchCluster;

beforeEach(async () => {
  c = await WatchCluster.start(1);
  for (const [name, settings] of Object.entries(CONTRACT_NAMESPACES)) {
    await c.send("PUT", `/v1/namespaces/${name}`, settings);
  }
});
afterEach(() => c.stop());

const check = checkWith((target, init) => c.nodes.settle(c.nodes.live.fetch(target, init)));

responsesContract(check);

test("the events of a watch", async () => {
  const reader = await c.watch("state=true&values=true", { namespace: "exact" });
  await check("PUT /v1/kv/exact/k?ttl=1", 204, METADATA, "v");
  await c.pass(6_000);
  await check("DELETE /v1/namespaces/exact", 204);
  await c.pass(6_000);
  const types = new Set(reader.events.map(({ type }) => type));
  expect([...types]).toEqual(["reset", "sync", "put", "delete", "end"]);
  expect(reader.events.flatMap(({ type, data }) => eventGaps(type, data))).toEqual([]);
});
