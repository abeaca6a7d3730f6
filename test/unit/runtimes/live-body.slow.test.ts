/** A long-lived body on the client listener of the current runtime. */
import { describe, expect, onTestFinished, test } from "bun:test";
import { Buffer } from "node:buffer";
import { once } from "node:events";
import type { Socket } from "node:net";
import type { ClientFetch, Listener } from "../../../runtimes/http-server/listener.ts";
import type { LiveBody, LiveBodySink } from "../../../src/env/live-body.ts";
import { listenClient } from "../../support/client-listener.ts";
import { connectTo, fetchFrom } from "../../support/https.ts";

/** Several times what the kernel buffers for a connection. */
const FLOOD_BYTES = 32_000_000;
/** Outlasts the test. */
const GRACE_MS = 3_600_000;

function serve(body: LiveBody): Promise<Listener> {
  const fetch: ClientFetch = (_, { respondLive }) => respondLive?.({}, body) ?? Response.error();
  return listenClient({ host: "127.0.0.1", port: 0, fetch, fastPath: ["/fast"] });
}

function request({ url }: Listener, path: string): Socket {
  const socket = connectTo(url);
  onTestFinished(() => void socket.destroy());
  socket.on("error", () => undefined).write(`GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`);
  return socket;
}

describe.each(["/", "/fast"])("at %s", (path) => {
  test("chunks of any size arrive unchanged and in order", async () => {
    const chunks = [1, 300, 0, 4_096, 4_097, 1_000_000, 17].map((size) =>
      Uint8Array.from({ length: size + 1 }, (_, at) => size + at).subarray(1),
    );
    const expected = Buffer.concat(chunks);
    let sink: LiveBodySink;
    const pull = (): void => {
      const chunk = chunks.shift();
      if (chunk === undefined) sink.close();
      else sink.enqueue(chunk);
    };
    const start = (given: LiveBodySink): void => {
      sink = given;
      pull();
    };
    const listener = await serve({ start, pull, cancel: () => undefined });
    onTestFinished(() => listener.close(0));
    const received = await (await fetchFrom(listener.url + path)).arrayBuffer();
    expect(expected.equals(Buffer.from(received))).toBe(true);
  });

  // A watcher that had stopped reading held a node's stop for the whole grace period.
  test("a closed body does not hold up a stop, although its client has stopped reading", async () => {
    const started = Promise.withResolvers<LiveBodySink>();
    const body = { start: started.resolve, pull: () => undefined, cancel: () => undefined };
    const listener = await serve(body);
    const socket = request(listener, path);
    const sink = await started.promise;
    sink.enqueue(new Uint8Array(FLOOD_BYTES));
    await once(socket, "readable");
    sink.close();
    await listener.close(GRACE_MS);
    expect(socket.bytesRead).toBeLessThan(FLOOD_BYTES);
  });

  test("a body is cancelled when its client leaves", async () => {
    const cancelled = Promise.withResolvers<string>();
    const listener = await serve({
      start: (sink) => sink.enqueue(Uint8Array.of(1)),
      pull: () => undefined,
      cancel: () => cancelled.resolve("cancelled"),
    });
    onTestFinished(() => listener.close(0));
    const socket = request(listener, path);
    await once(socket, "data");
    socket.destroy();
    expect(await cancelled.promise).toBe("cancelled");
  });
});
