/** A node with a low limit on open files, and more connections than that. */
import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { Agent, request } from "node:http";
import { connect, type Socket } from "node:net";
import { commandOf, gyreCommand } from "../support/harness/dev-cluster.ts";
import { until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

const FILES_MAX = 160;
const LARGE = Buffer.alloc(1 << 20, "v");
const KEY = "/v1/kv/default/large";
const NAMED = /^503 .*run out of file descriptors.*Raise the limit on open files/s;

function limited(command: readonly string[], filesMax = FILES_MAX): string[] {
  return ["sh", "-c", `ulimit -n ${filesMax} && exec "$@"`, "sh", ...command];
}

/** Returns the status, followed by the body of an error. The agent keeps one connection, opened in good times. */
function send(agent: Agent, method: string, url: string, body?: Buffer): Promise<string> {
  return new Promise((resolve, reject) => {
    const sent = request(url, { agent, method }, async (response) => {
      const text = Buffer.concat(await response.toArray()).toString();
      const { statusCode = 0 } = response;
      resolve(statusCode < 300 ? String(statusCode) : `${statusCode} ${text}`);
    });
    sent.on("error", reject).end(body);
  });
}

function flood(url: string): Socket[] {
  return Array.from({ length: FILES_MAX }, () =>
    connect(Number(new URL(url).port), "127.0.0.1")
      .on("error", () => undefined)
      .resume(),
  );
}

for (const runtime of ["node", "bun", "deno"] as const) {
  test(`a node on ${runtime} names a lack of file descriptors, and recovers`, async () => {
    const flags = ["--warm-up-ms", "0", "--request-timeout-ms", "2000"];
    const program = () => limited(gyreCommand(runtime));
    const cluster = new ServeCluster({ nodes: 1, regions: ["eu"], program, flags });
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const sockets: Socket[] = [];
    try {
      await cluster.start();
      const node = cluster.node(0);
      const ask = (method: string, path: string, body?: Buffer) =>
        send(agent, method, node.url + path, body);
      const logged = (event: string) =>
        until(event, async () => node.output.includes(`"${event}"`) || undefined);
      expect(await ask("PUT", KEY, LARGE)).toBe("204");
      // Bun cannot limit its connections.
      if (runtime !== "bun") {
        sockets.push(...flood(node.url));
        await logged("client-listener-failed");
        expect(node.output).toMatch(/Cannot accept more than \d+ client connections/);
        expect(await ask("GET", KEY)).toBe("200");
      }
      sockets.push(...flood(cluster.peerUrlOf(0)));
      // Bun accepts a connection only once it has sent something.
      if (runtime === "bun") for (const socket of sockets) socket.write("POST / HTTP/1.1\r\n");
      await logged("out-of-file-descriptors");
      expect(await ask("PUT", "/v1/kv/default/small", Buffer.from("v"))).toBe("204");
      expect(await ask("GET", KEY)).toMatch(NAMED);
      expect(await ask("POST", "/v1/backups")).toMatch(NAMED);
      expect(await ask("PUT", KEY, LARGE)).toMatch(NAMED);
      for (const socket of sockets) socket.destroy();
      await until(
        "a get",
        async () => (await ask("GET", KEY).catch(String)) === "200" || undefined,
      );
      expect(await node.stop()).toBe(0);
      expect(node.output).not.toMatch(/request-failed|value-damaged/);
    } finally {
      for (const socket of sockets) socket.destroy();
      agent.destroy();
      await cluster.close();
    }
  });
}

test("a node with too few file descriptors to start says so", () => {
  const script = `
    import { openSync, closeSync } from "node:fs";
    const { createNode } = await import("./runtimes/embedded.ts");
    await import("./runtimes/startup/parts-node.ts");
    const files = [];
    try { for (;;) files.push(openSync("/dev/null")); } catch {}
    for (const file of files.slice(0, 4)) closeSync(file);
    await createNode({ data: "/dev/null/unused" }).catch((error) => console.log(error.message));`;
  const node = commandOf("node", "runtimes/embedded.ts").slice(0, -1);
  // Loading the sources opens many files at once. The script uses up what the limit leaves.
  const [shell = "", ...args] = limited(node, 2_048);
  const { stdout } = spawnSync(shell, [...args, "--input-type=module", "-e", script], {
    cwd: new URL("../..", import.meta.url),
    encoding: "utf8",
  });
  expect(stdout).toMatch(/^Cannot start the node: The process has run out of file descriptors/);
});
