import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { setImmediate } from "node:timers/promises";
import { createNetTransport } from "../../../runtimes/peer-transport/transport-net.ts";
import { systemClock } from "../../../runtimes/system/system-clock.ts";
import { systemCrypto as crypto } from "../../../runtimes/system/system-crypto.ts";
import { deriveCredentials } from "../../../runtimes/tls/derived-credentials.ts";
import { PeerTls } from "../../../runtimes/tls/peer-tls.ts";
import type { PeerTlsConfig } from "../../../src/config/config-peer-tls.ts";
import type { Logger } from "../../../src/env/logger.ts";
import { makeAsDocumented, makeAuthority, makeCertificate } from "../../support/certificates.ts";
import { freePorts } from "../../support/harness/ports.ts";
import { PEM_LAYOUTS } from "../../support/pem-layouts.ts";
import { RUNTIME, temporaryDirectory } from "../../support/sqlite-drivers.ts";
import { calling, closeAll, listening, undo } from "./support/tls-wire.ts";

const directory = temporaryDirectory();
const at = (name: string) => join(directory.path, name);
const said: string[] = [];
const say = (event: string, fields?: object) =>
  void said.push(`${event} ${JSON.stringify(fields)}`);
const logger: Logger = { debug: say, info: say, warn: say, error: say };
let aheadMs = 0;
const clock = { ...systemClock, wallMs: () => Date.now() + aheadMs };
const EXPLICIT_CURVE = ["-pkeyopt", "ec_param_enc:explicit"];

beforeAll(() => {
  makeAuthority(directory.path, "ca");
  makeAuthority(directory.path, "other-ca");
  makeCertificate(directory.path, "node", "ca");
  makeCertificate(directory.path, "stranger", "other-ca");
  makeCertificate(directory.path, "middle", "ca", {
    request: ["-addext", "basicConstraints=critical,CA:TRUE"],
  });
  makeCertificate(directory.path, "low", "middle");
});
afterEach(async () => {
  await closeAll();
  said.length = 0;
  aheadMs = 0;
});
afterAll(() => directory.remove());

const [OLD, NEW] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];

type Kind = "plain" | "switching" | "strict";

/** Opens `<name>.pem`, `<name>.key` and `<ca>.pem`. */
async function open(name: string, ca = "ca", more: Partial<PeerTlsConfig> = {}): Promise<PeerTls> {
  const files = {
    certFile: at(`${name}.pem`),
    keyFile: at(`${name}.key`),
    caFile: at(`${ca}.pem`),
  };
  const tls = await PeerTls.open({ ...files, allowsPlain: false, ...more }, { clock, logger });
  undo.push(() => tls.close());
  return tls;
}

/** With `--peer-tls auto`, and with `<name>.pem` of the authority `ca` too if there is a name. */
async function auto(secrets: readonly Uint8Array[], name?: string): Promise<PeerTls> {
  const files = name && { certFile: at(`${name}.pem`), keyFile: at(`${name}.key`) };
  const options = { isAuto: true, allowsPlain: false } as const;
  const all = files ? { ...options, ...files, caFile: at("ca.pem") } : options;
  const tls = await PeerTls.open(all, { clock, logger }, { crypto, secrets });
  undo.push(() => tls.close());
  return tls;
}

async function tlsOf(kind: Kind): Promise<PeerTls | null> {
  return kind === "plain" ? null : await open("node", "ca", { allowsPlain: kind === "switching" });
}

function write(target: string, ...sources: string[]): void {
  writeFileSync(at(target), sources.map((name) => readFileSync(at(name), "utf8")).join(""));
}

function install(target: string, source: string): void {
  for (const kind of ["pem", "key"]) write(`${target}.${kind}`, `${source}.${kind}`);
}

const logged = (event: string): string =>
  said.filter((line) => line.startsWith(`${event} `)).join("\n");

// Deno refuses TLS between nodes, as the last test checks.
describe.skipIf(RUNTIME === "deno")("TLS between nodes", () => {
  test.each([
    ["plain", "switching"],
    ["switching", "plain"],
    ["switching", "switching"],
    ["switching", "strict"],
    ["strict", "switching"],
    ["strict", "strict"],
  ] as const)("lets a %s node call a %s one", async (from, to) => {
    const { url, passed } = await listening(await tlsOf(to));
    const call = calling(url, await tlsOf(from));
    // The first requests may have to discover whether the peer uses TLS, several at once.
    const first = ["one", "two", "x".repeat(200_000)];
    expect(await Promise.all(first.map(call))).toEqual(first.map((text) => `200 ${text}`));
    expect(await call("a secret")).toBe("200 a secret");
    expect(passed().includes("a secret")).toBe(from === "plain" || to === "plain");
    if (from !== "plain" && to !== "plain") expect(passed()).not.toContain("POST");
    expect(said.some((line) => line.startsWith("peer-without-tls"))).toBe(from === "plain");
  });

  test("ends plaintext on a connection that is already open, at either end", async () => {
    const [listener, caller] = [await tlsOf("switching"), await tlsOf("switching")];
    const toSwitching = calling((await listening(listener)).url, null);
    const plain = await listening(null);
    const toPlain = calling(plain.url, caller);
    expect([await toSwitching("x"), await toPlain("x")]).toEqual(["200 x", "200 x"]);
    listener?.refusePlain();
    caller?.refusePlain();
    expect(await toSwitching("x")).toBe("426 ");
    expect(await toPlain("a secret")).toContain("needs --peer-allow-plain");
    expect(plain.passed()).not.toContain("a secret");
  });

  test("does not fall back to plaintext with a peer whose certificate it refuses", async () => {
    const { url, passed } = await listening(
      await open("stranger", "other-ca", { allowsPlain: true }),
    );
    expect(await calling(url, await tlsOf("switching"))("a secret")).toContain("is not signed");
    expect(passed()).not.toContain("POST");
  });

  test("connects to a name's last address, and still sends the name", async () => {
    const { url, passed } = await listening(await tlsOf("strict"));
    let lookups = 0;
    const lookUp = () =>
      lookups++ === 0
        ? Promise.resolve([{ address: "127.0.0.1", family: 4 }])
        : Promise.reject(new Error("no name server"));
    // With both kinds of certificate, each connection is made twice.
    const tls = await auto([OLD], "node");
    const hurried = { ...systemClock, monotonicMs: () => performance.now() * 1e6 };
    const transport = createNetTransport({ responseBytesMax: 1e6, tls, lookUp, clock: hurried });
    undo.push(() => transport.close());
    const named = url.replace("127.0.0.1", "peer.invalid");
    const request = { url: named, path: "/", auth: "a", body: Buffer.from("x"), timeoutMs: 30_000 };
    expect([(await transport.call(request)).status, lookups]).toEqual([200, 2]);
    expect(passed().match(/peer\.invalid/g)?.length).toBe(2);
  });

  test("is refused where one of two has none and the other wants it", async () => {
    const strict = await listening(await tlsOf("strict"));
    expect(await calling(strict.url, null)("x".repeat(200_000))).toBe("426 ");
    const { headers } = await fetch(strict.url, { method: "POST" });
    expect(headers.get("upgrade")).toBe("TLS/1.3, HTTP/1.1");
    const plain = await listening(null);
    expect(await calling(plain.url, await tlsOf("strict"))("a secret")).toContain(
      "needs --peer-allow-plain",
    );
    expect(plain.passed()).not.toContain("a secret");
  });

  test("neither accepts nor calls a node of another authority, and both sides say why", async () => {
    // This one trusts both authorities, as a node does that got its new certificate too early.
    write("both.pem", "ca.pem", "other-ca.pem");
    const [ours, theirs] = [await open("node"), await open("stranger", "both")];
    const [here, there] = [await listening(ours), await listening(theirs)];
    const unknown = "certificate is not signed by an authority in this node's --peer-ca";
    expect(await calling(there.url, ours)("x")).toContain(`the peer's ${unknown}`);
    expect(there.passed()).not.toContain("POST");
    expect(logged("peer-tls-failed")).toContain(
      `"url":"${there.url}","reason":"the peer's ${unknown}`,
    );
    expect(await calling(here.url, theirs)("x")).toContain("refuses this node's certificate");
    while (!logged("peer-tls-refused").includes(unknown)) await setImmediate();
    expect(logged("peer-tls-refused")).toContain(`"address":"127.0.0.1","reason":"the caller's`);
    expect([ours.failedHandshakes, theirs.failedHandshakes]).toEqual([2, 1]);
    expect(theirs.trouble([here.url])).toContain(`TLS fails with every peer. ${here.url}`);
    expect(ours.trouble([there.url, "http://127.0.0.1:1"])).toBeNull();
  });

  test("checks both sides although NODE_TLS_REJECT_UNAUTHORIZED is 0", async () => {
    process.env["NODE_TLS_REJECT_UNAUTHORIZED"] = "0";
    undo.push(() => Object.assign(process.env, { NODE_TLS_REJECT_UNAUTHORIZED: "1" }));
    write("both.pem", "ca.pem", "other-ca.pem");
    const [ours, theirs] = [await open("node"), await open("stranger", "both")];
    expect(await calling((await listening(theirs)).url, ours)("x")).toContain("is not signed");
    expect(await calling((await listening(ours)).url, theirs)("x")).toContain("refuses this node");
  });

  test.each(["localhost", "127.0.0.1"])("sends a name as SNI, but no address: %s", async (host) => {
    const { url, passed } = await listening(await open("node"));
    const named = url.replace("127.0.0.1", host);
    expect(await calling(named, await open("node"))("x")).toBe("200 x");
    expect(passed().includes(host)).toBe(host === "localhost");
    write("both.pem", "ca.pem", "other-ca.pem");
    expect(await calling(named, await open("stranger", "both"))("x")).toContain(
      "refuses this node",
    );
  });

  test.each(PEM_LAYOUTS)("starts with combined files that have %s", async (_, layOut) => {
    write("all.pem", "low.pem", "low.key", "middle.pem");
    write("roots.pem", "other-ca.pem", "ca.pem");
    for (const file of ["all.pem", "roots.pem"].map(at))
      writeFileSync(file, layOut(readFileSync(file, "utf8")));
    await open("all", "roots", { keyFile: at("all.pem") });
  });

  test("cuts a node off only until a handshake succeeds", async () => {
    write("trusted.pem", "other-ca.pem");
    const tls = await open("stranger", "trusted");
    write("both.pem", "ca.pem", "other-ca.pem");
    const { url } = await listening(await open("node", "both"));
    const call = calling(url, tls);
    await call("x");
    // As for a node that is still joining.
    expect(tls.trouble([])).toContain("not signed by an authority");
    write("trusted.pem", "both.pem");
    await tls.reload();
    expect(await call("x")).toBe("200 x");
    expect(tls.trouble([url])).toBeNull();
  });

  test("does not blame TLS for a peer that is down", async () => {
    const tls = await open("node");
    const url = `http://127.0.0.1:${(await freePorts(1))[0]}`;
    expect(await calling(url, tls)("x")).toContain("ECONNREFUSED");
    expect([tls.trouble([url]), tls.failedHandshakes]).toEqual([null, 0]);
  });

  test("keeps the old files until the new ones pass the checks", async () => {
    install("changing", "node");
    const tls = await open("changing");
    const { url } = await listening(tls);
    write("changing.pem", "stranger.pem");
    await tls.reload();
    expect(logged("peer-certificate-refused")).toContain("the key does not belong to");
    write("changing.key", "stranger.key");
    await tls.reload();
    expect(logged("peer-certificate-refused")).toContain("which is not in --peer-ca");
    expect(tls.isReloadRefused).toBe(true);
    expect(await calling(url, await open("node"))("still here")).toBe("200 still here");
    install("changing", "node");
    await tls.reload();
    expect(tls.isReloadRefused).toBe(false);
  });

  test("changes the authority as the manual says, and every call succeeds", async () => {
    for (const name of ["old", "new"]) makeAsDocumented(at(name));
    const start = async (name: string) => {
      install(name, "old/node");
      write(`${name}-ca.pem`, "old/ca.pem");
      const tls = await open(name, `${name}-ca`);
      return { name, tls, url: (await listening(tls)).url };
    };
    const [a, b] = [await start("a"), await start("b")];
    const calls = [calling(b.url, a.tls), calling(a.url, b.tls)];
    const onEach = async (step: (name: string) => void): Promise<void> => {
      for (const { name, tls } of [a, b]) {
        await step(name);
        await tls.reload();
        // The second call of each has a new connection.
        for (const call of [...calls, ...calls]) expect(await call("x")).toBe("200 x");
      }
    };
    await onEach((name) => write(`${name}-ca.pem`, "old/ca.pem", "new/ca.pem"));
    await onEach((name) => install(name, "new/node"));
    write("old-and-new.pem", "old/ca.pem", "new/ca.pem");
    const leftBehind = calling(a.url, await open("old/node", "old-and-new"));
    expect(await leftBehind("x")).toBe("200 x");
    await onEach((name) => write(`${name}-ca.pem`, "new/ca.pem"));
    expect(said.filter((line) => /refused|failed|ambiguous/.test(line))).toEqual([]);
    // Not even a connection that was open before outlives the old authority.
    await leftBehind("last");
    expect(await leftBehind("x")).toContain("refuses this node's certificate");
  });

  test("names two authorities of one name, as the commands of 0.2.0 made them", async () => {
    // OpenSSL 3.2 and later would add the key identifier that tells them apart.
    const asReleased = (commands: string) =>
      `echo authorityKeyIdentifier=none >ext && ${commands.replace("-$(openssl rand -hex 4)", "").replace("-CAcreateserial", "$& -extfile ext")}`;
    for (const name of ["first", "second"]) makeAsDocumented(at(name), asReleased);
    write("namesakes.pem", "first/ca.pem", "second/ca.pem");
    // The TLS library tries only one of the two, and which one depends on the runtime.
    const starts = await Promise.allSettled(
      ["first", "second"].map((name) => open(`${name}/node`, "namesakes")),
    );
    const refusals = starts.flatMap((each) =>
      each.status === "rejected" ? [String(each.reason)] : [],
    );
    expect(refusals.length).toBe(1);
    expect(refusals[0]).toContain('two authorities named "CN=gyre"');
    expect(logged("peer-ca-ambiguous")).toContain("has two authorities named");
  });

  test("reports the expiry of the whole chain, and recovers with new files", async () => {
    makeAuthority(directory.path, "brief-ca", { days: 2 });
    makeCertificate(directory.path, "lasting", "brief-ca", { days: 365 });
    const tls = await open("lasting", "brief-ca");
    const { validTo } = new X509Certificate(readFileSync(at("brief-ca.pem")));
    expect(tls.expiresAtMs).toBe(Date.parse(validTo));
    expect(logged("peer-certificate-expires")).toContain("brief-ca.pem");
    const members = ["http://127.0.0.1:1"];
    expect(tls.trouble(members)).toBeNull();
    aheadMs = 3 * 86_400_000;
    expect(tls.trouble(members)).toContain(`--peer-ca ${at("brief-ca.pem")} expired at`);
    expect(tls.trouble([])).toBeNull();
    await tls.reload();
    expect(logged("peer-certificate-expired")).toContain("brief-ca.pem");
    install("lasting", "node");
    write("brief-ca.pem", "ca.pem");
    await tls.reload();
    expect(tls.trouble(members)).toBeNull();
  });

  test("starts with an intermediate authority, and with a self-signed certificate", async () => {
    write("chained.pem", "low.pem", "middle.pem");
    write("chained.key", "low.key");
    const { url } = await listening(await open("chained"));
    expect(await calling(url, await open("node"))("x")).toBe("200 x");
    write("full.pem", "middle.pem", "ca.pem");
    await open("low", "full");
    await open("ca", "ca");
  });

  test.each([
    ["has expired", { days: -1 }, "expired at"],
    [
      "is for servers only",
      { request: ["-addext", "extendedKeyUsage=serverAuth"] },
      "lacks clientAuth",
    ],
    [
      "is for clients only",
      { request: ["-addext", "extendedKeyUsage=clientAuth"] },
      "lacks serverAuth",
    ],
    ["may not sign", { request: ["-addext", "keyUsage=keyEncipherment"] }, "a trial handshake"],
    ["has an explicit curve", { request: EXPLICIT_CURVE }, "explicit curve parameters"],
  ])("does not start with a certificate that %s", async (_name, options, reason) => {
    makeCertificate(directory.path, "bad", "ca", options);
    await expect(open("bad")).rejects.toThrow(reason);
  });

  test("does not start without a usable root authority", async () => {
    await expect(open("low", "middle")).rejects.toThrow(
      'is not a root authority. Add the certificate of its issuer "CN=ca"',
    );
    await expect(open("low")).rejects.toThrow('issued by "CN=middle", which is not in --peer-ca');
    makeAuthority(directory.path, "mac-ca", { request: EXPLICIT_CURVE });
    makeCertificate(directory.path, "mac", "mac-ca");
    await expect(open("mac", "mac-ca")).rejects.toThrow("mac-ca.pem has explicit curve parameters");
    aheadMs = -86_400_000;
    await expect(open("node")).rejects.toThrow("is not valid before");
  });

  test("does not start with unusable files, and names them", async () => {
    const pem = readFileSync(at("ca.pem"), "utf8");
    for (const [content, reason] of [
      ["hello", "it is not a PEM file"],
      [
        Buffer.from(`\ufeff${pem}`, "utf16le"),
        'it is not a PEM file (no "-----BEGIN ..." line in UTF-8)',
      ],
      [pem + pem.slice(0, 200), "certificate 2 in it is truncated"],
      [readFileSync(at("ca.key")), 'it has no "-----BEGIN CERTIFICATE-----" line'],
    ] as const) {
      writeFileSync(at("no.pem"), content);
      await expect(open("node", "no")).rejects.toThrow(
        `Cannot use --peer-ca ${at("no.pem")}: ${reason}`,
      );
    }
    await expect(open("node", "none")).rejects.toThrow(
      `Cannot read --peer-ca ${at("none.pem")}: ENOENT`,
    );
    const withKey = (keyFile: string) => open("node", "ca", { keyFile: at(keyFile) });
    await expect(withKey("stranger.key")).rejects.toThrow(
      `Cannot use --peer-cert ${at("node.pem")} with --peer-key`,
    );
    await expect(withKey("node.pem")).rejects.toThrow("it holds no valid private key");
    const locked = {
      type: "pkcs8",
      format: "pem",
      cipher: "aes-128-cbc",
      passphrase: "word",
    } as const;
    writeFileSync(at("locked.key"), createPrivateKey(readFileSync(at("node.key"))).export(locked));
    await expect(withKey("locked.key")).rejects.toThrow("it has a passphrase");
  });
});

describe.skipIf(RUNTIME === "deno")("--peer-tls auto", () => {
  const NODES = {
    files: () => open("node"),
    both: () => auto([OLD], "node"),
    auto: () => auto([OLD]),
    "old, new": () => auto([OLD, NEW]),
    "new, old": () => auto([NEW, OLD]),
    new: () => auto([NEW]),
  };

  test.each([
    ["files", "both"],
    ["both", "both"],
    ["both", "auto"],
    ["auto", "auto"],
    ["auto", "old, new"],
    ["old, new", "new, old"],
    ["new, old", "new"],
  ] as const)("connects a node with %s and one with %s, both ways", async (one, other) => {
    const [a, b] = [await NODES[one](), await NODES[other]()];
    for (const { from, to } of [
      { from: a, to: b },
      { from: b, to: a },
    ]) {
      const { url, passed } = await listening(to);
      const texts = ["a secret", "x".repeat(200_000)];
      const responses = await Promise.all(texts.map(calling(url, from)));
      expect(responses).toEqual(texts.map((text) => `200 ${text}`));
      expect(passed()).not.toContain("a secret");
    }
    expect([a.failedHandshakes, b.failedHandshakes]).toEqual([0, 0]);
  });

  test("refuses another secret, and both sides say so", async () => {
    const [ours, theirs] = [await NODES.new(), await NODES.both()];
    const { url } = await listening(ours);
    expect(await calling(url, theirs)("x")).toContain("the peer has another cluster secret");
    expect(theirs.trouble([])).toContain("the peer has another cluster secret");
    expect(logged("peer-tls-refused")).toContain(
      `"address":"127.0.0.1","reason":"the caller has another cluster secret (${deriveCredentials({ crypto, secrets: [OLD] }).issuer})`,
    );
    expect(ours.trouble([])).toBeNull();
  });

  test("refuses the certificate of a removed secret, although its node trusts the new one", async () => {
    const { url } = await listening(await NODES.new());
    const call = calling(url, await NODES["old, new"]());
    expect(await call("x")).toContain("lacks this node's first cluster secret");
    while (!logged("peer-tls-refused").includes("is not derived from")) await setImmediate();
  });

  test("refuses certificate files once it has none, and says what is missing", async () => {
    const [files, derived] = [await NODES.files(), await NODES.auto()];
    expect(await calling((await listening(files)).url, derived)("x")).toContain(
      "the peer has certificate files, but no --peer-tls auto",
    );
    expect(await calling((await listening(derived)).url, files)("x")).toContain("is not signed");
    const stranger = await listening(await open("stranger", "other-ca"));
    expect(await calling(stranger.url, await NODES.both())("x")).toContain("is not signed");
  });

  test("reports an expiry only for files, which then do not make it unready", async () => {
    const [both, derived] = [await NODES.both(), await NODES.auto()];
    aheadMs = 100 * 365 * 86_400_000;
    for (const tls of [both, derived]) {
      await tls.reload();
      expect(tls.trouble(["http://127.0.0.1:1"])).toBeNull();
      expect(tls.expiresAtMs < clock.wallMs()).toBe(tls === both);
    }
    expect(logged("peer-certificate-expired").split("\n")).toEqual([
      expect.stringContaining(".pem"),
    ]);
  });
});

test.skipIf(RUNTIME !== "deno")(
  "Deno refuses TLS between nodes before it reads a file",
  async () => {
    await expect(open("none")).rejects.toThrow("Cannot use TLS between nodes on Deno");
    await expect(auto([OLD])).rejects.toThrow("give it --peer-tls off");
  },
);
