/** Runs the nginx and Caddy examples of deploy/ in front of a real node. */
import { afterAll, afterEach, describe, expect, test } from "bun:test";
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import { request as requestHttps } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { systemCrypto } from "../../runtimes/system/system-crypto.ts";
import { createEventParser } from "../../src/client/watch/event-parser.ts";
import { Keyring } from "../../src/cluster/peers/auth/keyring.ts";
import { utf8Encode } from "../../src/core/base/bytes.ts";
import type { ActorId } from "../../src/core/base/ids.ts";
import type { Key } from "../../src/core/base/key.ts";
import type { Env } from "../../src/env/env.ts";
import { Sealer } from "../../src/service/sealer.ts";
import { makeAuthority, makeCertificate } from "../support/certificates.ts";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { until } from "../support/harness/requests.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";
import { ServeNode } from "../support/harness/serve-node.ts";

const DEPLOY = resolve(import.meta.dirname, "../../deploy");
const NAME = "gyre.example";
const ACCESS_LOG = "access.log";
const REST = "/client/v4/accounts/any/storage/kv/namespaces/default/values/";
const find = (...paths: string[]) => paths.find((path) => existsSync(path));

interface NodeSetup {
  readonly directory: string;
  readonly port: number;
  readonly upstream: string;
}

const NGINX = find("/usr/sbin/nginx", "/usr/bin/nginx");
const STREAM_MODULE = find(
  process.env["NGINX_STREAM_MODULE"] ?? "/usr/lib/nginx/modules/ngx_stream_module.so",
);

/** `main` makes the rest of the configuration around the example. */
function nginxArgs(setup: NodeSetup, example: string, main: (site: string) => string): string[] {
  const { directory, port, upstream } = setup;
  const site = readFileSync(join(DEPLOY, example), "utf8")
    .replace("127.0.0.1:7070", upstream)
    .replace("listen 443", `listen 127.0.0.1:${port}`)
    .replace("/var/log/nginx/gyre.log", `${directory}/${ACCESS_LOG}`)
    .replaceAll("/etc/nginx/gyre", `${directory}/${NAME}`);
  const file = join(directory, "main.conf");
  writeFileSync(file, `${main(site)} daemon off; pid ${directory}/pid; error_log stderr info;`);
  return ["-p", directory, "-e", "stderr", "-c", file];
}

/** Replaces only what a reader of the example would: addresses and certificates. */
const PROXIES = [
  {
    name: "nginx",
    program: NGINX,
    args: (setup: NodeSetup) => {
      const { directory, port } = setup;
      const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map((what) => `${what}_temp_path ${directory}/${what};`)
        .join("\n");
      // The machine's default site, which acknowledges everything.
      const other = `server { listen 127.0.0.1:${port} ssl default_server; return 200;
        ssl_certificate ${directory}/${NAME}.pem; ssl_certificate_key ${directory}/${NAME}.key; }`;
      const log = `access_log ${directory}/${ACCESS_LOG};`;
      const main = (site: string) => `events {} http { ${log} ${temporary} ${other} ${site} }`;
      return nginxArgs(setup, "nginx.conf", main);
    },
  },
  {
    name: "nginx for TCP",
    program: STREAM_MODULE && NGINX,
    args: (setup: NodeSetup) =>
      nginxArgs(
        setup,
        "nginx-stream.conf",
        (site) => `load_module ${STREAM_MODULE}; events {}\n${site}`,
      ),
  },
  {
    name: "Caddy",
    program: find("/usr/bin/caddy", "/usr/local/bin/caddy"),
    args: ({ directory, port, upstream }: NodeSetup) => {
      const pem = join(directory, NAME);
      // Disable ACME, so that Caddy never contacts a public certificate authority.
      const options = `admin off\nauto_https off\ndefault_bind 127.0.0.1\nhttps_port ${port}`;
      const config = readFileSync(join(DEPLOY, "Caddyfile"), "utf8")
        .replace("127.0.0.1:7070", upstream)
        .replace(/^\{$/m, `{\n${options}`)
        .replace(/^gyre\.example.* \{$/m, `$&\nbind 127.0.0.1\ntls ${pem}.pem ${pem}.key`);
      if (!config.includes(options)) throw new Error("The Caddyfile has no global options");
      const file = join(directory, "Caddyfile");
      writeFileSync(file, config);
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
  const file = join(directory, ACCESS_LOG);
  return { ask, log: () => output + (existsSync(file) ? readFileSync(file, "utf8") : "") };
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

const undoAtEnd: (() => unknown)[] = [];
afterAll(async () => {
  for (const act of undoAtEnd.reverse()) await act();
});

let started: ReturnType<typeof startNode> | undefined;

function sharedNode(): ReturnType<typeof startNode> {
  started ??= startNode();
  return started;
}

/** A node on loopback, in a new cluster without tokens. */
async function startBareNode(flags: readonly string[]) {
  const directory = mkdtempSync(join(tmpdir(), "gyre-proxied-"));
  undoAtEnd.push(() => rmSync(directory, { recursive: true, force: true }));
  const [listen, peerListen] = await freePorts(2);
  const upstream = `127.0.0.1:${listen}`;
  const data = join(directory, "data");
  const program = gyreCommand(E2E_RUNTIME);
  const node = new ServeNode("node", `http://${upstream}`, program, [
    ...["--data", data, "--listen", upstream, "--peer-listen", `127.0.0.1:${peerListen}`],
    ...flags,
  ]);
  undoAtEnd.push(() => node.stop());
  await node.ready(60_000);
  return { upstream, node, data, program };
}

async function startNode() {
  const { upstream, node, data, program } = await startBareNode(["--advertise", `https://${NAME}`]);
  // A TCP proxy would pass this very request on, so the advertised name must close the node.
  expect((await fetch(`${node.url}/v1/kv/default/k`)).status).toBe(401);
  const [command = "", ...args] = program;
  const create = ["token", "create", "app", "--namespace", "default", "--allow", "read,write"];
  const token = execFileSync(command, [...args, ...create, "--data", data, "--url", node.url], {
    encoding: "utf8",
  }).trim();
  return { upstream, node, token, data };
}

/** Gives a key the context that 300 starts leave, with one actor for each. */
async function ageKey(name: string): Promise<void> {
  const { node, token, data } = await sharedNode();
  const keyring = new Keyring(systemCrypto, [readFileSync(join(data, "secret"))]);
  const sealer = new Sealer({ crypto: systemCrypto } as Env, keyring, () => null);
  const key = { namespace: 1, bytes: utf8Encode(name) } as Key;
  for (const first of [0, 150]) {
    const entries = Array.from({ length: 150 }, (_, i) => ({
      actor: String(first + i).padStart(16, "0") as ActorId,
      epoch: 0,
      counter: 1,
    }));
    const context = sealer.ofContext(key, { entries, newestStamp: 1 });
    const headers = { authorization: `Bearer ${token}`, "gyre-context": context };
    const put = await fetch(`${node.url}/v1/kv/default/${name}`, { method: "PUT", headers });
    expect(put.status).toBe(204);
  }
}

describe("a node without tokens that was not told of its proxy", () => {
  const [nginx, , caddy] = PROXIES;
  const bareNginx = {
    ...nginx,
    args: (setup: NodeSetup) => {
      const args = nginx.args(setup);
      const file = join(setup.directory, "main.conf");
      const bare = `location / { proxy_pass http://${setup.upstream}; proxy_http_version 1.0; }`;
      writeFileSync(file, readFileSync(file, "utf8").replace(/location \/ \{[^}]*\}/, bare));
      return args;
    },
  };
  let bare: ReturnType<typeof startBareNode> | undefined;

  // A remote client chooses its Host, and these two pass the check of host names.
  const asWorker = ["/k", { host: "fake-host", "gyre-binding": "default" }] as const;
  const asLocal = ["/v1/kv/default/k", { host: "localhost" }] as const;

  for (const [name, proxy, [path, headers], status] of [
    ["nginx", nginx, asWorker, 401],
    ["Caddy", caddy, asLocal, 401],
    // Bun.serve hides the HTTP version (docs/reference/security.md).
    ["a bare proxy_pass", bareNginx, ["/v1/kv/default/k", {}], E2E_RUNTIME === "bun" ? 404 : 401],
  ] as const) {
    test.skipIf(proxy.program === undefined)(`responds ${status} through ${name}`, async () => {
      bare ??= startBareNode([]);
      const { upstream, node } = await bare;
      const { ask } = await startProxy(proxy, newDirectory(), upstream);
      expect((await ask(path, { headers })).statusCode).toBe(status);
      expect((await fetch(`${node.url}/v1/kv/default/k`)).status).toBe(404);
    });
  }
});

describe.each(PROXIES)("a busy key behind $name", (proxy) => {
  test.skipIf(proxy.program === undefined)(
    "works after 300 starts, in a full session",
    async () => {
      const { upstream, token } = await sharedNode();
      const { ask } = await startProxy(proxy, newDirectory(), upstream);
      const key = `busy-${PROXIES.indexOf(proxy)}`.padEnd(512, "k");
      await ageKey(key);
      let session = "new";
      const send = async (path: string, sent: Sent = {}) => {
        const headers = {
          ...sent.headers,
          authorization: `Bearer ${token}`,
          "gyre-session": session,
        };
        const response = await ask(path, { ...sent, headers });
        const text = String(await bodyOf(response));
        expect(response.statusCode, text).toBeLessThan(300);
        session = String(response.headers["gyre-session"]);
        return { text, context: String(response.headers["gyre-context"]) };
      };
      const batch = async (ops: object[]) => {
        const headers = { "content-type": "application/json" };
        const sent = { method: "POST", headers, body: JSON.stringify({ ops }) };
        const { results } = JSON.parse((await send("/v1/batch/default", sent)).text);
        for (const { status } of results) expect(status).toBeLessThan(300);
        return results;
      };
      await batch(Array.from({ length: 64 }, (_, i) => ({ op: "put", key: `d${i}`, value: "" })));
      const path = `/v1/kv/default/${key}`;
      const { context } = await send(path);
      expect(context.length).toBeGreaterThan(6000);
      const headers = {
        "gyre-context": context,
        "gyre-metadata": JSON.stringify("m".repeat(1000)),
      };
      await send(path, { method: "PUT", body: "put", headers });
      expect((await send(`${path}?conflict=siblings`)).text).toBe("put");
      const [got] = await batch([{ op: "get", key }]);
      await batch([{ op: "put", key, value: btoa("batch"), context: got.context }]);
      expect((await send(`${path}?conflict=siblings`)).text).toBe("batch");
    },
  );
});

describe.each(PROXIES)("$name", (proxy) => {
  test.skipIf(proxy.program === undefined)(
    "forwards requests and watches that have an access token",
    async () => {
      const { upstream, node, token } = await sharedNode();
      const { ask } = await startProxy(proxy, newDirectory(), upstream);
      const headers = { authorization: `Bearer ${token}` };
      expect((await ask("/v1/kv/default/large")).statusCode).toBe(401);
      const value = Buffer.alloc(25 * 1024 * 1024, "a long value ");
      const put = await ask("/v1/kv/default/large", { method: "PUT", body: value, headers });
      expect(put.statusCode).toBe(204);
      const got = await ask("/v1/kv/default/large", { headers });
      // Bun sends a large value chunked (docs/reference/api.md), and the proxy keeps that.
      const length = E2E_RUNTIME === "bun" ? undefined : String(value.length);
      expect(got.headers["content-length"]).toBe(length);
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
    "stores the puts of Cloudflare's clients, and acknowledges no others",
    async () => {
      const { upstream, node, token } = await sharedNode();
      const { ask } = await startProxy(proxy, newDirectory(), upstream);
      const auth = { authorization: `Bearer ${token}` };
      const binding = { ...auth, host: "fake-host", "gyre-binding": "default" };
      const check = async (
        base: string,
        headers: Record<string, string>,
        key: string,
        passes: boolean,
      ) => {
        const body = `${proxy.name} ${base}`;
        const encoded = encodeURIComponent(key);
        const put = await ask(base + encoded, { method: "PUT", body, headers });
        const direct = await fetch(`${node.url}/v1/kv/default?key=${encoded}`, { headers: auth });
        const outcome = [key, put.statusCode, (await direct.text()) === body];
        expect(outcome).toEqual(passes ? [key, 200, true] : [key, 400, false]);
      };
      // deploy/README.md, "Keys that nginx refuses".
      const passesAll = proxy.name !== "nginx";
      for (const key of ["plain", "a/../x", "a//b", "a\\b"]) await check("/", binding, key, true);
      for (const key of ["../x", "a/.//../..", "a\0b"]) await check("/", binding, key, passesAll);
      await check(REST, auth, `${"../".repeat(9)}x`, true);
      for (const key of [`${"../".repeat(10)}x`, "a\0b"]) await check(REST, auth, key, passesAll);
      expect((await ask("/never-put", { headers: binding })).statusCode).toBe(404);
      if (!passesAll) return;
      await check(REST, { ...auth, host: "other.example" }, "elsewhere", true);
    },
  );

  // A TCP proxy sees no requests.
  const seesRequests = proxy.program !== undefined && proxy.name !== "nginx for TCP";

  test.skipIf(!seesRequests)("logs no key and no token, not even with an error", async () => {
    const secret = "s3cr3t";
    const upstream = createServer((request, response) => {
      response.setHeader("connection", "close").setHeader("gyre-metadata", secret);
      if (request.method !== "GET" || request.url === "/livez") response.end();
      else response.setHeader("content-length", 100).write("cut", () => response.destroy());
    });
    await new Promise<void>((done) => upstream.listen(0, "127.0.0.1", done));
    undo.push(() => upstream.close());
    const { port } = upstream.address() as AddressInfo;
    const { ask, log } = await startProxy(proxy, newDirectory(), `127.0.0.1:${port}`);
    const names = ["authorization", "x-auth-key", "x-auth-user-service-key", "referer"];
    const headers = Object.fromEntries(names.map((name) => [name, secret]));
    const paths = [
      ...[`/v1/kv/web/${secret}`, `/v1/kv/web?key=${secret}`, `/v1/keys/web?prefix=${secret}`],
      ...[`/v1/watch/web?key=${secret}`, `${REST}${secret}`, `/${secret}`, `/?prefix=${secret}`],
    ];
    const putAll = async (status: number) => {
      for (const path of paths) {
        const put = await ask(path, { method: "PUT", body: "v", headers });
        expect(put.resume().statusCode).toBe(status);
      }
    };
    await putAll(200);
    await expect(ask(`/v1/kv/cut/${secret}`, { headers }).then(bodyOf)).rejects.toThrow();
    // nginx refuses this one before it has read the host name.
    (await ask(`/v1/kv/web/${secret}%00`, { method: "PUT", headers })).resume();
    await new Promise((done) => upstream.close(done));
    await putAll(502);
    await ask(`/v1/kv/last/${secret}`, { headers }).then(bodyOf);
    const isLast = (line: string) => /GET.*\/v1\/kv\/last.*\b502\b/.test(line);
    await until("the last request in the log", () => log().split("\n").find(isLast));
    expect(log()).not.toContain(secret);
  });

  test.skipIf(!seesRequests)(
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
      const { ask } = await startProxy(proxy, newDirectory(), `127.0.0.1:${port}`);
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
