/** What only the HTTPS listener has. With TEST_HTTPS=1, the other tests of the client listener run against it too. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { once } from "node:events";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { trusting } from "../../../runtimes/cli/trusting-fetch.ts";
import { createNode } from "../../../runtimes/embedded.ts";
import { listenHttps } from "../../../runtimes/http-server/listen-node.ts";
import { systemClock } from "../../../runtimes/system/system-clock.ts";
import { openHttpsCertificate } from "../../../runtimes/tls/https-certificate.ts";
import { urlNamedBy } from "../../../runtimes/tls/https-credentials.ts";
import { makeAuthority, makeCertificate } from "../../support/certificates.ts";
import { createFakePlatform } from "../../support/cli-platform.ts";
import { freePorts } from "../../support/harness/ports.ts";
import { PEM_LAYOUTS } from "../../support/pem-layouts.ts";
import { temporaryDirectory } from "../../support/sqlite-drivers.ts";

const DAY_MS = 86_400_000;
const MAY_SIGN = ["-addext", "basicConstraints=critical,CA:TRUE"];
const directory = temporaryDirectory();
const at = (name: string) => join(directory.path, name);
const read = (name: string) => readFileSync(at(name), "utf8");
const FILES = { certFile: at("live.pem"), keyFile: at("live.key") };
const toEnd: (() => unknown)[] = [];

beforeAll(() => {
  makeAuthority(directory.path, "ca");
  makeCertificate(directory.path, "first", "ca", {}, "IP:127.0.0.1");
  makeCertificate(directory.path, "renewed", "ca", { days: 20 }, "IP:127.0.0.1");
  makeCertificate(directory.path, "expired", "ca", { days: -1 }, "IP:127.0.0.1");
  makeCertificate(directory.path, "named", "ca", {}, "DNS:*.kv.example,DNS:one.example");
  makeCertificate(directory.path, "middle", "ca", { request: MAY_SIGN });
  makeCertificate(directory.path, "low", "middle", {}, "IP:127.0.0.1");
  makeAuthority(directory.path, "other-ca");
  makeCertificate(directory.path, "stranger", "other-ca", {}, "IP:127.0.0.1");
});
afterEach(async () => {
  for (const end of toEnd.splice(0).reverse()) await end();
});
afterAll(() => directory.remove());

function install(name: string): void {
  writeFileSync(FILES.certFile, read(`${name}.pem`));
  writeFileSync(FILES.keyFile, read(`${name}.key`));
}

async function serve(name: string, times: { handshakeMs?: number; headMs?: number } = {}) {
  install(name);
  const seen = { events: [] as string[], requests: 0, aheadMs: 0 };
  const log = (event: string, fields?: object) => {
    seen.events.push(`${event} ${JSON.stringify(fields)}`);
  };
  const certificate = await openHttpsCertificate(FILES, {
    logger: { debug: log, info: log, warn: log, error: log },
    clock: { ...systemClock, wallMs: () => Date.now() + seen.aheadMs },
  });
  toEnd.push(() => certificate.close());
  const uploads = Promise.withResolvers<void>();
  const fetch = async (request: Request) => {
    seen.requests++;
    if (request.method !== "PUT") return new Response(null, { status: 204 });
    await uploads.promise;
    const { byteLength } = await request.arrayBuffer();
    return new Response(null, { headers: { "x-bytes": `${byteLength}` } });
  };
  const options = { host: "127.0.0.1", port: 0, fetch, certificate };
  const { url, close } = await listenHttps(options, { handshakeMs: 3_600_000, ...times });
  toEnd.push(() => close(0));
  return {
    url,
    port: Number(new URL(url).port),
    close,
    certificate,
    seen,
    readUploads: uploads.resolve,
  };
}

function plain(port: number): Socket {
  const socket = connect(port, "127.0.0.1").on("error", () => undefined);
  toEnd.push(() => socket.destroy());
  return socket;
}

async function secure(socket: Socket): Promise<TLSSocket> {
  const secured = connectTls({ socket, host: "127.0.0.1", ca: read("ca.pem") });
  await once(secured, "secureConnect");
  return secured.on("error", () => undefined);
}

async function ask(socket: Socket, path = "/", host = "x"): Promise<string> {
  socket.write(`GET ${path} HTTP/1.1\r\nhost: ${host}\r\n\r\n`);
  return String((await once(socket, "data"))[0]);
}

const closed = (socket: Socket) => new Promise((resolve) => socket.resume().on("close", resolve));
const shownAt = async (port: number) => (await secure(plain(port))).getPeerCertificate().subject.CN;

describe("the certificate", () => {
  test("is renewed for new connections, and open ones go on", async () => {
    const { port, certificate } = await serve("first");
    const [open, beforeMs] = [await secure(plain(port)), certificate.expiresAtMs];
    install("renewed");
    await certificate.reload();
    expect(await shownAt(port)).toBe("renewed");
    expect(await ask(open)).toMatch(/^HTTP\/1.1 204/);
    expect(Math.round((beforeMs - certificate.expiresAtMs) / DAY_MS)).toBe(10);
  });

  test.each(PEM_LAYOUTS)("is served and trusted from combined files with %s", async (_, layOut) => {
    const [chain, key] = [read("low.pem") + read("middle.pem"), read("low.key")];
    writeFileSync(at("laid-out.pem"), layOut(key + chain));
    writeFileSync(at("laid-out.key"), layOut(chain + key));
    const { url } = await serve("laid-out");
    const { fetch } = trusting(layOut(read("named.pem") + read("ca.pem")));
    expect((await fetch(url, {})).status).toBe(204);
  });

  test.each([
    ["P-521", ["ec", "-pkeyopt", "ec_paramgen_curve:P-521"], []],
    ["RSA-PSS", ["rsa:2048"], ["-sigopt", "rsa_padding_mode:pss"]],
  ])("expires with an intermediate that signs with %s", async (_, kind, signing) => {
    const key = ["-nodes", "-newkey", ...kind];
    makeCertificate(directory.path, "brief", "ca", { days: 2, key, request: MAY_SIGN });
    makeCertificate(directory.path, "lasting", "brief", { signing });
    writeFileSync(at("lasting.pem"), read("lasting.pem") + read("brief.pem"));
    const { certificate } = await serve("lasting");
    expect(Math.round((certificate.expiresAtMs - Date.now()) / DAY_MS)).toBe(2);
  });

  const cut = (file: string, text: () => string) => () => {
    install("renewed");
    writeFileSync(file, text());
  };
  test.each([
    ["another key", cut(FILES.keyFile, () => read("first.key")), "the key does not belong"],
    ["half a key", cut(FILES.keyFile, () => read("renewed.key").slice(0, 99)), "no valid private"],
    ["an empty file", cut(FILES.certFile, () => ""), "not a PEM file"],
    [
      "half a chain",
      cut(FILES.certFile, () => read("renewed.pem") + read("ca.pem").slice(0, 99)),
      "truncated",
    ],
    ["half a BEGIN line", cut(FILES.certFile, () => `${read("renewed.pem")}-----BEG`), "truncated"],
    ["a missing file", () => rmSync(FILES.keyFile), "Cannot read --https-key"],
    ["an expired one", () => install("expired"), "expired at"],
  ])("stays when %s replaces it, which is logged once", async (_, damage, reason) => {
    const { port, certificate, seen } = await serve("first");
    damage();
    await certificate.reload();
    await certificate.reload();
    expect([await shownAt(port), certificate.isReloadRefused]).toEqual(["first", true]);
    expect(seen.events.slice(1)).toEqual([
      expect.stringMatching(new RegExp(`^https-certificate-refused .*${reason}`)),
    ]);
    install("renewed");
    await certificate.reload();
    expect([await shownAt(port), certificate.isReloadRefused]).toEqual(["renewed", false]);
  });

  test("is logged when it is about to expire, and again when it has", async () => {
    const { certificate, seen } = await serve("first");
    for (const days of [15, 17, 17, 31, 31]) {
      seen.aheadMs = days * DAY_MS;
      await certificate.reload();
    }
    expect(seen.events.map((line) => line.split(" ")[0])).toEqual(
      ["in-use", "expires", "invalid"].map((name) => `https-certificate-${name}`),
    );
  });

  test("gives its own name to an address that it is not valid for", async () => {
    const { certificate } = await serve("named");
    expect(urlNamedBy(certificate.chain[0].x509, "https://10.0.0.1:7443")).toBe(
      "https://one.example:7443",
    );
    expect(urlNamedBy(certificate.chain[0].x509, "https://[fd00::1]:7443")).toBe(
      "https://one.example:7443",
    );
    expect(urlNamedBy(certificate.chain[0].x509, "https://a.kv.example:7443")).toBe(
      "https://a.kv.example:7443",
    );
  });
});

describe("the listener", () => {
  test("tells a plain HTTP client to use https, and executes nothing", async () => {
    const { port, seen } = await serve("first");
    expect(await ask(plain(port))).toMatch(/^HTTP\/1.1 400 .*This port serves HTTPS/s);
    expect(await ask(await secure(plain(port)))).toMatch(/^HTTP\/1.1 204/);
    expect(seen.requests).toBe(1);
  });

  test.each([
    ["http/1.0", "http/1.0"],
    ["h2 http/1.0 http/1.1", "http/1.1"],
  ])("serves a client that offers %s with %s", async (offers, chosen) => {
    const { port } = await serve("first");
    const to = { socket: plain(port), host: "127.0.0.1", ca: read("ca.pem") };
    const socket = connectTls({ ...to, ALPNProtocols: offers.split(" ") }).on(
      "error",
      () => undefined,
    );
    await once(socket, "secureConnect");
    expect(socket.alpnProtocol).toBe(chosen);
    socket.write(`GET / ${chosen.toUpperCase()}\r\nhost: x\r\n\r\n`);
    expect(String((await once(socket, "data"))[0])).toMatch(/^HTTP\/1.[01] 204/);
  });

  test("closes a handshake that is silent, or that trickles", async () => {
    const { port } = await serve("first", { handshakeMs: 50 });
    const [silent, slow] = [plain(port), plain(port)];
    // The head of a record of 16,000 bytes.
    slow.write(Uint8Array.of(0x16, 3, 1, 0x3e, 0x80));
    const drip = setInterval(() => slow.write(Uint8Array.of(1)), 10);
    toEnd.push(() => clearInterval(drip));
    await Promise.all([closed(silent), closed(slow)]);
  });

  // Bun's node:http left these open for good.
  test("closes a connection whose first or second head does not arrive", async () => {
    const { port } = await serve("first", { headMs: 200 });
    const [silent, slow] = [await secure(plain(port)), await secure(plain(port))];
    const ends = [silent, slow].map(closed);
    slow.write("GET / HTTP/1.1\r\nhost: x\r\n\r\nGET / HTTP/1.1\r\n");
    const drip = setInterval(() => slow.write("x: y\r\n"), 20);
    toEnd.push(() => clearInterval(drip));
    await Promise.all(ends);
  });

  // Bun and Deno buffered all of it.
  test("stops reading an upload that the application does not take yet", async () => {
    const { port, readUploads } = await serve("first");
    const [upload, other] = [await secure(plain(port)), await secure(plain(port))];
    const [piece, pieces] = [new Uint8Array(1 << 18), 96];
    upload.write(`PUT / HTTP/1.1\r\nhost: x\r\ncontent-length: ${pieces * piece.length}\r\n\r\n`);
    let written = 0;
    const write = (): void => void upload.write(piece, () => ++written < pieces && write());
    write();
    // Each round trip leaves time to read more.
    for (let i = 0; i < 3 * pieces; i++) await ask(other);
    expect(written).toBeLessThan(pieces * 0.75);
    readUploads();
    expect(String((await once(upload, "data"))[0])).toContain(`: ${pieces * piece.length}\r\n`);
    expect(await ask(upload)).toMatch(/^HTTP\/1.1 204/);
  });

  test("at a stop serves a connection that it has accepted, and does not wait for a silent one", async () => {
    const { port, close } = await serve("first");
    const [late, silent] = [plain(port), plain(port)];
    // Connections are accepted in order.
    (await secure(plain(port))).destroy();
    const stopped = close(3_600_000);
    await new Promise((wake) => setTimeout(wake, 20));
    expect(await ask(await secure(late))).toMatch(/^HTTP\/1.1 204 .*connection: close/is);
    await Promise.all([stopped, closed(silent)]);
  });
});

/** Runs a command with this runtime's fetch. */
async function gyre(words: string, environment: Record<string, string> = {}) {
  const platform = Object.assign(createFakePlatform(), {
    clock: systemClock,
    trusting,
    environment,
  });
  for (const name of ["ca.pem", "first.key"]) platform.stored.set(name, readFileSync(at(name)));
  platform.stored.set("secret", new TextEncoder().encode(SECRET));
  const code = await platform.run(...words.split(" "));
  return { code, out: platform.outText(), err: platform.errText() };
}
const SECRET = "ab".repeat(32);

describe("a command", () => {
  test.each([
    ["stranger", "is from an unknown CA"],
    ["expired", "has expired"],
    ["named", "is for another name"],
  ])("says of the certificate %s that it %s", async (name, cause) => {
    const { url, seen } = await serve(name);
    // `backup` does not retry, and uses node:https. The other uses fetch.
    for (const command of ["backup", "bench --seconds 1"]) {
      const { err } = await gyre(`${command} --url ${url} --ca-file ca.pem`);
      expect(err).toContain(`The server's certificate ${cause}`);
      expect(err).not.toMatch(/http:\/\/|plain/);
    }
    expect(seen.requests).toBe(0);
  });

  test.each([
    ["missing.pem", "there is no such file"],
    ["first.key", "BEGIN CERTIFICATE"],
  ])("refuses %s as its CA file", async (file, reason) => {
    const { code, err } = await gyre("status", { GYRE_CA_FILE: file });
    expect([code, err]).toEqual([2, expect.stringMatching(new RegExp(`GYRE_CA_FILE.*${reason}`))]);
  });
});

test("an open node needs a token over HTTPS only, and checks host names on loopback only", async () => {
  const [port = 0, peerPort, httpsPort = 0] = await freePorts(3);
  const url = `https://127.0.0.1:${httpsPort}`;
  install("first");
  writeFileSync(at("secret"), SECRET);
  const node = await createNode({
    data: at("data"),
    durability: "process",
    partitions: 16,
    open: true,
    listen: `127.0.0.1:${port}`,
    peerListen: `127.0.0.1:${peerPort}`,
    httpsCert: FILES.certFile,
    httpsKey: FILES.keyFile,
    httpsListen: url.slice(8),
    clusterSecretFile: at("secret"),
  });
  toEnd.push(() => node.close());
  await node.ready();
  const statusOf = async (socket: Socket, path: string, host: string) => {
    const status = (await ask(socket, path, host)).split(" ")[1];
    socket.destroy();
    return status;
  };
  expect(await statusOf(await secure(plain(httpsPort)), "/livez", "any.example")).toBe("200");
  expect(await statusOf(plain(port), "/livez", "any.example")).toBe("403");
  expect(await statusOf(plain(port), "/v1/kv/default/k", "localhost")).toBe("404");
  const environment = { GYRE_URL: url, GYRE_CA_FILE: "ca.pem" };
  expect((await gyre("put k v", environment)).err).toContain("HTTPS requires an access token");
  const { out } = await gyre(
    "token create t --allow admin --cluster-secret-file secret",
    environment,
  );
  const admitted = { ...environment, GYRE_TOKEN: out };
  expect((await gyre("put k v", admitted)).code).toBe(0);
  for (const command of ["backup", "backup --cluster copy"]) {
    const { code, err } = await gyre(`${command} --url ${url} --ca-file ca.pem`, {
      GYRE_TOKEN: out,
    });
    expect([command, code === 0 ? "" : err]).toEqual([command, ""]);
  }
  const metrics = await (await node.fetch(new Request("http://localhost/metrics"))).text();
  expect(metrics).toMatch(/^gyre_https_certificate_expiry_timestamp_seconds \d{10}$/m);
  expect(metrics).toMatch(/^gyre_https_certificate_refused 0$/m);
});
