import { expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import type { Server } from "node:http";
import { createServer } from "node:net";
import { bindServer } from "../../../runtimes/http-server/bind-server.ts";
import { NodeDrain } from "../../../runtimes/http-server/drain-node.ts";

/** More than the default backlog of 511, unless the runtime or the kernel allows no more. */
const QUEUED = "Bun" in globalThis || !hasLongQueues() ? 3 : 600;

function hasLongQueues(): boolean {
  const path = "/proc/sys/net/core/somaxconn";
  return existsSync(path) && Number(readFileSync(path, "utf8")) >= 1024;
}

// Regression: Deno seldom polls its sockets between immediate callbacks, so a stop reset these connections.
test("a stop accepts the connections that the kernel has queued", async () => {
  let accepted = 0;
  const server = createServer((socket) => {
    accepted++;
    socket.destroy();
  });
  const drain = new NodeDrain(server as Server, () => false, null);
  const url = await bindServer(server, { host: "127.0.0.1", port: 0 }, () => undefined);
  const { port } = new URL(url);
  // This process is blocked meanwhile, so it accepts none of them.
  execFileSync("bash", ["-c", `exec 3<>/dev/tcp/127.0.0.1/${port};`.repeat(QUEUED)]);
  await drain.close(60_000);
  expect(accepted).toBe(QUEUED);
});
