/** A large value on its way through a slow link. */
import { expect, test } from "bun:test";
import { connect } from "node:net";
import { listenPeer } from "../../../runtimes/peer-transport/listen-peer.ts";
import { REQUEST_TIMEOUT_MAX_MS } from "../../../src/core/base/limits.ts";

// Regression: requests were cut off after 30 s, so a slower value never arrived.
test("a peer's request may take as long as its sender waits", async () => {
  let isMet = (): void => undefined;
  const met = new Promise<void>((resolve) => {
    isMet = resolve;
  });
  const listener = await listenPeer({
    host: "127.0.0.1",
    port: 0,
    handler: async ({ body }) => ({ status: 200, auth: "", body, isCallerProven: true }),
    admit: () => {
      isMet();
      return null;
    },
    bodyBytesMax: 100_000,
    arrivingBytesMax: 100_000,
    connectionsMax: 1,
  });
  const { now } = performance;
  try {
    const socket = connect(Number(new URL(listener.url).port), "127.0.0.1");
    const answered = new Promise<string>((resolve) => {
      socket.once("data", (chunk) => resolve(chunk.toString("latin1")));
      socket.once("close", () => resolve("closed"));
      socket.once("error", () => undefined);
    });
    const half = "x".repeat(40_000);
    socket.write(`POST /x HTTP/1.1\r\nhost: x\r\ncontent-length: 80000\r\n\r\n${half}`);
    await met;
    performance.now = () => now.call(performance) + REQUEST_TIMEOUT_MAX_MS;
    // The listener checks for timeouts every second.
    await new Promise((resolve) => setTimeout(resolve, 1_200));
    socket.write(half);
    expect(await answered).toContain("HTTP/1.1 200");
    socket.destroy();
  } finally {
    performance.now = now;
    await listener.close(50);
  }
});
