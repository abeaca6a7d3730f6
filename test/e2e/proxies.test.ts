/** Runs the nginx and Caddy examples of deploy/ in front of a real node. */
import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import { request as requestHttps } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createEventParser } from "../../src/client/watch/event-parser.ts";
import { makeAuthority, makeCertificate } from "../support/certificates.ts";
import { gyreCommand } from "./dev-cluster.ts";
import { freePorts } from "./ports.ts";
import { until } from "./requests.ts";
import { E2E_RUNTIME } from "./serve-cluster.ts";
import { ServeNode } from "./serve-node.ts";

setDefaultTimeout(180_000);

const DEPLOY = resolve(import.meta.dirname, "../../deploy");
const NAME = "gyre.example";
const find = (...paths: string[]) => paths.find((path) => existsSync(path));

interface NodeSetup {
  readonly directory: string;
  readonly port: number;
  readonly upstream: string;
}

/** Replaces only what a reader of the example would: addresses and certificates. */
const PROXIES = [
  {
    name: "nginx",
    program: find("/usr/sbin/nginx", "/usr/bin/nginx"),
    args: ({ directory, port, upstream }: NodeSetup) => {
      const site = readFileSync(join(DEPLOY, "nginx.conf"), "utf8")
        .replace("127.0.0.1:7070", upstream)
        .replace("listen 443", `listen 127.0.0.1:${port}`)
        .replaceAll("/etc/nginx/gyre", `${directory}/${NAME}`);
      const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map((what) => `${what}_temp_path ${directory}/${what};`)
        .join("\n");
      writeFileSync(
        join(directory, "main.conf"),
        `daemon off; pid ${directory}/pid; error_log stderr warn; events {}
         http { access_log off; ${temporary} ${site} }`,
      );
      return ["-p", directory, "-e", "stderr", "-c", join(directory, "main.conf")];
    },
  },
  {
    name: "Caddy",
    program: find("/usr/bin/caddy", "/usr/local/bin/caddy"),
    args: ({ directory, port, upstream }: NodeSetup) => {
      const pem = join(directory, NAME);
      const site = readFileSync(join(DEPLOY, "Caddyfile"), "utf8")
        .replace("127.0.0.1:7070", upstream)
        .replace(
          `\n${NAME} {`,
          `\n${NAME}:${port} {\n\tbind 127.0.0.1\n\ttls ${pem}.pem ${pem}.key`,
        );
      const file = join(directory, "Caddyfile");
      // Disable ACME, so that Caddy never contacts a public certificate authority.
      writeFileSync(file, `{\n\tadmin off\n\tauto_https off\n}\n${site}`);
      return ["run", "--config", file, "--adapter", "caddyfile"];
    },
  },
] as const;

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const act of undo.splice(0).reverse()) await act();
});

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "gyre-proxy-"));
  undo.push(() => rmSync(directory, { recursive: true, force: true }));
  makeAuthority(directory, "ca");
  makeCertificate(directory, NAME, "ca");
  return directory;
}

interface Sent {
  readonly method?: string;
  readonly body?: Uint8Array | string;
  readonly headers?: Record<string, string>;
}

/** Resolves when the response head arrives. */
type Ask = (path: string, sent?: Sent) => Promise<IncomingMessage>;

async function startProxy(proxy: (typeof PROXIES)[number], directory: string, upstream: string) {
  const [port = 0] = await freePorts(1);
  const env = { ...process.env, HOME: directory, XDG_DATA_HOME: directory };
  const child: ChildProcess = spawn(
    proxy.program ?? "",
    proxy.args({ directory, port, upstream }),
    { stdio: ["ignore", "ignore", "pipe"], env },
  );
  let output = "";
  child.stderr?.on("data", (bytes: Buffer) => {
    output += bytes;
  });
  const ended = new Promise((done) => child.once("close", done));
  undo.push(async () => {
    child.kill("SIGTERM");
    await ended;
  });
  const ca = readFileSync(join(directory, "ca.pem"));
  const ask: Ask = (path, { method = "GET", body, headers = {} } = {}) =>
    new Promise((done, fail) => {
      const where = { host: "127.0.0.1", port, servername: NAME, ca, path, method };
      const request = requestHttps({ ...where, headers: { host: NAME, ...headers } }, done);
      request.on("error", fail);
      // A stopping proxy waits for open requests.
      undo.push(() => request.destroy());
      request.end(body);
    });
  await until(`${proxy.name} to listen`, async () => {
    if (child.exitCode !== null) throw new Error(`${proxy.name} ended:\n${output}`);
    return await ask("/livez").catch(() => undefined);
  });
  return ask;
}

async function bodyOf(response: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of response) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}

/** The beat is long, so that a proxy that buffers or compresses would hold the events beyond the test's timeout. */
async function checkWatch(ask: Ask, headers: Record<string, string>): Promise<void> {
  const open = async (more: Record<string, string>) => {
    const sent = { headers: { ...headers, ...more, "accept-encoding": "gzip" } };
    const response = await ask("/v1/watch/default?key=flag&values=true&beat=30", sent);
    expect(response.headers["content-type"]).toBe("text/event-stream");
    const parse = createEventParser();
    const events: ReturnType<typeof parse> = [];
    response.on("data", (chunk: Buffer) => events.push(...parse(chunk)));
    return (type: string) =>
      until(`a ${type}`, () => events.find((each) => each.get("event") === type));
  };
  const live = await open({});
  const id = (await live("sync")).get("id") ?? "";
  await ask("/v1/kv/default/flag", { method: "PUT", body: "on", headers });
  const put = (await live("put")).get("data");
  expect(put).toContain(btoa("on"));
  const resumed = await open({ "last-event-id": id });
  expect((await resumed("put")).get("data")).toBe(put);
}

describe.each(PROXIES)("$name", (proxy) => {
  test.skipIf(proxy.program === undefined)(
    "forwards requests and watches that have an access token",
    async () => {
      const directory = newDirectory();
      const [listen, peerListen] = await freePorts(2);
      const upstream = `127.0.0.1:${listen}`;
      const data = join(directory, "data");
      const program = gyreCommand(E2E_RUNTIME);
      const node = new ServeNode("node", `http://${upstream}`, program, [
        ...["--data", data, "--listen", upstream, "--peer-listen", `127.0.0.1:${peerListen}`],
        ...["--advertise", `https://${NAME}`],
      ]);
      undo.push(() => node.stop());
      await node.ready(60_000);
      const [command = "", ...args] = program;
      const create = ["token", "create", "app", "--namespace", "default", "--allow", "read,write"];
      const token = execFileSync(command, [...args, ...create, "--data", data, "--url", node.url], {
        encoding: "utf8",
      }).trim();

      const ask = await startProxy(proxy, directory, upstream);
      const headers = { authorization: `Bearer ${token}` };
      expect((await ask("/v1/kv/default/large")).statusCode).toBe(401);
      const value = Buffer.alloc(25 * 1024 * 1024, "a long value ");
      const put = await ask("/v1/kv/default/large", { method: "PUT", body: value, headers });
      expect(put.statusCode).toBe(204);
      const got = await ask("/v1/kv/default/large", { headers });
      expect(got.headers["content-length"]).toBe(String(value.length));
      expect(value.equals(await bodyOf(got))).toBe(true);
      // Longer than the proxies accept by default, and full of escapes that they might decode.
      const key = `a%2Fb%20c+%25/${"%C3%BC".repeat(200)}`;
      await ask(`/v1/kv/default/${key}`, { method: "PUT", body: "odd", headers });
      const direct = await fetch(`${node.url}/v1/kv/default/${key}`, { headers });
      expect(await direct.text()).toBe("odd");
      // A page served by the node may send requests with the proxy's origin.
      const origin = { ...headers, origin: `https://${NAME}` };
      expect((await ask("/v1/kv/default/large?", { headers: origin })).statusCode).toBe(200);
      const onPort = { ...headers, host: `${NAME}:8443`, origin: `https://${NAME}:8443` };
      const nul = await ask("/v1/kv/default?key=a%00b", { method: "PUT", headers: onPort });
      expect(nul.statusCode).toBe(204);
      await checkWatch(ask, headers);
    },
  );

  test.skipIf(proxy.program === undefined)(
    "streams responses, and forwards the client's address and its disconnect",
    async () => {
      const forwardedFor: (string | undefined)[] = [];
      const left = Promise.withResolvers<void>();
      const upstream = createServer((request, response) => {
        forwardedFor.push(request.headers["x-forwarded-for"] as string | undefined);
        response.writeHead(200, { "content-type": "text/event-stream" });
        response.write("data: begun\n\n");
        if (request.url === "/livez") response.end();
        else response.once("close", left.resolve);
      });
      await new Promise<void>((done) => upstream.listen(0, "127.0.0.1", done));
      undo.push(() => upstream.close());
      undo.push(() => upstream.closeAllConnections());
      const { port } = upstream.address() as AddressInfo;
      const ask = await startProxy(proxy, newDirectory(), `127.0.0.1:${port}`);
      const events = await ask("/events", { headers: { "x-forwarded-for": "10.9.8.7" } });
      const [first] = await new Promise<[Buffer]>((done) =>
        events.once("data", (chunk: Buffer) => done([chunk])),
      );
      expect(String(first)).toBe("data: begun\n\n");
      expect(forwardedFor.at(-1)).toBe("127.0.0.1");
      // The node must see the disconnect, or it would send events for ever.
      events.destroy();
      await left.promise;
    },
  );
});
