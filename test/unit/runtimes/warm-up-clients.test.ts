import { expect, onTestFinished, test } from "bun:test";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { WarmUpClients } from "../../../runtimes/startup/warm-up-clients.ts";
import { createSystemEnv } from "../../../runtimes/system/system-env.ts";

const silent = (): void => undefined;
const { random } = await createSystemEnv({
  debug: silent,
  info: silent,
  warn: silent,
  error: silent,
});

async function serve(onConnection: (socket: Socket) => void): Promise<URL> {
  const server = createServer((socket) => onConnection(socket.on("error", silent)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
}

test("a warm-up's clients check the health before each round, and count only puts and gets that succeed", async () => {
  const asked: string[] = [];
  const url = await serve((socket) =>
    socket.on("data", (request) => {
      const [what = ""] = /^(GET|PUT) \/\w+/.exec(String(request)) ?? [];
      asked.push(what);
      socket.write(`HTTP/1.1 ${what === "GET /v1" ? 404 : 204} x\r\n\r\n`);
    }),
  );
  const count = (what: string): number => asked.filter((one) => one === what).length;
  const succeeded = await new WarmUpClients(random, () => count("PUT /v1") >= 700).run([url]);
  expect(asked[0]).toBe("GET /readyz");
  expect(count("GET /readyz")).toBe(3);
  expect(count("GET /v1")).toBeGreaterThan(0);
  expect(succeeded).toBe(count("PUT /v1"));
});

test("they give up on a node that only hangs up", async () => {
  const url = await serve((socket) => socket.destroy());
  expect(await new WarmUpClients(random, () => false).run([url])).toBe(0);
});
