/** A peer listener and a transport on loopback, for the tests of TLS between nodes. */
import { connect, createServer, type Server } from "node:net";
import { listenPeer } from "../../../../runtimes/peer-transport/listen-peer.ts";
import { createNetTransport } from "../../../../runtimes/peer-transport/transport-net.ts";
import type { PeerTls } from "../../../../runtimes/tls/peer-tls.ts";

/** What `closeAll` closes, last first. */
export const undo: (() => unknown)[] = [];

export async function closeAll(): Promise<void> {
  for (const act of undo.splice(0).reverse()) await act();
}

/** An echo listener, and a record of the bytes on the wire in front of it. */
export async function listening(tls: PeerTls | null, hold = () => Promise.resolve()) {
  const limits = { bodyBytesMax: 1e6, arrivingBytesMax: 1e7, connectionsMax: 100 };
  const listener = await listenPeer({
    host: "127.0.0.1",
    port: 0,
    tls,
    ...limits,
    admit: () => null,
    handler: ({ body }) => hold().then(() => ({ status: 200, auth: "", body })),
  });
  undo.push(() => listener.close(0));
  const passed: Buffer[] = [];
  let connections = 0;
  let resumed = Promise.resolve();
  const wire: Server = createServer(async (socket) => {
    connections++;
    await resumed;
    const on = connect(Number(new URL(listener.url).port), "127.0.0.1");
    socket.on("data", (bytes: Buffer) => void passed.push(bytes));
    socket.on("error", () => on.destroy());
    on.on("error", () => socket.destroy());
    socket.pipe(on).pipe(socket);
  });
  await new Promise<void>((done) => wire.listen(0, "127.0.0.1", done));
  undo.push(() => wire.close());
  const { port } = wire.address() as { port: number };
  return {
    url: `http://127.0.0.1:${port}`,
    connections: () => connections,
    stop: () => listener.close(0),
    /** New connections get nowhere until the result is called. */
    pause: (): (() => void) => {
      const { promise, resolve } = Promise.withResolvers<void>();
      resumed = promise;
      return resolve;
    },
    passed: () => Buffer.concat(passed).toString("latin1"),
  };
}

export function calling(url: string, tls: PeerTls | null) {
  const transport = createNetTransport({ responseBytesMax: 1e6, tls });
  undo.push(() => transport.close());
  const within = async (timeoutMs: number, text: string): Promise<string> => {
    const request = { url, path: "/peer/messages", auth: "a", body: Buffer.from(text) };
    const response = await transport.call({ ...request, timeoutMs }).catch(String);
    return typeof response === "string"
      ? response
      : `${response.status} ${Buffer.from(response.body)}`;
  };
  return Object.assign((text: string) => within(5_000, text), { within });
}
