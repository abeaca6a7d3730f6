import { expect, test } from "bun:test";
import { createServer } from "node:net";
import { createNetTransport } from "../../../runtimes/peer-transport/transport-net.ts";

test("the transport closes its idle connections and uses a new one when told that they may be dead", async () => {
  const closed: Promise<unknown>[] = [];
  const server = createServer((socket) => {
    closed.push(new Promise((resolve) => socket.on("close", resolve)));
    socket.on("error", () => undefined);
    socket.on("data", () => socket.write("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok"));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const transport = createNetTransport({ responseBytesMax: 100 });
  try {
    const url = `http://127.0.0.1:${(server.address() as { port: number }).port}`;
    const call = { url, path: "/", auth: "a", body: new Uint8Array(0), timeoutMs: 30_000 };
    let heard = 0;
    const use = { onHeard: () => void heard++ };
    await Promise.all([transport.call(call), transport.call({ ...call, use })]);
    await transport.call({ ...call, use: { deadForMs: 0 } });
    await Promise.all(closed.slice(0, 2));
    expect([closed.length, heard]).toEqual([3, 1]);
  } finally {
    transport.close();
    server.close();
  }
});
