import { expect, test } from "bun:test";
import { once } from "node:events";
import { connect } from "node:net";
import { join } from "node:path";
import { startChild } from "../../support/child.ts";

const FILES_MAX = 80;

// Regression: on Deno such a listener, the peer listener included, silently stopped accepting for good.
test.skipIf(process.platform === "win32")(
  "a listener that found no file for a connection takes the next ones when there are some again",
  async () => {
    const child = startChild(join(import.meta.dirname, "few-files-child.ts"), [], FILES_MAX);
    try {
      const port = Number(await child.line());
      const sockets = Array.from({ length: 2 * FILES_MAX }, () => {
        return connect(port, "127.0.0.1").on("error", () => undefined);
      });
      await Promise.all(sockets.map((socket) => once(socket, "connect")));
      // The last connection gets no response while the others stay open.
      await new Promise((resolve) => setTimeout(resolve, 100));
      for (const socket of sockets) socket.destroy();
      // Until the process notices that these are closed, it has no descriptor for a new connection and resets it.
      let response: Response | undefined;
      while (response === undefined) {
        response = await fetch(`http://127.0.0.1:${port}`).catch(() => undefined);
      }
      expect(await response.text()).toBe("here");
    } finally {
      child.process.kill("SIGKILL");
      await child.ended;
    }
  },
);
