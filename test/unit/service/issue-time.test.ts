import { afterAll, beforeAll, expect, test } from "bun:test";
import { WatchCluster } from "../../support/watch-cluster.ts";

let cluster: WatchCluster;
beforeAll(async () => {
  cluster = await WatchCluster.start();
  await cluster.send("PUT", "/v1/namespaces/exact", { kind: "atomic", transactions: true });
  await cluster.pass(3_000);
});
afterAll(() => cluster.stop());

type Write = (issuedMs: number) => readonly [method: string, target: string, body?: object];

const WRITES: Readonly<Record<string, Write>> = {
  put: () => ["PUT", "/v1/kv/exact/k", {}],
  delete: () => ["DELETE", "/v1/kv/exact/k"],
  add: () => ["POST", "/v1/kv/exact/k?add=1"],
  transaction: () => [
    "POST",
    "/v1/transaction/exact",
    { ops: [{ op: "put", key: "k", value: "dg==" }] },
  ],
  "item of a batch": (issuedMs) => [
    "POST",
    "/v1/batch/exact",
    { ops: [{ op: "put", key: "k", value: "dg==", idempotencyKey: "own", issued: issuedMs }] },
  ],
};

async function problemOf(write: Write, issuedMs: number): Promise<Record<string, unknown>> {
  const [method, target, body] = write(issuedMs);
  const isBatch = target.startsWith("/v1/batch");
  const headers = {
    "content-type": "application/json",
    ...(!isBatch && { "idempotency-key": "own", "gyre-issued": String(issuedMs) }),
  };
  const init = { method, headers, body: body === undefined ? null : JSON.stringify(body) };
  const response = await cluster.nodes.settle(cluster.nodes.live.fetch(target, init));
  const json = await response.json();
  return isBatch ? json.results[0].error : json;
}

test.each(Object.entries(WRITES))(
  "a refused %s names the unit only if its issue time looks like seconds",
  async (_, write) => {
    const nowMs = Math.floor(cluster.nodes.clock.wallMs());
    const late = await problemOf(write, nowMs - 30 * 86_400_000);
    expect(late).toMatchObject({ code: "receipt_dropped" });
    expect(late["detail"]).not.toContain("milliseconds");
    // Clients recover by the code and the fields.
    expect(await problemOf(write, Math.floor(nowMs / 1000))).toEqual({
      ...late,
      horizonMs: expect.any(Number),
      ...("requestId" in late && { requestId: expect.any(String) }),
      detail: expect.stringMatching(/looks like seconds.*milliseconds/),
    });
  },
);
