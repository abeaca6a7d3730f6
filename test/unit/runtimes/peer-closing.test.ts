/** A peer listener that stops leaves no request with an unknown outcome. Real sockets on loopback. */
import { afterEach, expect, test } from "bun:test";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import type { Listener } from "../../../runtimes/http-server/listener.ts";
import { listenPeer } from "../../../runtimes/peer-transport/listen-peer.ts";
import { CLOSING_NOTICE } from "../../../runtimes/peer-transport/peer-head.ts";
import { calling, closeAll, undo } from "./support/tls-wire.ts";

const OK = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";
/** Longer than any test. */
const GRACE_MS = 3_600_000;

afterEach(closeAll);

async function echoing(): Promise<Listener> {
  const listener = await listenPeer({
    host: "127.0.0.1",
    port: 0,
    bodyBytesMax: 1e6,
    arrivingBytesMax: 1e7,
    connectionsMax: 100,
    admit: () => null,
    handler: async ({ body }) => ({ status: 200, auth: "", body }),
  });
  undo.push(() => listener.close(0));
  return listener;
}

/** The URL of a server that responds with these pieces, each in a turn of its own. */
async function respondingWith(pieces: readonly string[]): Promise<string> {
  const server = createServer({ noDelay: true }, (socket) => {
    const send = (at: number): void => {
      const piece = pieces[at];
      if (piece !== undefined) socket.write(piece, () => setImmediate(send, at + 1));
    };
    socket.on("error", () => undefined);
    socket.once("data", () => send(0));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  undo.push(() => server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("a request that is on its way on a kept connection is served", async () => {
  const listener = await echoing();
  const call = calling(listener.url, null);
  expect(await call("first")).toBe("200 first");
  // Neither side has yet heard of what the other does.
  const closed = listener.close(GRACE_MS);
  expect(await call("second")).toBe("200 second");
  await closed;
});

test("an idle caller gets the notice, and cannot hold up the stop by ignoring it", async () => {
  const listener = await echoing();
  const socket = connect(Number(new URL(listener.url).port), "127.0.0.1");
  undo.push(() => socket.destroy());
  let received = "";
  socket.on("data", (chunk) => {
    received += chunk.toString();
  });
  socket.write("POST /peer HTTP/1.1\r\ncontent-length: 0\r\n\r\n");
  await once(socket, "data");
  await Promise.all([listener.close(GRACE_MS), once(socket, "close")]);
  expect(received.split("\r\n\r\n").slice(1)).toEqual(["HTTP/1.1 100 ", ""]);
});

test.each([
  ["before the response", [CLOSING_NOTICE + OK]],
  ["in pieces before the response", [...CLOSING_NOTICE, OK]],
  ["in one packet with the end of the response", [OK + CLOSING_NOTICE]],
])("a caller takes the notice %s", async (_, pieces) => {
  expect(await calling(await respondingWith(pieces), null)("x")).toBe("200 ok");
});

test("a caller takes only one notice", async () => {
  const url = await respondingWith([CLOSING_NOTICE.repeat(2) + OK]);
  expect(await calling(url, null)("x")).toContain("not from a Gyre peer");
});
