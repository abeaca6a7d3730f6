import { afterEach, describe, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import type { AddressInfo } from "node:net";
import { dirname, join } from "node:path";
import { serve } from "@hono/node-server";
import { Hono } from "hono";
import { mount } from "hono/mount";
import { Life } from "../../../runtimes/embedded/life.ts";
import { RequestHandler } from "../../../runtimes/embedded/request-handler.ts";
import { createNode, type EmbeddedNode, type NodeOptions } from "../../../runtimes/embedded.ts";
import { startChild } from "../../support/child.ts";
import { CHROMIUM, openPage } from "../../support/chromium.ts";
import { freePorts } from "../../support/harness/ports.ts";
import { passagesDuring } from "../../support/passages.ts";
import { partsOfRuntime } from "../../support/runtime-parts.ts";
import { type TemporaryDirectory, temporaryDirectory } from "../../support/sqlite-drivers.ts";

const directories: TemporaryDirectory[] = [];
const nodes: EmbeddedNode[] = [];

afterEach(async () => {
  await Promise.all(nodes.splice(0).map((node) => node.close()));
  for (const directory of directories.splice(0)) directory.remove();
});

function newDirectory(): string {
  const directory = temporaryDirectory();
  directories.push(directory);
  return join(directory.path, "data");
}

async function started(options: NodeOptions = {}): Promise<EmbeddedNode> {
  const [port] = await freePorts(1);
  const node = await createNode({
    data: newDirectory(),
    peerListen: `127.0.0.1:${port}`,
    durability: "process",
    open: true,
    ...options,
  });
  nodes.push(node);
  await node.ready();
  return node;
}

test.each([
  ["checking", "gyre.db.suspect"],
  ["repairing", "gyre.db.disordered"],
])("health checks get responses while %s the database blocks the start", async (step, marker) => {
  const data = newDirectory();
  await (await started({ data })).close();
  writeFileSync(join(data, marker), "");
  const [peerPort, healthPort] = await freePorts(2);
  const healthListen = `127.0.0.1:${healthPort}`;
  const probe = (path: string): string => {
    const code = `fetch("http://${healthListen}${path}").then(async (r) => console.log(r.status + await r.text()))`;
    return execFileSync(process.execPath, ["-e", code], { encoding: "utf8", timeout: 30_000 });
  };
  const seen: string[] = [];
  const log = (event: string, fields?: object): void => {
    if (event === "start-delayed")
      seen.push(probe("/livez"), probe("/readyz"), JSON.stringify(fields));
  };
  const logger = { debug: log, info: log, warn: log, error: log };
  await started({ data, peerListen: `127.0.0.1:${peerPort}`, healthListen, logger });
  expect(seen[0]).toContain("200ok");
  expect(seen[1]).toMatch(new RegExp(`^503.*is ${step} its database`));
  expect(seen[2]).toContain(`${step} the whole database`);
  expect(await (await fetch(`http://${healthListen}/readyz`)).text()).not.toContain("its database");
});

test("an idle node stops when another directory takes its path, and keeps its data", async () => {
  const data = newDirectory();
  const node = await started({ data });
  await node.client().put("k", "v");
  renameSync(data, `${data}.moved`);
  mkdirSync(data);
  expect((await node.failed).message).toContain("no longer the data directory");
  expect(readdirSync(data)).toEqual([]);
  const again = await started({ data: `${data}.moved` });
  expect(await again.client().getText("k")).toBe("v");
});

test("a node that fails while its listeners open is not returned, and releases its port and data", async () => {
  const data = newDirectory();
  // A first start would fail by itself, when it writes the layout.
  await (await started({ data })).close();
  const [port] = await freePorts(1);
  const peerListen = `127.0.0.1:${port}`;
  const stopped = Promise.withResolvers<void>();
  const log = (event: string): void => {
    if (event === "fail-stop") stopped.resolve();
  };
  const logger = { debug: log, info: log, warn: log, error: log };
  const parts = await partsOfRuntime();
  const { listenPeer } = parts;
  const listenLate: typeof listenPeer = async (options) => {
    renameSync(data, `${data}.moved`);
    await stopped.promise;
    return await listenPeer(options);
  };
  Object.assign(parts, { listenPeer: listenLate });
  const outcome = await createNode({ data, peerListen, logger }).then(
    (node) => `returned as ${node.id}`,
    (error: Error) => error.message,
  );
  Object.assign(parts, { listenPeer });
  expect(outcome).toContain("no longer the data directory");
  await started({ data: `${data}.moved`, peerListen });
});

test("a mounted handler wants an access token unless the node is open, and the node's own client none", async () => {
  const node = await started({ open: false });
  await node.client().put("greeting", "hello");
  const url = "http://app.example/v1/kv/default/greeting";
  expect((await node.fetch(new Request(url))).status).toBe(401);
  const context = { isHost: true };
  expect((await node.fetch(new Request(url), context)).status).toBe(401);
});

test("each operation of the client, the handler and the listener passes the service's entry once", async () => {
  const [port] = await freePorts(1);
  const node = await started({ listen: `127.0.0.1:${port}` });
  const url = `http://127.0.0.1:${port}`;
  const large = new Uint8Array(1_000_000);
  const ways = {
    handler: (path: string, init: RequestInit) => node.fetch(new Request(url + path, init)),
    // On Node, the fast path takes the get and the small put, and hands the large put to node:http.
    listener: (path: string, init: RequestInit) => fetch(url + path, init),
  };
  const passages = await passagesDuring(async () => {
    for (const [key, send] of Object.entries(ways)) {
      for (const body of ["small", null, large, null]) {
        const response = await send(`/v1/kv/default/${key}`, {
          method: body === null ? "GET" : "PUT",
          body,
        });
        const text = await response.text();
        expect(response.ok ? "" : text).toBe("");
      }
    }
    for (const value of ["small", large]) {
      await node.client().put("client", value);
      await node.client().get("client");
    }
  });
  const wanted = ["handler", "listener", "client"].flatMap((key) =>
    ["put", "get", "put", "get"].map((kind) => ({ text: `${kind} default ${key}`, ends: 1 })),
  );
  expect(passages.map(({ text, ends }) => ({ text, ends }))).toEqual(wanted);
});

test("an embedded node has atomic keys and counters", async () => {
  const node = await started();
  const kinds = {
    exact: { kind: "atomic" },
    hits: { kind: "counters", windowSeconds: 31_622_400 },
  };
  for (const [namespace, settings] of Object.entries(kinds)) {
    await node.fetch(
      ask(`/v1/namespaces/${namespace}`, { method: "PUT", body: JSON.stringify(settings) }),
    );
    expect((await node.client().add("k", 2, { namespace })).value).toBe(2);
    const add = (init: RequestInit) =>
      node.fetch(ask(`/v1/kv/${namespace}/k?add=3`, { method: "POST", ...init }));
    expect((await add({ body: "1" })).status).toBe(400);
    expect(await (await add({})).text()).toBe("5");
  }
  expect((await node.client().take("k", { namespace: "exact" }))?.text()).toBe("5");
});

test("an embedded node serves watches to its client and through its handler, and ends them when it closes", async () => {
  const node = await started();
  const mirror = await node.client().mirror("flag:");
  const changed = new Promise((resolve) => mirror.onChange(resolve));
  await node.client().put("flag:a", "on");
  await changed;
  expect(mirror.getText("flag:a")).toBe("on");
  mirror.close();
  const { body } = await node.fetch(ask("/v1/watch/default?state=true"));
  let text = "";
  for await (const chunk of body ?? []) {
    text += new TextDecoder().decode(chunk);
    if (text.includes("event: sync")) await node.close();
  }
  expect(text).toMatch(/event: reset.*"flag:a".*event: sync.*event: end.*"status":503/s);
});

test("closing an embedded node ends the mirrors of its clients, whose options may be inherited", async () => {
  const node = await started();
  await node.client().ensureNamespace("flags");
  const client = node.client(Object.create({ namespace: "flags" }));
  expect(client.namespace).toBe("flags");
  const mirror = await client.mirror("flag:");
  await node.close();
  await expect(mirror.closed).rejects.toMatchObject({ status: 410, code: "node_closed" });
  expect(() => mirror.get("flag:a")).toThrow("has ended");
});

const refusalOf = (options: NodeOptions): Promise<string> =>
  createNode(options).then(String, (error: Error) => error.message);

const ask = (path: string, init?: RequestInit) => new Request(`http://app.example${path}`, init);

describe("a node in an application", () => {
  test("answers under any path of a Hono app, and the app's own client reads the same", async () => {
    const node = await started();
    const app = new Hono().get("/", (c) => c.text("the app")).all("/kv/*", mount(node.fetch));
    app.all("/also/here/*", mount(node.fetch));
    const key = "/kv/v1/kv/default/a%2Fb%20c/%C3%BC";
    expect((await app.fetch(ask(key, { method: "PUT", body: "hello" }))).status).toBe(204);
    expect(await node.client().getText("a/b c/ü")).toBe("hello");
    await node.client().putJson("cart", { items: ["tea"] });
    const read = await app.fetch(ask("/also/here/v1/kv/default/cart"));
    expect(await read.json()).toEqual({ items: ["tea"] });
    expect(await (await app.fetch(ask("/kv"))).text()).toContain("<title>Gyre</title>");
    expect(await (await app.fetch(ask("/"))).text()).toBe("the app");
  });

  test("a value of many megabytes goes in and out through the application", async () => {
    const node = await started();
    const value = new Uint8Array(20 * 1024 * 1024).map((_, index) => index % 251);
    await node.client().put("large", value);
    const got = await node.client().get("large");
    if (got.status !== "found") throw new Error(got.status);
    expect(Buffer.compare(got.value.bytes, value)).toBe(0);
  });

  test.skipIf(CHROMIUM === undefined)(
    "its dashboard works below the application's path",
    async () => {
      const node = await started();
      await node.client().put("seen/in/the/browser", "yes");
      const app = new Hono().all("/kv/*", mount(node.fetch));
      const server = serve({ fetch: app.fetch, port: 0, hostname: "127.0.0.1" });
      await new Promise<void>((resolve) => server.once("listening", resolve));
      const page = await openPage(`http://127.0.0.1:${(server.address() as AddressInfo).port}/kv`);
      try {
        const name = "document.querySelector('#keys .folder')?.title";
        expect(await page.until(name)).toBe("seen/");
        await page.until("document.getElementById('liveness').textContent === 'Live'");
        const link =
          "[...document.querySelectorAll('#links a')].map((link) => link.pathname).join()";
        expect(await page.run(link)).toBe("/kv/docs,/kv/metrics");
        expect(page.complaints).toEqual([]);
      } finally {
        await page.close();
        await new Promise((closed) => server.close(closed));
      }
    },
  );

  test("leaves nothing behind: two of them in one process, which ends by itself", async () => {
    const data = newDirectory();
    const child = startChild(join(import.meta.dirname, "embedded-child.ts"), [data]);
    expect(await child.ended).toBe(0);
    expect(child.unread).toEqual(["hello", "undefined", "0 handlers", "closed"]);
    expect(readdirSync(join(data, "one"))).not.toContain("lock");
  });

  test("a directory has one node at a time", async () => {
    const data = newDirectory();
    const node = await started({ data });
    await node.client().put("kept", "yes");
    const [port] = await freePorts(1);
    expect(await refusalOf({ data, peerListen: `127.0.0.1:${port}` })).toContain(
      `Cannot open data directory ${data}: a node of this process is using it`,
    );
    await node.close();
    expect((await node.fetch(ask("/livez"))).status).toBe(503);
    const next = await started({ data });
    expect(await next.client().getText("kept")).toBe("yes");
  });

  test("a second call with the same options shares the node, under any spelling of the directory", async () => {
    const data = newDirectory();
    const link = `${newDirectory()}-link`;
    symlinkSync(dirname(data), link);
    const options = { peerListen: `127.0.0.1:${(await freePorts(1))[0]}` };
    const [first, second] = await Promise.all([
      started({ ...options, data }),
      started({ ...options, data: join(link, "data"), zone: undefined }),
    ]);
    await first.client().put("shared", "yes");
    expect(await second.client().getText("shared")).toBe("yes");
    expect(await refusalOf({ ...options, data, open: true, region: "eu" })).toContain(
      "(durability, region)",
    );

    const events: string[] = [];
    const log = (event: string) => void events.push(event);
    await started({ ...options, data, logger: { debug: log, info: log, warn: log, error: log } });
    // As in a reloader's dispose hook, the close is not awaited.
    const closed = second.close();
    const next = await started({ ...options, data, requestTimeoutMs: 9000 });
    await closed;
    expect(events).toContain("node-stopped");
    expect((await first.fetch(ask("/livez"))).status).toBe(503);
    await first.close();
    expect(await next.client().getText("shared")).toBe("yes");
  });

  test("rejects invalid options by their own names, before anything is opened", async () => {
    const data = newDirectory();
    const refusal = (options: object) => refusalOf({ data, ...options });
    expect(await refusal({ region: "--data EU" })).toBe(
      'Cannot use region "--data EU", want 1 to 63 of a-z, 0-9 and -, such as eu',
    );
    expect(await refusal({ regoin: "eu" })).toContain(
      'Unknown option "regoin", did you mean "region"? The options are: data, ',
    );
    expect(await refusal({ join: ["http://127.0.0.1:7071"] })).toContain(
      "Cannot join without clusterSecretFile: ",
    );
    expect(await refusal({ peerListen: "0.0.0.0:7071" })).toContain("without clusterSecretFile");
    expect(await refusal({ data: "'quoted'" })).toContain(`Cannot use data "'quoted'": `);
    expect(existsSync(data)).toBe(false);
  });

  test("is silent unless it is given a logger, and then keeps to the level", async () => {
    const heard: string[] = [];
    const hear = (level: string) => (event: string) => void heard.push(`${level} ${event}`);
    const levels = ["debug", "info", "warn", "error"].map((level) => [level, hear(level)]);
    await started({ logger: Object.fromEntries(levels) });
    expect(heard).toContain("info node-listening");
    expect(heard.some((line) => line.startsWith("debug"))).toBe(false);
  });

  test("says what it waits for when it is not ready in time", async () => {
    const [port] = await freePorts(1);
    const peerListen = `127.0.0.1:${port}`;
    const node = await createNode({ data: newDirectory(), peerListen, bootstrapExpect: 3 });
    nodes.push(node);
    const late = await node.ready(100).catch((error: Error) => error.message);
    expect(late).toBe("The node is not ready after 100 ms: waiting for members: 1 of 3");
  });
});

const PRLIMIT = "/usr/bin/prlimit";

describe("a node that fails", () => {
  test.skipIf(!existsSync(PRLIMIT))(
    "for want of its disk tells the application, which goes on and opens it anew",
    async () => {
      const script = join(import.meta.dirname, "embedded-failing-child.ts");
      const child = startChild(script, [newDirectory()], 1024);
      const limitBytes = (bytes: string) =>
        execFileSync(PRLIMIT, [`--pid=${child.process.pid}`, `--fsize=${bytes}:`]);
      expect(await child.line()).toBe("ready");
      limitBytes("1");
      expect(await child.line()).toBe("The node has stopped: cannot write to the database");
      expect(await child.line()).toBe("503");
      limitBytes("unlimited");
      child.process.stdin?.write("go on\n");
      expect(await child.line()).toBe("kept");
      expect(await child.ended).toBe(0);
    },
  );

  const silent = { debug: ignore, info: ignore, warn: ignore, error: ignore };
  function ignore(): void {
    // Nobody listens.
  }

  test("ends with its timers, and its process goes on", async () => {
    const told: string[] = [];
    const life = new Life(silent, (failure) => void told.push(failure.message));
    await new Promise<void>((resolve) => {
      life.clock.endOfTurn(() => {
        // Set in the callback that fails, because runtimes differ in whether a due timer precedes the end of a turn.
        life.clock.after(1, () => void told.push("timer"));
        life.clock.endOfTurn(() => void told.push("end of turn"));
        setTimeout(() => setImmediate(resolve), 20);
        life.failStop("cannot write", new Error("EIO"));
      });
    });
    expect(told).toEqual(["The node has stopped: cannot write"]);
    expect(() => life.failStop("again")).toThrow("The node has stopped: cannot write");
    expect(told).toHaveLength(1);
  });

  test("stops on an uncaught error, too", async () => {
    const failed = Promise.withResolvers<Error>();
    const life = new Life(silent, failed.resolve);
    life.clock.after(0, () => {
      throw new TypeError("undefined is not a function");
    });
    const { message, cause } = await failed.promise;
    expect([message, String(cause)]).toEqual([
      "The node has stopped: it hit a bug",
      "TypeError: undefined is not a function",
    ]);
  });

  test("fails the requests in flight", async () => {
    const handler = new RequestHandler();
    const fetch = handler.of(() => new Promise(ignore));
    const waiting = fetch(ask("/"), {});
    handler.abort("The disk is gone");
    for (const response of [waiting, fetch(ask("/"), {})]) {
      const { status, detail } = (await (await response).json()) as Record<string, unknown>;
      expect([status, detail]).toEqual([503, "The disk is gone"]);
    }
  });
});
