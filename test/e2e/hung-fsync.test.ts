/** A real node whose fsync hangs until the test ends it. Every response here proves that the event loop ran meanwhile. */

import { expect, test } from "bun:test";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { buildShim, hangFsync, shimEnvironment } from "../support/harness/power-files.ts";
import { ask, askWhenReady, jsonOf, type Reply, until } from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";

const HAS_COMPILER = spawnSync("cc", ["--version"]).status === 0;

function adminToken(cluster: ServeCluster): string {
  const [command, ...prefix] = gyreCommand("node");
  const create = ["token", "create", "operator", "--allow", "admin", "--url", cluster.node(0).url];
  const words = [...prefix, ...create, "--cluster-secret-file", cluster.secretFile];
  return execFileSync(command, words, { encoding: "utf8", stdio: "pipe" }).trim();
}

function outcomeOf(reply: Reply): [number, unknown] {
  return [reply.status, jsonOf<{ indeterminate?: boolean }>(reply).indeterminate];
}

test.skipIf(!HAS_COMPILER || E2E_RUNTIME !== "node")(
  "during a hung fsync reads go on, and writes and administration end as indeterminate",
  async () => {
    const shims = mkdtempSync(join(tmpdir(), "gyre-power-"));
    const cluster = new ServeCluster({
      nodes: 1,
      regions: ["eu"],
      flags: ["--request-timeout-ms", "1500"],
      environment: shimEnvironment(buildShim(shims)),
    });
    try {
      await cluster.start();
      const { url } = cluster.node(0);
      await askWhenReady(`${url}/v1/kv/default/old`, { method: "PUT", body: "durable" });
      const headers = {
        authorization: `Bearer ${adminToken(cluster)}`,
        "content-type": "application/json",
      };
      const get = (path: string): Promise<Reply> => ask(url + path, { headers });
      const send = (method: string, path: string, body: object = {}): Promise<Reply> =>
        ask(url + path, { method, body: JSON.stringify(body), headers });
      const token = (name: string) => ({
        name,
        grants: [{ allow: ["read"], namespace: "default" }],
      });
      const { id } = jsonOf<{ id: string }>(await send("POST", "/v1/tokens", token("early")));
      const hang = hangFsync(cluster.dataOf(0), false);
      const first = send("PUT", "/v1/kv/default/first");
      await until("the fsync to hang", () => hang.hasBegun() || undefined);
      const replies = await Promise.all([
        first,
        ask(`${url}/v1/tokens/${id}`, { method: "DELETE", headers }),
        ...["a", "b", "c"].map((name) => send("POST", "/v1/tokens", token(name))),
        send("PUT", "/v1/kv/default/second"),
        send("PUT", "/v1/namespaces/late"),
      ]);
      expect(replies.map(outcomeOf)).toEqual(replies.map(() => [503, true]));
      expect((await get("/livez")).status).toBe(200);
      expect((await get("/v1/kv/default/old")).body.toString()).toBe("durable");
      const hidden = await Promise.all(["/v1/kv/default/first", "/v1/tokens"].map(get));
      expect(hidden.map(({ status }) => status)).toEqual([503, 503]);
      hang.end();
      await until(
        "the write to show",
        async () => (await get("/v1/kv/default/first")).status === 200 || undefined,
      );
    } finally {
      await cluster.close();
      rmSync(shims, { recursive: true, force: true });
    }
  },
);
