/** TLS between real nodes: switching a cluster of the released program under write load, and a wrong authority. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { createClient } from "../../src/client/client.ts";
import { makeAsDocumented, makeAuthority, makeCertificate } from "../support/certificates.ts";
import { gyreCommand } from "./dev-cluster.ts";
import { takeReleased } from "./released-program.ts";
import { until } from "./requests.ts";
import { ServeCluster } from "./serve-cluster.ts";

setDefaultTimeout(300_000);

const RUNTIMES = ["node", "bun", "node"] as const;
const released = takeReleased();
afterAll(() => released?.remove());

/** Peers back off from a failed node for a moment, even after it is back. Wait for that before the next restart. */
async function untilAllTakePart({ nodes }: ServeCluster): Promise<void> {
  for (const { url } of nodes) {
    await until(`${url} to reach all others`, async () => {
      const put = await fetch(`${url}/v1/kv/default/all?w=3`, { method: "PUT", body: "here" });
      await put.arrayBuffer();
      return put.status === 204 ? true : undefined;
    });
  }
}

test("a running cluster is switched to TLS between its nodes without a refused request", async () => {
  const programs = RUNTIMES.map((runtime) => released?.command(runtime) ?? gyreCommand(runtime));
  // A busy machine may take longer than a client would wait.
  const flags = ["--request-timeout-ms", "30000"];
  const program = (index: number) => programs[index] ?? [];
  const cluster = new ServeCluster({ nodes: 3, regions: ["eu", "us", "ap"], flags, program });
  const plainly = async (index: number): Promise<number> =>
    (await fetch(cluster.peerUrlOf(index), { method: "POST", body: "" })).status;
  let isRunning = true;
  try {
    await cluster.start();
    const { directory } = cluster;
    makeAuthority(directory, "ca");
    makeCertificate(directory, "peer", "ca");
    let written = 0;
    let restarting = -1;
    const writing = (async () => {
      for (let step = 0; isRunning; step++) {
        const index = step % RUNTIMES.length;
        if (index === restarting) continue;
        const url = `${cluster.node(index).url}/v1/kv/default/key-${written}`;
        const headers = { "idempotency-key": String(written) };
        const sent = fetch(url, { method: "PUT", body: `value ${written}`, headers });
        const put = await sent.catch(() => undefined);
        const text = (await put?.text()) ?? "";
        // Retry if the node is now being restarted, or had stalled on a busy machine and did nothing.
        if (index === restarting || text.includes('"not_ready"')) continue;
        expect([put?.status, text]).toEqual([204, ""]);
        written++;
      }
    })();
    const restartEach = async (): Promise<void> => {
      for (const [index, runtime] of RUNTIMES.entries()) {
        programs[index] = gyreCommand(runtime);
        restarting = index;
        await cluster.node(index).stop();
        await cluster.restart(index);
        await cluster.untilAllUp();
        await untilAllTakePart(cluster);
        restarting = -1;
      }
    };
    flags.push("--peer-cert", `${directory}/peer.pem`, "--peer-key", `${directory}/peer.key`);
    flags.push("--peer-ca", `${directory}/ca.pem`, "--peer-allow-plain");
    await Promise.race([restartEach(), writing]);
    expect(await plainly(0)).toBe(404);
    flags.pop();
    await Promise.race([restartEach(), writing]);
    isRunning = false;
    await writing;
    expect(written).toBeGreaterThan(10);
    for (const [index, { url }] of cluster.nodes.entries()) {
      const here = createClient({ endpoints: url });
      expect(await here.getText(`key-${written - 1}`)).toBe(`value ${written - 1}`);
      expect(await plainly(index)).toBe(426);
    }
  } finally {
    isRunning = false;
    await cluster.close();
  }
});

test("a member that restarts with certificates of another authority is not ready, and says why", async () => {
  const flags: string[] = [];
  const cluster = new ServeCluster({ nodes: 3, regions: ["eu"], flags });
  const use = (name: string): void => {
    const at = `${cluster.directory}/${name}`;
    makeAsDocumented(at);
    flags.length = 0;
    flags.push(
      "--peer-cert",
      `${at}/node.pem`,
      "--peer-key",
      `${at}/node.key`,
      "--peer-ca",
      `${at}/ca.pem`,
    );
  };
  try {
    use("ours");
    await cluster.start();
    await cluster.node(2).stop();
    use("theirs");
    const stranger = await cluster.restartFor(2, 0);
    const reason = await until("the reason at /readyz", async () => {
      const text = await fetch(`${stranger.url}/readyz`).then(
        (response) => response.text(),
        String,
      );
      return text.includes("TLS fails with every peer") ? text : undefined;
    });
    expect(reason).toContain("is not signed by an authority in this node's --peer-ca");
    const member = cluster.node(0);
    await until("a member to log it", () => member.output.includes("peer-tls-failed") || undefined);
    expect((await fetch(`${member.url}/readyz`)).status).toBe(200);
    const metrics = await (await fetch(`${member.url}/metrics`)).text();
    const { validTo } = new X509Certificate(readFileSync(`${cluster.directory}/ours/node.pem`));
    expect(metrics).toContain(
      `gyre_peer_certificate_expiry_timestamp_seconds ${Date.parse(validTo) / 1000}\n`,
    );
    expect(metrics).toMatch(/^gyre_peer_tls_failures_total [1-9]/m);
  } finally {
    await cluster.close();
  }
});
