/** Connection handling on each runtime, with pooled, proxied, slow and disconnected clients. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { Agent, request } from "node:http";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gyreCommand, RUNTIMES } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { ServeNode } from "../support/harness/serve-node.ts";
import { rawHead, sendRaw } from "./support/raw-http.ts";

const KV = "/v1/kv/default";
const MIB = 1 << 20;
const directory = mkdtempSync(join(tmpdir(), "gyre-connections-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

interface Upload {
  readonly path: string;
  readonly bytes: number;
  readonly headers?: Readonly<Record<string, string | number>>;
}

/** Uploads as fast as the server reads. Resolves with the response status. */
function upload(url: string, agent: Agent, { path, bytes, headers = {} }: Upload): Promise<number> {
  return new Promise((resolve, reject) => {
    const req = request(url + path, { method: "PUT", agent, headers }, (response) => {
      response.resume().on("end", () => resolve(response.statusCode ?? 0));
    });
    req.on("error", reject);
    const chunk = new Uint8Array(MIB / 16);
    let sent = 0;
    const write = (): void => {
      while (sent < bytes) {
        sent += chunk.length;
        if (!req.write(chunk)) {
          req.once("drain", write);
          return;
        }
      }
      req.end();
    };
    write();
  });
}

function get(url: string, agent: Agent): Promise<number> {
  return new Promise((resolve, reject) => {
    const req = request(url, { agent }, (response) => {
      response.resume().on("end", () => resolve(response.statusCode ?? 0));
    });
    req.on("error", reject).end();
  });
}

describe.each(RUNTIMES)("a node on %s", (runtime) => {
  let node: ServeNode;
  let url = "";
  let healthUrl = "";

  beforeAll(async () => {
    const [port = 0, peerPort = 0, healthPort = 0] = await freePorts(3);
    healthUrl = `http://127.0.0.1:${healthPort}`;
    url = `http://127.0.0.1:${port}`;
    node = new ServeNode(runtime, url, gyreCommand(runtime), [
      ...["--data", join(directory, runtime), "--listen", `127.0.0.1:${port}`],
      ...["--peer-listen", `127.0.0.1:${peerPort}`, "--log-format", "json"],
      ...["--health-listen", `127.0.0.1:${healthPort}`],
    ]);
    await node.ready(60_000);
  });
  afterAll(() => node.stop());

  // Regression: the client's next request hung, or its connection was reset.
  test("responds to a pooled client's rejected upload, and to its next request", async () => {
    const length = { "content-length": 20 * MIB };
    const refused: readonly (readonly [number, Upload])[] = [
      [413, { path: `${KV}/a`, bytes: 40 * MIB }],
      [413, { path: `${KV}/a`, bytes: 70 * MIB, headers: { "content-length": 70 * MIB } }],
      [404, { path: "/v1/kv/typo/a", bytes: 20 * MIB, headers: length }],
      [
        415,
        { path: `${KV}/a`, bytes: 20 * MIB, headers: { ...length, "content-encoding": "gzip" } },
      ],
    ];
    for (const [status, one] of refused) {
      const agent = new Agent({ keepAlive: true, maxSockets: 1 });
      const statuses = [await upload(url, agent, one), await get(`${url}/livez`, agent)];
      agent.destroy();
      expect([one.path, ...statuses]).toEqual([one.path, status, 200]);
    }
    expect((await fetch(`${url}${KV}/a`)).status).toBe(404);
  });

  test("rejects a body with a gzip transfer encoding", async () => {
    const head = rawHead("PUT", `${KV}/coded`, ["transfer-encoding: gzip, chunked"]);
    const response = await sendRaw(url, [`${head}5\r\nCODED\r\n0\r\n\r\n`]);
    expect(response.status).toBe(runtime === "bun" ? 400 : 501);
    expect((await fetch(`${url}${KV}/coded`)).status).toBe(404);
  });

  // Bun sends 100 Continue before the node sees the request.
  test.skipIf(runtime === "bun")("skips 100 Continue for a rejected request", async () => {
    const put = (path: string, bytes: number, ...more: string[]) =>
      rawHead("PUT", path, ["Expect: 100-Continue", `content-length: ${bytes}`, ...more]);
    for (const [status, head] of [
      [413, put(`${KV}/a`, 30 * MIB)],
      [404, put("/v1/kv/typo/a", 5)],
      [415, put(`${KV}/a`, 5, "content-encoding: gzip")],
      [400, put(`${KV}/a?ttl=soon`, 5)],
      [100, put(`${KV}/a`, 5)],
    ] as const) {
      expect([head, (await sendRaw(url, [head])).status]).toEqual([head, status]);
    }
  });

  test("accepts an absolute URL as the request target, unless it names another host", async () => {
    expect((await sendRaw(url, [rawHead("GET", `${url}/livez`)])).status).toBe(200);
    // Bun exposes only the Host header. Real clients send the same host in both (RFC 9112, section 3.2.2).
    const status = runtime === "bun" ? 200 : 403;
    const other = await sendRaw(url, [rawHead("GET", "http://rebound.example/livez")]);
    expect(other.status).toBe(status);
  });

  test("serves health checks on a separate listener, for any host name", async () => {
    for (const path of ["/livez", "/readyz", "/metrics"]) {
      const response = await fetch(healthUrl + path, { headers: { host: "gyre.example" } });
      expect([path, response.status]).toEqual([path, 200]);
      const here = await fetch(url + path);
      expect(response.headers.get("content-type")).toBe(here.headers.get("content-type"));
      expect((await response.text()).length).toBeGreaterThan(2);
    }
    expect((await fetch(`${healthUrl}${KV}/a`)).status).toBe(404);
  });

  // Regression: Deno exited with BadResource and left the lock file.
  test("stops cleanly while one client reads a response and another has stalled", async () => {
    // Twice what the socket buffers hold.
    const value = new Uint8Array(10 * MIB);
    expect((await fetch(`${url}${KV}/long`, { method: "PUT", body: value })).status).toBe(204);
    const port = Number(new URL(url).port);
    const begin = async (bytesFirst: number) => {
      const socket = connect(port, "127.0.0.1").on("error", () => undefined);
      socket.write(rawHead("GET", `${KV}/long`));
      let bytes = 0;
      await new Promise<void>((resolve) => {
        socket.on("data", function read(chunk: Buffer) {
          bytes += chunk.length;
          if (bytes < bytesFirst) return;
          socket.pause().off("data", read);
          resolve();
        });
      });
      return { socket, bytes };
    };
    // A busy node sends as little as 6 MiB within the grace period, because it pauses between pieces.
    const [idler, reader] = [await begin(1), await begin(4.5 * MIB)];
    const stopped = node.stop();
    while (!node.output.includes("node-stopping")) await new Promise((wake) => setTimeout(wake, 5));
    reader.socket.on("data", (chunk: Buffer) => {
      reader.bytes += chunk.length;
    });
    const ended = new Promise((resolve) => reader.socket.on("close", resolve));
    reader.socket.resume();
    expect(await stopped).toBe(0);
    await ended;
    idler.socket.destroy();
    expect(reader.bytes).toBeGreaterThan(value.length);
    expect(node.output).toContain("node-stopped");
    expect(node.output).not.toContain('"level":"error"');
  });
});
