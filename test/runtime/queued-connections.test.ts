import { expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import type { Server } from "node:http";
import { type AddressInfo, createServer } from "node:net";
import { NodeDrain } from "../../runtimes/http-server/drain-node.ts";

const QUEUED = 3;

// Regression: Deno seldom polls its sockets between immediate callbacks, so a stop reset these connections.
test("a stop accepts the connections that the kernel has queued", async () => {
  let accepted = 0;
  const server = createServer((socket) => {
    accepted++;
    socket.destroy();
  });
  const drain = new NodeDrain(server as Server, () => false, null);
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  // This process is blocked meanwhile, so it accepts none of them.
  execFileSync("bash", ["-c", `exec 3<>/dev/tcp/127.0.0.1/${port};`.repeat(QUEUED)]);
  await drain.close(60_000);
  expect(accepted).toBe(QUEUED);
});
