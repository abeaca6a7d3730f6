/** Streams between a real transport and this runtime's peer listener. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { copyFileSync } from "node:fs";
import { createServer as createHttpServer, request as httpRequest } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { listenPeer } from "../../../runtimes/peer-transport/listen-peer.ts";
import { createNetTransport } from "../../../runtimes/peer-transport/transport-net.ts";
import { systemClock } from "../../../runtimes/system/system-clock.ts";
import { systemCrypto as crypto } from "../../../runtimes/system/system-crypto.ts";
import { PeerTls } from "../../../runtimes/tls/peer-tls.ts";
import { STREAM_PATH } from "../../../src/cluster/peers/auth/peer-auth.ts";
import { PeerClient } from "../../../src/cluster/peers/peer-client.ts";
import { MESSAGE_LIFE_MS } from "../../../src/core/base/limits.ts";
import type { PeerHandler } from "../../../src/env/transport.ts";
import { PEER_LISTENER_LIMITS } from "../../../src/node.ts";
import { makeAuthority, makeCertificate } from "../../support/certificates.ts";
import { MESSAGES } from "../../support/peer-messages.ts";
import { RUNTIME, temporaryDirectory } from "../../support/sqlite-drivers.ts";
import {
  ALICE,
  BOB,
  CLUSTER,
  LogCapture,
  makeNode,
  TestWire,
} from "../cluster/peers/peer-harness.ts";

const directory = temporaryDirectory();
const at = (name: string) => join(directory.path, name);
const undo: (() => unknown)[] = [];

beforeAll(() => {
  makeAuthority(directory.path, "ca");
  for (const name of ["old", "new"]) makeCertificate(directory.path, name, "ca");
});
afterEach(async () => {
  for (const act of undo.splice(0).reverse()) await act();
});
afterAll(() => directory.remove());

function install(name: string, source: string): void {
  for (const kind of ["pem", "key"]) copyFileSync(at(`${source}.${kind}`), at(`${name}.${kind}`));
}

async function openTls(name: string, allowsPlain = false, isAuto = false): Promise<PeerTls> {
  install(name, "old");
  const files = { certFile: at(`${name}.pem`), keyFile: at(`${name}.key`), caFile: at("ca.pem") };
  const tls = await PeerTls.open(
    { ...files, allowsPlain, isAuto },
    { clock: systemClock, logger: new LogCapture() },
    { crypto, secrets: [new Uint8Array(32)] },
  );
  undo.push(() => tls.close());
  return tls;
}

interface Setting {
  readonly callerTls?: PeerTls;
  readonly listenerTls?: PeerTls;
  readonly wrap?: (handler: PeerHandler) => PeerHandler;
  /** Returns the address that the caller uses in place of the listener's. */
  readonly through?: (url: string) => Promise<string>;
}

/** Alice calls Bob, who echoes. */
async function pair({ callerTls, listenerTls, wrap, through }: Setting = {}) {
  const state = { upgrades: 0, beforeResponse: (): Promise<unknown> => Promise.resolve() };
  const bob = makeNode({
    id: BOB,
    clock: systemClock,
    wire: new TestWire(),
    handlers: { write: (fields) => state.beforeResponse().then(() => fields) },
  });
  const listener = await listenPeer({
    host: "127.0.0.1",
    port: 0,
    tls: listenerTls ?? null,
    ...PEER_LISTENER_LIMITS,
    admit: bob.admit,
    handler: (request) => {
      if (request.path === STREAM_PATH) state.upgrades++;
      return (wrap?.(bob.handle) ?? bob.handle)(request);
    },
  });
  undo.push(() => listener.close(0));
  const url = (await through?.(listener.url)) ?? listener.url;
  const transport = createNetTransport({ responseBytesMax: 1e6, tls: callerTls ?? null });
  const client = new PeerClient({
    env: { ...bob.env, transport },
    sessionClock: systemClock,
    keyring: bob.keyring,
    self: ALICE,
    clusterId: () => CLUSTER,
    messageLifeMs: MESSAGE_LIFE_MS,
    addressOf: () => url,
  });
  undo.push(() => {
    client.close();
    transport.close();
  });
  const { stats } = client;
  let echoes = 0;
  const echo = async (): Promise<void> => {
    const fields = [new Uint8Array((++echoes * 997) % 16_000).fill(echoes)];
    const options = { timeoutMs: 30_000, queue: "batch" } as const;
    expect(await client.send(BOB, MESSAGES.write, fields, options)).toEqual(fields);
  };
  const echoUntil = async (isDone: () => boolean): Promise<void> => {
    while (!isDone()) await echo();
  };
  return { state, listener, stats, logger: bob.logger, echo, echoUntil };
}

/** An HTTP proxy that drops the hop-by-hop headers, as nginx does by default. */
async function strippingProxy(url: string): Promise<string> {
  const proxy = createHttpServer((incoming, outgoing) => {
    const headers = {
      "gyre-auth": incoming.headers["gyre-auth"],
      "content-length": incoming.headers["content-length"],
    };
    const passed = httpRequest(url + incoming.url, { method: "POST", headers }, (response) => {
      const { connection: _, ...kept } = response.headers;
      response.pipe(outgoing.writeHead(response.statusCode ?? 502, kept));
    });
    incoming.pipe(passed.on("error", () => outgoing.destroy()));
  });
  await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
  undo.push(() => proxy.close().closeAllConnections());
  return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
}

describe("a stream over sockets", () => {
  test("carries frames of all sizes", async () => {
    const { stats, logger, echoUntil } = await pair();
    await echoUntil(() => stats.framed >= 100);
    expect([stats.failures, logger.lines]).toEqual([0, []]);
  });

  test("finishes its requests when the listener stops, and does not hold the listener open", async () => {
    const { state, listener, stats, echo, echoUntil } = await pair();
    await echoUntil(() => stats.framed > 0);
    let closed: Promise<void> | undefined;
    while (closed === undefined) {
      const { framed } = stats;
      state.beforeResponse = () => {
        if (stats.framed > framed) closed ??= listener.close(3_600_000);
        return Promise.resolve();
      };
      await echo();
    }
    await closed;
  });

  test.each<[string, Setting]>([
    [
      "an older node",
      {
        wrap: (handle) => (request) =>
          handle(request.path === STREAM_PATH ? { ...request, path: "/unknown" } : request),
      },
    ],
    ["a proxy that strips the upgrade", { through: strippingProxy }],
  ])("is not needed: requests reach %s by HTTP", async (_, setting) => {
    const { state, stats, logger, echoUntil } = await pair(setting);
    await echoUntil(() => state.upgrades > 0);
    const { requests } = stats;
    await echoUntil(() => stats.requests > requests + 20);
    expect([stats.framed, stats.failures, logger.lines]).toEqual([0, 0, []]);
  });
});

describe.skipIf(RUNTIME === "deno")("a stream over TLS", () => {
  test.each([false, true])(
    "carries frames (plain connections allowed: %s)",
    async (allowsPlain) => {
      const tls = await openTls("both", allowsPlain);
      const { stats, echoUntil } = await pair({ callerTls: tls, listenerTls: tls });
      await echoUntil(() => stats.framed >= 100);
      expect(stats.failures).toBe(0);
    },
  );

  test.each([false, true])(
    "carries frames from a caller with --peer-tls auto and files (the listener has auto: %s)",
    async (isAuto) => {
      const { stats, echoUntil } = await pair({
        callerTls: await openTls("callerTls", false, true),
        listenerTls: await openTls("listenerTls", false, isAuto),
      });
      await echoUntil(() => stats.framed >= 10);
      expect(stats.failures).toBe(0);
    },
  );

  test.each(["callerTls", "listenerTls"] as const)(
    "is replaced when %s has a new certificate, and no request fails",
    async (side) => {
      const tls = {
        callerTls: await openTls("callerTls"),
        listenerTls: await openTls("listenerTls"),
      };
      const { stats, echoUntil } = await pair(tls);
      await echoUntil(() => stats.framed > 0);
      install(side, "new");
      await tls[side].reload();
      const { streams, framed } = stats;
      await echoUntil(() => stats.streams > streams || stats.framed > framed + 50);
      expect(stats.streams).toBeGreaterThan(streams);
    },
  );
});
