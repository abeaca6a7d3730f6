/** An orderly stop of the client listener, on the current runtime. */
import { afterEach, describe, expect, test } from "bun:test";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { createNode } from "../../../runtimes/embedded.ts";
import type { ClientFetch } from "../../../runtimes/http-server/listener.ts";
import { respondPlainly } from "../../../src/http/message/http-request.ts";
import { isBunServe, listenClient } from "../../support/client-listener.ts";
import { freePorts } from "../../support/harness/ports.ts";
import { connectTo } from "../../support/https.ts";
import { temporaryDirectory } from "../../support/sqlite-drivers.ts";

const LAST = /^HTTP\/1\.1 204 .*connection: close\r\n/is;
const toEnd: (() => unknown)[] = [];

afterEach(async () => {
  for (const end of toEnd.splice(0).reverse()) await end();
});

async function listen(before: () => unknown = () => undefined) {
  const fetch: ClientFetch = async (_, { respond = respondPlainly }) => {
    await before();
    return respond(204, {}, null);
  };
  const options = { host: "127.0.0.1", port: 0, fetch, fastPath: ["/fast"] };
  const listener = await listenClient(options);
  toEnd.push(() => listener.close(0));
  return { url: listener.url, close: () => listener.close(60_000) };
}

function open(url: string, path: string) {
  const socket = connectTo(url).on("error", () => undefined);
  toEnd.push(() => socket.destroy());
  let text = "";
  socket.on("data", (chunk) => {
    text += chunk.toString("latin1");
  });
  const put = () =>
    socket.write(`PUT ${path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1\r\n\r\nv`);
  return {
    put,
    /** Completes one request, and forgets its response. */
    use: async () => {
      put();
      await once(socket, "data");
      text = "";
    },
    /** All that arrived until the connection closed. */
    rest: new Promise<string>((resolve) => socket.on("close", () => resolve(text))),
  };
}

for (const path of ["/fast", "/other"]) {
  describe(`a stop, with requests to ${path}`, () => {
    test("ends a request in flight with Connection: close, and refuses the next connection", async () => {
      const [begun, done] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      const { url, close } = await listen(() => {
        begun.resolve();
        return done.promise;
      });
      const client = open(url, path);
      client.put();
      await begun.promise;
      const closed = close();
      await sleep(20);
      done.resolve();
      expect(await client.rest).toMatch(LAST);
      const [error] = await once(connectTo(url), "error");
      expect(error.code).toBe("ECONNREFUSED");
      await closed;
    });

    test("serves one more request on a connection that was idle", async () => {
      const { url, close } = await listen();
      const client = open(url, path);
      await client.use();
      const closed = close();
      await sleep(20);
      client.put();
      expect(await client.rest).toMatch(LAST);
      await closed;
    });

    // Bun's server gives no access to an idle connection.
    test.skipIf(isBunServe)(
      "says that nothing was done before it closes an idle connection",
      async () => {
        const { url, close } = await listen();
        const client = open(url, path);
        await client.use();
        await close();
        expect(await client.rest).toMatch(/^HTTP\/1\.1 408 .*The node is stopping/s);
      },
    );
  });
}

// Only Bun's server drains this way; the tests above cover the others.
test.skipIf(!isBunServe)(
  "on Bun, a client that keeps opening connections is sent elsewhere",
  async () => {
    let executed = 0;
    const { url, close } = await listen(() => executed++);
    const closed = close();
    const responses: Promise<string>[] = [];
    let isAnswered = false;
    for (; !isAnswered; await sleep(20)) {
      const client = open(url, "/other");
      client.put();
      responses.push(client.rest.finally(() => (isAnswered = true)));
    }
    await closed;
    const texts = await Promise.all(responses);
    const refused = texts.filter((text) => /^HTTP\/1\.1 503 .*"not_ready"/s.test(text));
    expect(refused.length).toBeGreaterThan(0);
    expect(texts.filter((text) => LAST.test(text)).length).toBe(executed);
    expect(refused.length + executed).toBe(texts.length);
  },
);

test("an embedded node serves its listener's connections while it closes", async () => {
  const directory = temporaryDirectory();
  toEnd.push(() => directory.remove());
  const [port = 0, peerPort] = await freePorts(2);
  const node = await createNode({
    data: `${directory.path}/data`,
    listen: `127.0.0.1:${port}`,
    peerListen: `127.0.0.1:${peerPort}`,
    durability: "process",
    open: true,
  });
  toEnd.push(() => node.close());
  await node.ready();
  const client = open(`http://127.0.0.1:${port}`, "/v1/kv/default/key");
  await client.use();
  const closed = node.close();
  await sleep(20);
  client.put();
  expect(await client.rest).toMatch(LAST);
  await closed;
});
