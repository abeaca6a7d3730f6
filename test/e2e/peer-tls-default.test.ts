/** The default of TLS between real nodes. The campaign `peer-tls` adds the upgrade, load and a capture. */
import { expect, test } from "bun:test";
import { gyreCommand, type Runtime } from "../support/harness/dev-cluster.ts";
import { until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

test("a node on Deno needs --peer-tls off, and plaintext ends for good once it has TLS", async () => {
  let second: [Runtime, ...string[]] = ["deno", "GYRE_PEER_TLS=off"];
  const program = (index: number): string[] => {
    const [runtime, ...variables] = index === 0 ? (["node"] as const) : second;
    // This address leads to loopback, but a node does not take it for that.
    const url = cluster.peerUrlOf(index).replace("127.0.0.1", "[::ffff:7f00:1]");
    return ["env", `GYRE_ADVERTISE_PEER=${url}`, ...variables, ...gyreCommand(runtime)];
  };
  const flags = ["--gossip-interval-ms", "200"];
  const cluster: ServeCluster = new ServeCluster({ nodes: 2, regions: ["eu"], flags, program });
  const refusesPlain = async (index: number): Promise<boolean> =>
    (await fetch(cluster.peerUrlOf(index), { method: "POST", body: "" })).status === 426;
  try {
    await cluster.start();
    await cluster.node(1).stop();
    second = ["deno"];
    const refused = await cluster.restartFor(1, 0);
    await refused.ended;
    expect(refused.output).toContain("give it --peer-tls off");
    expect(await refusesPlain(0)).toBe(false);

    second = ["bun"];
    await cluster.restart(1);
    for (const index of [0, 1])
      await until("plaintext to end", async () => (await refusesPlain(index)) || undefined);

    // Alone, it hears of no member that could make it switch again.
    for (const node of cluster.nodes) await node.stop();
    const alone = await cluster.restartFor(0, 0);
    await until("it to listen", () => alone.output.includes("node-listening") || undefined);
    expect(await refusesPlain(0)).toBe(true);
  } finally {
    await cluster.close();
  }
});
