/** Whole nodes under a manual clock. The simulator has the races and the wrong clocks. */
import { expect, test } from "bun:test";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { EXPIRED_KEPT_MS } from "../../../../src/core/base/limits.ts";
import type { Api } from "../../../../src/http/openapi/api.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { DistantCluster } from "../../../support/distant-cluster.ts";
import { systemDriver, temporaryDirectory } from "../../../support/sqlite-drivers.ts";

const MINUTE_MS = 60_000;
const LARGE_VALUES = /^values.*[0-9a-f]{20}/;
const DATABASE = /^gyre\.db$/;
const QUIET = { gossipIntervalMs: 10_000, antiEntropyIntervalMs: 3_600_000 };
let nodes: DistantCluster;

function send(method: string, target: string, body?: unknown, headers = {}): Promise<Response> {
  const init = { method, headers: { "content-type": "application/json", ...headers } };
  return nodes.settle(
    nodes.live.fetch(target, {
      ...init,
      ...(body !== undefined && { body: JSON.stringify(body) }),
    }),
  );
}

async function expiredBytes(): Promise<Record<string, number>> {
  const { namespaces } = (await (await send("GET", "/v1/cluster/usage")).json()) as Api<"Usage">;
  return Object.fromEntries(namespaces.map(({ name, expiredBytes }) => [name, expiredBytes]));
}

/** Each key has 5 bytes, and each value 6. */
async function fill(name: string, count: number): Promise<void> {
  const ops = Array.from({ length: count }, (_, at) => ({
    op: "put",
    key: `k${1000 + at}`,
    value: btoa("abcdef"),
    ttl: 1,
  }));
  const options = name === "atomic" ? "" : "?consistency=all";
  expect((await send("POST", `/v1/batch/${name}${options}`, { ops })).status).toBe(200);
}

test("above the quota, values are freed ten minutes after they expire, once every owner responds", async () => {
  nodes = await DistantCluster.start(["eu", "eu"], 1, QUIET);
  await send("PUT", "/v1/namespaces/atomic", { kind: "atomic" });
  await send("PUT", "/v1/namespaces/roomy", {});
  await fill("default", 600);
  await fill("atomic", 10);
  await fill("roomy", 10);
  const retry = () =>
    send("PUT", "/v1/kv/default/retry?ttl=1&consistency=all", "1234", {
      "idempotency-key": "once",
    });
  const etag = (await retry()).headers.get("etag");
  await send("PUT", "/v1/kv/default/stays", "1234");
  await nodes.pass(3_000);
  // Only together do the live and the expired bytes pass the first quota.
  for (const [name, bytesMax] of Object.entries({ default: 6_615, atomic: 1, roomy: 110 })) {
    await send("PUT", `/v1/namespaces/${name}`, { bytesMax });
  }
  const all = { default: 6_611, atomic: 110, roomy: 110 };
  await nodes.pass(EXPIRED_KEPT_MS - MINUTE_MS / 2);
  expect(await expiredBytes()).toEqual(all);
  nodes.cut.add("0>1").add("1>0");
  await nodes.pass(2 * MINUTE_MS);
  expect(await nodes.total("gyre_expired_values_freed_total")).toBe(0);
  nodes.cut.clear();
  await nodes.pass(2 * MINUTE_MS);
  expect(await expiredBytes()).toEqual({ default: 0, atomic: 0, roomy: 110 });
  expect(await nodes.total("gyre_expired_values_freed_total")).toBe(611);
  // Only `stays` and the keys of `roomy` have a value, at both owners.
  expect(await nodes.total("gyre_keys")).toBe(2 * 11);
  // A late retry is still recognized, and does not bring the value back.
  const { status, headers } = await retry();
  expect([status, headers.get("etag")]).toEqual([204, etag]);
  expect((await send("GET", "/v1/kv/default/retry")).status).toBe(404);
  const { body } = await send("GET", "/v1/watch/default?key=retry&state=true");
  const watch = (body as ReadableStream<Uint8Array>).getReader();
  let events = "";
  while (!events.includes("event: sync"))
    events += new TextDecoder().decode((await nodes.settle(watch.read())).value);
  expect(events).toContain('{"key":"retry","expired":true}');
  await watch.cancel();
  await nodes.settle(nodes.live.stop());
});

test("freeing gives the space of the database and of large values back to the file system", async () => {
  const directory = temporaryDirectory();
  const data = openTestDirectory(await systemDriver(), directory.path, "process");
  nodes = new DistantCluster(["eu"], 1, QUIET, (options) => ({ ...options, data }));
  const files = (): string[] =>
    readdirSync(directory.path, { recursive: true, encoding: "utf8" }).sort();
  const mibIn = (pattern: RegExp): number =>
    files()
      .filter((name) => pattern.test(name))
      .reduce(
        (sum, name) =>
          sum + (statSync(join(directory.path, name), { throwIfNoEntry: false })?.size ?? 0),
        0,
      ) /
    2 ** 20;
  /** Real files take real time, so the clock almost stands still until the request has ended. */
  const put = async (target: string, body: string | Uint8Array<ArrayBuffer>): Promise<void> => {
    let status = 0;
    void nodes.live.fetch(target, { method: "PUT", body }).then((response) => {
      status = response.status;
    });
    while (status === 0) await nodes.pass(0.01);
    expect(status).toBeLessThan(300);
  };
  try {
    await nodes.settle(nodes.live.ready());
    for (let at = 0; at < 64; at++) {
      await put(`/v1/kv/default/k${at}?ttl=1`, new Uint8Array(at < 4 ? 2 ** 20 : 200_000));
    }
    await send("PUT", "/v1/namespaces/default", { bytesMax: 2 ** 20 });
    await nodes.pass(EXPIRED_KEPT_MS - MINUTE_MS);
    expect(Math.floor(mibIn(LARGE_VALUES))).toBe(4);
    expect(mibIn(DATABASE)).toBeGreaterThan(8);
    await nodes.pass(3 * MINUTE_MS);
    while (mibIn(LARGE_VALUES) > 0 && nodes.clock.monotonicMs() < 60 * MINUTE_MS)
      await nodes.pass(20);
    expect(mibIn(LARGE_VALUES)).toBe(0);
    // The database keeps up to 4 MiB of free pages.
    expect(mibIn(DATABASE)).toBeLessThan(4);
  } finally {
    await nodes.settle(nodes.live.stop());
    directory.remove();
  }
});
