/** An embedded node in the tests of an application. */
import { expect, onTestFinished, test } from "bun:test";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { runInNewContext } from "node:vm";
import { withFreePorts } from "../../../runtimes/embedded/free-ports.ts";
import { createNode } from "../../../runtimes/embedded.ts";
import { bindServer } from "../../../runtimes/http-server/bind-server.ts";
import { listening } from "../../../runtimes/startup/opened.ts";
import { isBytes } from "../../../src/core/base/bytes.ts";
import { startChild } from "../../support/child.ts";
import { temporaryDirectory } from "../../support/sqlite-drivers.ts";
import { EXPECTED } from "./faked-time-scenario.ts";

const ANY = "127.0.0.1:0";

test("a node works under fake timers and with another realm's arrays, and follows a fake date both ways", async () => {
  const directory = temporaryDirectory();
  const script = fileURLToPath(new URL("faked-time-child.ts", import.meta.url));
  const child = startChild(script, [join(directory.path, "data")]);
  onTestFinished(() => {
    child.process.kill();
    directory.remove();
  });
  expect(JSON.parse(await child.line())).toEqual(EXPECTED);
  expect(await child.ended).toBe(0);
});

test("the import says which environment to choose where Request and Response are missing", async () => {
  const child = startChild(fileURLToPath(new URL("browser-globals-child.ts", import.meta.url)), []);
  expect(await child.line()).toContain('choose the environment "node"');
});

test("bytes of another realm are bytes", () => {
  expect(isBytes(runInNewContext("new Uint8Array(1)"))).toBe(true);
});

test("a node with port 0 tells and advertises the ports that it got", async () => {
  const directory = temporaryDirectory();
  const data = join(directory.path, "data");
  const options = { data, peerListen: ANY, listen: ANY, healthListen: ANY, open: true };
  const node = await createNode(options);
  try {
    await node.ready();
    const { peerListen, listen, healthListen } = node.urls;
    expect(await (await fetch(`${listen}/v1/cluster`)).json()).toMatchObject({
      nodes: [{ url: listen, peerUrl: peerListen }],
    });
    expect((await fetch(`${healthListen}/readyz`)).status).toBe(200);
    // As after a hot reload.
    expect((await createNode(options)).urls).toEqual(node.urls);
  } finally {
    await node.close();
    directory.remove();
  }
});

test("a start gets another port if its first one was taken meanwhile", async () => {
  const rival = createServer();
  onTestFinished(() => void rival.close());
  const listen = async (address: { host: string; port: number }) => {
    const server = createServer();
    const url = await bindServer(server, address, () => undefined);
    return { url, close: async () => void server.close() };
  };
  const port = await withFreePorts({ peerListen: ANY }, async ({ peerListen }) => {
    const address = { host: "127.0.0.1", port: Number(peerListen?.split(":")[1]) };
    if (!rival.listening) await bindServer(rival, address, () => undefined);
    await (await listening("peers", address, { listen, options: {} })).stop();
    return address.port;
  });
  expect(port).not.toBe((rival.address() as AddressInfo).port);
});

test("port 0 is refused with an advertised peer address, which could not name it", async () => {
  const options = { peerListen: ANY, advertisePeer: "http://127.0.0.1:7071" };
  await expect(withFreePorts(options, async () => undefined)).rejects.toThrow("advertisePeer");
});

test("a node and its client take inherited options, and refuse those that they would ignore", async () => {
  await expect(createNode(Object.create({ data: ":memory:", dta: "x" }))).rejects.toThrow("dta");
  class Options {
    get namespace(): string {
      return "site";
    }
    method(): void {
      // Not an option.
    }
  }
  const node = await createNode(Object.create({ data: ":memory:" }));
  try {
    expect(node.client(new Options()).namespace).toBe("site");
    for (const name of ["endpoints", "fetch", "world", "nameSpace"])
      expect(() => node.client({ [name]: "other" })).toThrow(`option ${name}`);
  } finally {
    await node.close();
  }
});
