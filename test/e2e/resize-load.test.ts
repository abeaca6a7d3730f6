/**
 * Regression: a put that failed but was stored left a sibling. The load's client then added a sibling with each put,
 * until the key hit its limit.
 */
import { afterAll, expect, test } from "bun:test";
import { ask, until } from "../support/harness/requests.ts";
import { ResizeLoad } from "../support/harness/resize-load.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

/** Higher than any number that the load writes, so that reading it does not count as stale. */
const UNSEEN = "1000000000";
const cluster = new ServeCluster({ nodes: 1, regions: ["eu"] });
afterAll(() => cluster.close());

test("a register's writer replaces a sibling that it has not seen, as the manual advises", async () => {
  await cluster.start();
  const { url } = cluster.node(0);
  const register = `${url}/v1/kv/default/register-0`;
  const load = new ResizeLoad([url], 10);
  await load.fill();
  load.start(1_000);
  try {
    await until("the register to be written", async () =>
      (await ask(register)).status === 200 ? true : undefined,
    );
    expect((await ask(register, { method: "PUT", body: UNSEEN })).status).toBe(204);
    await until("one value of the client to be left", async () => {
      const { headers, body } = await ask(register);
      return headers.get("gyre-siblings") === "1" && `${body}` !== UNSEEN ? true : undefined;
    });
  } finally {
    await load.stop();
    load.close();
  }
  expect([load.lost, load.stale]).toEqual([[], []]);
});
