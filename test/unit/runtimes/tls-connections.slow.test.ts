/** When the transport opens, shares and closes TLS connections, whose handshakes are costly. */
import { afterEach, describe, expect, test } from "bun:test";
import { createServer } from "node:net";
import { createNetTransport } from "../../../runtimes/peer-transport/transport-net.ts";
import { systemClock as clock } from "../../../runtimes/system/system-clock.ts";
import { systemCrypto as crypto } from "../../../runtimes/system/system-crypto.ts";
import { PeerTls, type TlsAttempt } from "../../../runtimes/tls/peer-tls.ts";
import type { Logger } from "../../../src/env/logger.ts";
import type { ConnectionUse } from "../../../src/env/transport.ts";
import { RUNTIME } from "../../support/sqlite-drivers.ts";
import { calling, closeAll, listening, undo } from "./support/tls-wire.ts";

const ignore = (): void => undefined;
const logger: Logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };

afterEach(closeAll);

async function auto(): Promise<PeerTls> {
  const secrets = [new Uint8Array(32).fill(1)];
  const tls = await PeerTls.open(
    { isAuto: true, allowsPlain: false },
    { clock, logger },
    { crypto, secrets },
  );
  undo.push(() => tls.close());
  return tls;
}

/** Holds requests until `count` have arrived, so that each needs a connection of its own. */
function untilArrived(count: number): () => Promise<void> {
  const all = Promise.withResolvers<void>();
  let arrived = 0;
  return () => {
    if (++arrived === count) all.resolve();
    return all.promise;
  };
}

// Deno refuses TLS between nodes.
describe.skipIf(RUNTIME === "deno")("TLS connections to a peer", () => {
  test("shares connections in a burst of requests, instead of making a handshake for each", async () => {
    const peer = await listening(await auto());
    const call = calling(peer.url, await auto());
    const texts = Array.from({ length: 90 }, (_, index) => `request ${index}`);
    expect(await Promise.all(texts.map(call))).toEqual(texts.map((text) => `200 ${text}`));
    expect(peer.connections()).toBeLessThan(texts.length / 2);
  });

  test("gives each request of a burst a connection if the peer holds them all", async () => {
    const count = 20;
    const peer = await listening(await auto(), untilArrived(count));
    const call = calling(peer.url, await auto());
    const results = await Promise.all(Array.from({ length: count }, () => call("x")));
    expect(results).toEqual(Array(count).fill("200 x"));
  });

  test("keeps a connection whose request has timed out, and discards the late response", async () => {
    const late = Promise.withResolvers<void>();
    let hold = Promise.resolve();
    const peer = await listening(await auto(), () => hold);
    const call = calling(peer.url, await auto());
    expect(await call("first")).toBe("200 first");
    hold = late.promise;
    expect(await call.within(20, "late")).toContain("no response within 20 ms");
    // The late response travels ahead of this one, which needs a second connection.
    const second = call("second");
    late.resolve();
    expect(await second).toBe("200 second");
    expect(await Promise.all([call("a"), call("b")])).toEqual(["200 a", "200 b"]);
    expect(peer.connections()).toBe(2);
  });

  test("finishes a handshake whose request has timed out, and never sends that request", async () => {
    let requests = 0;
    const peer = await listening(await auto(), async () => void requests++);
    const transport = createNetTransport({ responseBytesMax: 1e6, tls: await auto() });
    undo.push(() => transport.close());
    const request = { url: peer.url, path: "/peer/messages", auth: "a", body: Buffer.from("x") };
    const call = (timeoutMs: number) => transport.call({ ...request, timeoutMs });
    const resume = peer.pause();
    const failures = await Promise.all([1, 2, 3, 4].map(() => call(20).catch((error) => error)));
    expect(failures).toMatchObject(Array(4).fill({ sent: false }));
    const waiting = call(5_000);
    resume();
    expect((await waiting).status).toBe(200);
    expect([requests, peer.connections()]).toEqual([1, 4]);
  });

  test("gives up its connections for an overdue request only if the second copy overtakes the first", async () => {
    let hold = () => Promise.resolve();
    const peer = await listening(await auto(), () => hold());
    const transport = createNetTransport({ responseBytesMax: 1e6, tls: await auto() });
    undo.push(() => transport.close());
    const request = { url: peer.url, path: "/peer/messages", auth: "a", body: Buffer.from("x") };
    const connectionsAfter = async (count: number, use: ConnectionUse = {}): Promise<number> => {
      hold = untilArrived(count);
      const call = () => transport.call({ ...request, timeoutMs: 5_000, use });
      await Promise.all(Array.from({ length: count }, call));
      return peer.connections();
    };
    expect(await connectionsAfter(2)).toBe(2);
    // Both have worked since the first copy was sent, so one of them carries the second.
    expect(await connectionsAfter(1, { deadForMs: 600_000, hasOvertaken: () => false })).toBe(2);
    expect(await connectionsAfter(1, { deadForMs: 0, hasOvertaken: () => false })).toBe(3);
    expect(await connectionsAfter(3)).toBe(3);
    expect(await connectionsAfter(1, { deadForMs: 0, hasOvertaken: () => true })).toBe(4);
    expect(await connectionsAfter(3)).toBe(6);
  });

  test("serves a burst on its one connection while handshakes hang, and repeatable requests first", async () => {
    const peer = await listening(await auto());
    const transport = createNetTransport({ responseBytesMax: 1e6, tls: await auto() });
    undo.push(() => transport.close());
    const order: string[] = [];
    const call = async (text: string, use?: ConnectionUse): Promise<void> => {
      const request = { url: peer.url, path: "/peer/messages", auth: "a", body: Buffer.from(text) };
      await transport.call({ ...request, timeoutMs: 5_000, use });
      order.push(text);
    };
    await call("0");
    undo.push(peer.pause());
    const burst = ["1", "2", "3", "4", "5", "6", "7"].map((text) => call(text));
    await Promise.all([...burst, call("repeatable", { onHeard: () => undefined })]);
    expect(order).toEqual(["0", "1", "repeatable", "2", "3", "4", "5", "6", "7"]);
  });

  test("fails a whole burst as soon as the peer refuses a connection", async () => {
    let connections = 0;
    const refuser = createServer((socket) => {
      connections++;
      socket.destroy();
    });
    await new Promise<void>((done) => refuser.listen(0, "127.0.0.1", done));
    undo.push(() => refuser.close());
    const { port } = refuser.address() as { port: number };
    const call = calling(`http://127.0.0.1:${port}`, await auto());
    const failures = await Promise.all(Array.from({ length: 40 }, () => call("x")));
    for (const failure of failures) expect(failure).toContain("Call to peer failed");
    expect(connections).toBe(4);
  });

  test("does not blame TLS when a peer stops and closes connections that never had a request", async () => {
    const peer = await listening(await auto());
    const tls = await auto();
    const attempts: TlsAttempt[] = [];
    const connectTls = tls.connect.bind(tls);
    tls.connect = (...given) => {
      const attempt = connectTls(...given);
      attempts.push(attempt);
      return attempt;
    };
    const each = (event: string) =>
      Promise.all(
        attempts.slice(1).map(({ socket }) => new Promise((done) => socket.once(event, done))),
      );
    const call = calling(peer.url, tls);
    await call("first");
    const resume = peer.pause();
    await Promise.all(["a", "b", "c"].map(call));
    const [established, closed] = [each("secureConnect"), each("close")];
    resume();
    await established;
    await peer.stop();
    await closed;
    expect([attempts.length, tls.failedHandshakes]).toEqual([3, 0]);
  });
});
