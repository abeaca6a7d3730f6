/** TLS between real nodes: each switch and a rotation under write load, a wrong secret and a wrong authority. */
import { afterAll, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { createNode, type EmbeddedNode } from "../../runtimes/embedded.ts";
import { createClient } from "../../src/client/client.ts";
import { NO_EXPIRY_MS } from "../../src/env/peer-tls-status.ts";
import { makeAsDocumented, makeAuthority, makeCertificate } from "../support/certificates.ts";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { takeReleased } from "../support/harness/released-program.ts";
import { until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import type { ServeNode } from "../support/harness/serve-node.ts";

const RUNTIMES = ["node", "bun", "node"] as const;
const REGIONS = ["eu", "us", "ap"];
const AUTO = ["--peer-tls", "auto"];
/** A busy machine may take longer than a client would wait. */
const PATIENT = ["--request-timeout-ms", "30000"];
/** Between puts. Without it, they take the processor time that the restarts need. */
const PAUSE_MS = 50;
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

/** By the event: a peer that stops right after a handshake causes a `peer-tls-failed` whose reason has the same word. */
function refusalsOf({ output }: ServeNode): string[] {
  return output.split("\n").filter((line) => line.includes('"event":"peer-tls-refused"'));
}

/** Applies each change with a rolling restart, while puts go to the other nodes. Every put must succeed. */
async function rollUnderLoad(
  cluster: ServeCluster,
  changes: readonly (() => unknown)[],
): Promise<void> {
  let isRunning = true;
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
      await sleep(PAUSE_MS);
    }
  })();
  const restartEach = async (): Promise<void> => {
    for (const index of RUNTIMES.keys()) {
      restarting = index;
      await cluster.node(index).stop();
      await cluster.restart(index);
      await cluster.untilAllUp();
      await untilAllTakePart(cluster);
      restarting = -1;
    }
  };
  try {
    for (const change of changes) {
      await change();
      await Promise.race([restartEach(), writing]);
      expect(cluster.nodes.flatMap(refusalsOf)).toEqual([]);
    }
  } finally {
    isRunning = false;
  }
  await writing;
  expect(written).toBeGreaterThan(10);
  for (const [index, { url }] of cluster.nodes.entries()) {
    const here = createClient({ endpoints: url });
    expect(await here.getText(`key-${written - 1}`)).toBe(`value ${written - 1}`);
    expect(await plainStatus(cluster, index)).toBe(426);
  }
}

async function plainStatus(cluster: ServeCluster, index: number): Promise<number> {
  return (await fetch(cluster.peerUrlOf(index), { method: "POST", body: "" })).status;
}

function untilCutOff({ url }: ServeNode): Promise<string> {
  return until("the reason at /readyz", async () => {
    const text = await fetch(`${url}/readyz`).then((response) => response.text(), String);
    return text.includes("TLS fails with every peer") ? text : undefined;
  });
}

test("a running cluster is switched to certificates, and on to auto, without a refused request", async () => {
  let commandOf = released?.command ?? gyreCommand;
  const flags = [...PATIENT];
  const program = (index: number) => commandOf(RUNTIMES[index] ?? "node");
  const cluster = new ServeCluster({ nodes: 3, regions: REGIONS, flags, program });
  try {
    await cluster.start();
    commandOf = gyreCommand;
    const { directory } = cluster;
    makeAuthority(directory, "ca");
    makeCertificate(directory, "peer", "ca");
    const files = [
      ...["--peer-cert", `${directory}/peer.pem`, "--peer-key", `${directory}/peer.key`],
      ...["--peer-ca", `${directory}/ca.pem`],
    ];
    const use = (...tls: string[]) => flags.splice(PATIENT.length, flags.length, ...tls);
    await rollUnderLoad(cluster, [
      () => use(...files, "--peer-allow-plain"),
      async () => {
        expect(await plainStatus(cluster, 0)).toBe(404);
        use(...files);
      },
      () => use(...files, ...AUTO),
      () => use(...AUTO),
    ]);
  } finally {
    await cluster.close();
  }
});

test("a cluster switches to auto and rotates its secret without a refused request, and the old secret is out", async () => {
  const flags = [...PATIENT];
  const program = (index: number) => gyreCommand(RUNTIMES[index] ?? "node");
  const cluster = new ServeCluster({ nodes: 3, regions: REGIONS, flags, program });
  try {
    await cluster.start();
    const [old, next] = [readFileSync(cluster.secretFile, "utf8"), `${"5a".repeat(32)}\n`];
    const secrets = (text: string) => writeFileSync(cluster.secretFile, text);
    await rollUnderLoad(cluster, [
      // The two share their restarts, which take most of the time.
      () => {
        flags.push(...AUTO, "--peer-allow-plain");
        secrets(old + next);
      },
      () => {
        flags.pop();
        secrets(next + old);
      },
      () => secrets(next),
    ]);
    await cluster.node(1).stop();
    secrets(old);
    const stranger = await cluster.restartFor(1, 0);
    expect(await untilCutOff(stranger)).toContain("the peer has another cluster secret");
    for (const node of cluster.nodes) {
      const hasLogged = () => node.output.includes("has another cluster secret") || undefined;
      await until(`${node.name} to log the cause`, hasLogged);
    }
    const { url } = cluster.node(0);
    expect((await fetch(`${url}/readyz`)).status).toBe(200);
    expect(await (await fetch(`${url}/metrics`)).text()).toContain(
      `gyre_peer_certificate_expiry_timestamp_seconds ${NO_EXPIRY_MS / 1000}\n`,
    );
  } finally {
    await cluster.close();
  }
});

test("a cluster forms with auto, and an embedded node joins it", async () => {
  const program = (index: number) => gyreCommand(RUNTIMES[index] ?? "node");
  const cluster = new ServeCluster({ nodes: 2, regions: ["eu"], flags: AUTO, program });
  let embedded: EmbeddedNode | undefined;
  try {
    await cluster.start();
    expect(await plainStatus(cluster, 0)).toBe(426);
    embedded = await createNode({
      data: `${cluster.directory}/embedded`,
      role: "gateway",
      region: "eu",
      join: cluster.peerUrlOf(1),
      peerListen: `127.0.0.1:${(await freePorts(1))[0]}`,
      clusterSecretFile: cluster.secretFile,
      peerTls: "auto",
    });
    await embedded.ready();
    await embedded.client().put("key", "value");
    expect(await createClient({ endpoints: cluster.node(0).url }).getText("key")).toBe("value");
  } finally {
    await embedded?.close();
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
    const reason = await untilCutOff(stranger);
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
