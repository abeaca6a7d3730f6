/** The real command on each runtime, with a bucket that is behind a proxy, has a private authority, or is silent. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createServer as createSecureServer } from "node:https";
import { type AddressInfo, connect, type Server } from "node:net";
import { join } from "node:path";
import process from "node:process";
import { makeAuthority, makeCertificate } from "../support/certificates.ts";
import { createFakePlatform } from "../support/cli-platform.ts";
import { FakeS3 } from "../support/fake-s3.ts";
import { gyreCommand, RUNTIMES } from "../support/harness/dev-cluster.ts";
import { measureCommand } from "../support/harness/measured-command.ts";
import { askWhenReady } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

const cluster = new ServeCluster({ nodes: 1, regions: ["a"], flags: ["--partitions", "16"] });
const { directory } = cluster;
makeAuthority(directory, "ca");
makeCertificate(directory, "s3", "ca", {}, "IP:127.0.0.1");
const [key, cert] = ["s3.key", "s3.pem"].map((name) => readFileSync(join(directory, name)));

const inMemory = createFakePlatform();
new FakeS3().attach(inMemory);
/** A request for which this returns true gets no response. */
let swallows = (_method: string, _target: string): boolean => false;
const bucket = createSecureServer({ key, cert }, async (request, response) => {
  const { method = "", url: target = "" } = request;
  const body = Buffer.concat(await Array.fromAsync(request));
  if (swallows(method, target)) return;
  const url = `${inMemory.environment["AWS_ENDPOINT_URL"]}${target}`;
  const headers = request.headers as Record<string, string>;
  const served = await inMemory.fetch(url, { method, headers, body });
  response.writeHead(served.status).end(Buffer.from(await served.arrayBuffer()));
});
const tunnels: string[] = [];
const proxy = createServer().on("connect", ({ url = "" }, socket) => {
  tunnels.push(url);
  const onward = connect(portOf(bucket), "127.0.0.1");
  for (const end of [socket, onward]) end.on("error", () => undefined);
  socket.write("HTTP/1.1 200 OK\r\n\r\n");
  socket.pipe(onward).pipe(socket);
});

function portOf(server: Server): number {
  return (server.address() as AddressInfo).port;
}

function environmentWith(more: object = {}): Record<string, string> {
  return {
    AWS_ENDPOINT_URL: `https://127.0.0.1:${portOf(bucket)}`,
    AWS_CA_BUNDLE: "ca.pem",
    AWS_ACCESS_KEY_ID: "id",
    AWS_SECRET_ACCESS_KEY: "secret",
    GYRE_URL: cluster.node(0).url,
    HTTPS_PROXY: `http://127.0.0.1:${portOf(proxy)}`,
    https_proxy: "",
    NO_PROXY: "",
    no_proxy: "",
    DENO_NO_UPDATE_CHECK: "1",
    ...more,
  };
}

beforeAll(async () => {
  for (const server of [bucket, proxy]) await once(server.listen(0, "127.0.0.1"), "listening");
  await cluster.start();
  await askWhenReady(`${cluster.node(0).url}/v1/kv/default/a`, { method: "PUT", body: "1" });
});

afterAll(async () => {
  for (const server of [bucket, proxy]) server.close().closeAllConnections();
  await cluster.close();
});

describe.each([...RUNTIMES])("on %s", (runtime) => {
  const place = `s3://bucket/${runtime}`;
  const backup = ["backup", "--cluster", place];
  const gyre = async (code: number, argv: readonly string[], more = {}): Promise<string> =>
    (await measureCommand(runtime, argv, { code, directory, environment: environmentWith(more) }))
      .output;

  test("the bucket is reached through the proxy, unless NO_PROXY names it", async () => {
    [swallows, tunnels.length] = [() => false, 0];
    await gyre(0, [...backup, "--new-repository"]);
    expect(new Set(tunnels.splice(0))).toEqual(new Set([`127.0.0.1:${portOf(bucket)}`]));
    await gyre(0, ["verify", place], { NO_PROXY: "127.0.0.0/8" });
    expect(tunnels).toEqual([]);
    expect(await gyre(1, backup, { AWS_CA_BUNDLE: "" })).toContain("set AWS_CA_BUNDLE");
  });

  test("a silent bucket times out", async () => {
    swallows = () => true;
    const list = ["backup", "--list", place, "--timeout-ms", "300", "--retry-seconds", "0"];
    expect(await gyre(3, list)).toContain("stalled for 300 ms");
  });

  test.each([
    [0, "PUT", [...backup, "--every", "1h"]],
    [1, ".000001.", ["restore", place, "--namespace", "default", "--into", runtime]],
  ])("SIGTERM ends with %i a command that waits for %s", async (code, request, argv) => {
    const [command, ...entry] = gyreCommand(runtime);
    const child = spawn(command, [...entry, ...argv, "--timeout-ms", "3600000"], {
      cwd: directory,
      env: { ...process.env, ...environmentWith() },
      stdio: "ignore",
      timeout: 100_000,
      killSignal: "SIGKILL",
    });
    swallows = (method, target) => `${method} ${target}`.includes(request) && child.kill("SIGTERM");
    expect([await once(child, "close"), child.killed]).toEqual([[code, null], true]);
  });
});
