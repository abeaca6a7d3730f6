import { expect, test } from "bun:test";
import { type Transport, TransportError } from "../../../../src/env/transport.ts";
import { sleep } from "../../../../src/env/worker.ts";
import { onSecond, start } from "../../../support/examined-cluster.ts";

test("a link that is cut in one direction shows in doctor, status and the metrics", async () => {
  const { cluster, run, succeed, examine, idOf, environment } = await start();
  cluster.cut.add("1>2");
  await cluster.pass(30_000);
  const cut = `cannot reach ${idOf(2)} (http://10.0.0.3:3)`;
  expect(await examine()).toEqual([
    `serious links: Member ${idOf(1)} (http://10.0.0.2:2) ${cut}, although both ends are up`,
  ]);
  expect(await succeed("status")).toContain(`\nNode ${idOf(1)} ${cut}\n`);
  expect(await run("status", "--check")).toMatchObject({
    code: 1,
    err: expect.stringContaining(cut),
  });
  const headers = { authorization: `Bearer ${environment["GYRE_TOKEN"]?.trim()}` };
  const scrape = async (at: number) => {
    const text = cluster.live.fetch("/metrics", { headers }, at).then((got) => got.text());
    return (await cluster.settle(text)).match(/^gyre_(?:cut_links|link_cut).*/gm)?.join("\n");
  };
  expect([await scrape(1), await scrape(2)]).toEqual([
    `gyre_cut_links 1\ngyre_link_cut{member="${idOf(2)}",address="http://10.0.0.3:3"} 1`,
    "gyre_cut_links 0",
  ]);
  cluster.cut.clear();
  await cluster.pass(15_000);
  expect(await examine()).toEqual([]);
  await succeed("status", "--check");
});

test("a link that drops large packets is named as that, and leaves its ends ready", async () => {
  let bytesMax = Number.POSITIVE_INFINITY;
  const { cluster, run, succeed, examine, idOf } = await start(
    onSecond(({ env, ...options }) => {
      const call: Transport["call"] = async (request) => {
        const isLost = request.url.endsWith(":3") && request.body.length > bytesMax;
        if (!isLost) return await env.transport.call(request);
        await sleep(env.clock, request.timeoutMs);
        throw new TransportError("Timed out", { sent: true });
      };
      return { ...options, env: { ...env, transport: { call } } };
    }),
  );
  bytesMax = 1_300;
  await cluster.pass(55_000);
  const cut = `cannot reach ${idOf(2)} (http://10.0.0.3:3) with large packets (MTU)`;
  expect(await examine()).toEqual([
    `serious links: Member ${idOf(1)} (http://10.0.0.2:2) ${cut}, although both ends are up`,
  ]);
  expect((await run("doctor")).out).toContain("ping -c 3 -M do -s 1472 10.0.0.3\n");
  expect(await run("status", "--check")).toMatchObject({
    code: 1,
    err: expect.stringContaining(cut),
  });
  for (const at of [1, 2]) {
    expect((await cluster.settle(cluster.live.fetch("/readyz", {}, at))).status).toBe(200);
  }
  bytesMax = Number.POSITIVE_INFINITY;
  await cluster.pass(20_000);
  await succeed("status", "--check");
});
