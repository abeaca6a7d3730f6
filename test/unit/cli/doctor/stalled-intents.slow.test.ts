/** What an operator sees of a transaction that cannot be resolved, on whole nodes in virtual time. */
import { expect, spyOn, test } from "bun:test";
import { Intents } from "../../../../src/replication/atomic/intents.ts";
import { start } from "../../../support/examined-cluster.ts";

/** An intent counts as stalled after a message lifetime. */
const LIFE_MS = 8_000;

test("doctor, explain, the metrics and the log show a stalled intent until its primary responds", async () => {
  const logged: unknown[] = [];
  const { cluster, succeed, examine, environment } = await start((options) => {
    const warn = (event: string, fields?: object): void => {
      if (event === "intent-stalled") logged.push(fields);
    };
    const env = { ...options.env, logger: { ...options.env.logger, warn } };
    return { ...options, env, config: { ...options.config, messageLifeMs: LIFE_MS } };
  });
  await succeed(
    "namespace",
    "create",
    "app",
    "--kind",
    "atomic",
    "--transactions",
    "true",
    "--yes",
  );
  const authorization = `Bearer ${environment["GYRE_TOKEN"]?.trim()}`;
  const headers = { authorization, "content-type": "application/json" };
  const metrics = () =>
    cluster.settle(cluster.live.fetch("/metrics", { headers }).then((got) => got.text()));
  const { send } = Intents.prototype;
  const failing = spyOn(Intents.prototype, "send");
  failing.mockImplementation(function (this: Intents, key, step, budget) {
    if (key.text === "primary") return Promise.resolve({ status: "overloaded" });
    return send.call(this, key, step, budget);
  } as typeof send);
  try {
    const ops = ["primary", "locked"].map((key) => ({ op: "put", key, value: "dg==" }));
    const request = { method: "POST", headers, body: JSON.stringify({ ops }) };
    await cluster.settle(cluster.live.fetch("/v1/transaction/app", request));
    await cluster.pass(LIFE_MS + 4_000);
    expect(await examine()).toEqual([
      expect.stringMatching(/^serious transactions: .*(1 key on .*){3}/),
    ]);
    expect(await metrics()).toMatch(/^gyre_transaction_stalled_intents 1$/m);
    const explained = await succeed("explain", "locked", "-n", "app");
    expect(explained.match(/holds the lock of a transaction that began at 2/g)).toHaveLength(3);
    expect(explained).not.toContain("primary");
    expect(logged).toMatchObject(new Array(3).fill({ key: "locked", primary: "primary" }));
  } finally {
    failing.mockRestore();
  }
  await cluster.pass(6_000);
  expect(await examine()).toEqual([]);
  expect(await metrics()).toMatch(/^gyre_transaction_pending_rows 0$/m);
});
