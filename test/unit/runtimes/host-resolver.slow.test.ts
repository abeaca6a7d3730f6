/** Host names of peers, with a resolver whose lookups end when the test says so. */
import { afterEach, describe, expect, test } from "bun:test";
import type { LookupAddress } from "node:dns";
import { createServer, type Server } from "node:net";
import { setImmediate } from "node:timers/promises";
import { HostResolver, type Resolution } from "../../../runtimes/peer-transport/host-resolver.ts";
import { createNetTransport } from "../../../runtimes/peer-transport/transport-net.ts";
import { poolSize } from "../../../runtimes/system/thread-pool.ts";
import { TransportError } from "../../../src/env/transport.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { LogCapture } from "../cluster/peers/peer-harness.ts";

const HOST = "peer.invalid";
const undo: (() => unknown)[] = [];

afterEach(async () => {
  for (const act of undo.splice(0).reverse()) await act();
});

class Dns {
  readonly clock = new VirtualClock();
  readonly logger = new LogCapture();
  readonly running: { host: string; result: PromiseWithResolvers<LookupAddress[]> }[] = [];

  constructor() {
    // Lookups hold permits that the whole process shares.
    undo.push(async () => {
      while (this.running.length > 0) await this.fail("ECANCELLED");
    });
  }

  readonly lookUp = (host: string): Promise<LookupAddress[]> => {
    const result = Promise.withResolvers<LookupAddress[]>();
    this.running.push({ host, result });
    return result.promise;
  };

  async respond(...addresses: string[]): Promise<void> {
    await setImmediate();
    const found = addresses.map((address) => ({ address, family: address.includes(":") ? 6 : 4 }));
    this.running.shift()?.result.resolve(found);
    await setImmediate();
  }

  async fail(code: string): Promise<void> {
    await setImmediate();
    this.running.shift()?.result.reject(Object.assign(new Error("getaddrinfo"), { code }));
    await setImmediate();
  }

  async pass(durationMs: number): Promise<void> {
    await setImmediate();
    await this.clock.run(this.clock.monotonicMs() + durationMs);
  }
}

describe("the resolver", () => {
  function resolving() {
    const dns = new Dns();
    const resolver = new HostResolver(dns);
    const got: string[] = [];
    const note = ({ addresses, failure }: Resolution) =>
      got.push([...addresses.map(({ address }) => address), failure ?? "ok"].join(" "));
    const ask = (host = HOST) => resolver.resolve(host, (resolution) => void note(resolution));
    return { dns, resolver, got, ask };
  }

  test("runs one lookup for a name, and keeps a result that nobody has waited for", async () => {
    const { dns, got, ask } = resolving();
    for (let i = 0; i < 3; i++) {
      const cancel = ask();
      await dns.pass(3_000);
      cancel();
    }
    await dns.respond("10.0.0.1", "10.0.0.2");
    expect([got, dns.running.length, dns.logger.count("dns-lookup-slow")]).toEqual([[], 0, 1]);
    ask();
    await dns.pass(0);
    expect([got, dns.running.length]).toEqual([["10.0.0.1 10.0.0.2 ok"], 0]);
  });

  test("gives a changed address to the first connection after the change", async () => {
    const { dns, got, ask } = resolving();
    for (const address of ["10.0.0.1", "10.0.0.2"]) {
      ask();
      await dns.pass(100);
      await dns.respond(address);
      await dns.pass(1_000);
    }
    expect([got, dns.logger.lines]).toEqual([["10.0.0.1 ok", "10.0.0.2 ok"], []]);
  });

  test("waits briefly for a refresh, and not at all once one has been slow", async () => {
    const { dns, got, ask } = resolving();
    ask();
    await dns.respond("10.0.0.1");
    await dns.pass(1_000);
    ask();
    await dns.pass(5_000);
    expect(got).toEqual(["10.0.0.1 ok", "10.0.0.1 ok"]);
    await dns.respond("10.0.0.2");
    await dns.pass(1_000);
    ask();
    await setImmediate();
    expect([got[2], dns.running.length]).toEqual(["10.0.0.2 ok", 1]);
  });

  test("keeps the last address while lookups fail, and logs that once a minute", async () => {
    const { dns, got, ask } = resolving();
    ask();
    await dns.respond("10.0.0.1");
    for (const code of ["EAI_AGAIN", "ENOTFOUND"]) {
      await dns.pass(1_000);
      ask();
      await dns.fail(code);
      expect(got.at(-1)).toBe(`10.0.0.1 the DNS lookup of ${HOST} failed (${code})`);
    }
    expect(dns.logger.lines).toMatchObject([
      { event: "dns-lookup-failed", fields: { host: HOST, lastAddresses: "10.0.0.1" } },
    ]);
    await dns.pass(1_000);
    ask();
    await dns.respond("10.0.0.2");
    expect(got.at(-1)).toBe("10.0.0.2 ok");
  });

  // Two lookups on Bun 1.4 with two cores once left no thread for the fsync.
  test("leaves most threads free however many names are slow, and takes new names first", async () => {
    const { dns, resolver, ask } = resolving();
    const share = Math.max(1, Math.floor(poolSize() / 4));
    const known = Array.from({ length: share + 3 }, (_, i) => `${i}.invalid`);
    for (const host of known) {
      ask(host);
      await dns.respond("10.0.0.1");
    }
    await dns.pass(1_000);
    for (const host of [...known, HOST]) ask(host);
    await dns.pass(5_000);
    expect(dns.running.length).toBe(share);
    await dns.respond("10.0.0.1");
    expect(dns.running.at(-1)?.host).toBe(HOST);
    resolver.close();
    await dns.respond("10.0.0.1");
    expect(dns.running.length).toBe(share - 1);
  });
});

describe("the transport", () => {
  async function calling(host = HOST, hasSystemResolver = false) {
    const server: Server = createServer((socket) => {
      socket.on("error", () => undefined);
      socket.once("data", (bytes) => {
        const head = bytes.includes("upgrade:") ? "101 " : "200 \r\nconnection: close";
        socket.write(`HTTP/1.1 ${head}\r\ncontent-length: 0\r\n\r\n`);
      });
    });
    await new Promise<void>((done) => server.listen(0, "127.0.0.1", done));
    undo.push(() => void server.close());
    const dns = new Dns();
    const transport = createNetTransport({ responseBytesMax: 9, ...(!hasSystemResolver && dns) });
    undo.push(() => transport.close());
    const url = `http://${host}:${(server.address() as { port: number }).port}`;
    const request = { url, path: "/", auth: "a", body: new Uint8Array(0), timeoutMs: 30_000 };
    const call = (timeoutMs = request.timeoutMs) =>
      transport.call({ ...request, timeoutMs }).catch((error: unknown) => {
        if (!(error instanceof TransportError)) throw error;
        return { sent: error.sent, isDns: error.isDns, message: error.message };
      });
    return { dns, server, transport, request, call };
  }

  const blamingDns = (words: RegExp) => ({
    sent: false,
    isDns: true,
    message: expect.stringMatching(words),
  });

  test("uses the system's resolver", async () => {
    expect(await (await calling("localhost", true)).call()).toMatchObject({ status: 200 });
  });

  test("lets requests and streams outwait the timeout of a connection for one lookup", async () => {
    const { dns, transport, request, call } = await calling();
    const reader = { onData: () => undefined, onClose: () => undefined, drain: () => undefined };
    const patient = Promise.all([call(), transport.upgrade(request, reader)]);
    expect(await call(3_100)).toEqual(blamingDns(/DNS lookup of peer.invalid has not ended/));
    expect(dns.running.length).toBe(1);
    await dns.respond("127.0.0.1");
    expect(await patient).toMatchObject([{ status: 200 }, { status: 101 }]);
  });

  test("names DNS only where a lookup has failed, and tries each address", async () => {
    const { dns, server, call } = await calling();
    const callWhile = async (lookup: () => Promise<void>) => {
      await dns.pass(1_000);
      return (await Promise.all([call(), lookup()]))[0];
    };
    const failing = () => dns.fail("ENOTFOUND");
    const responding = () => dns.respond("::1", "127.0.0.1");
    expect(await callWhile(failing)).toEqual(blamingDns(/failed \(ENOTFOUND\)$/));
    expect(await callWhile(responding)).toEqual({ status: 200, auth: "", body: new Uint8Array(0) });
    expect(await callWhile(failing)).toMatchObject({
      status: 200,
      dnsFailure: expect.stringContaining("ENOTFOUND"),
    });
    await new Promise((done) => server.close(done));
    expect(await callWhile(failing)).toEqual(blamingDns(/last address: .*ECONNREFUSED/));
    expect(await callWhile(responding)).toEqual({
      sent: false,
      isDns: false,
      message: expect.stringContaining("ECONNREFUSED 127.0.0.1"),
    });
  });
});
