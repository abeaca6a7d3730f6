/** The backlog that the kernel reports for the client listeners of a node. */
import { afterAll, describe, expect, test } from "bun:test";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import process from "node:process";
import { setTimeout as pause } from "node:timers/promises";
import { createNode } from "../../../runtimes/embedded.ts";
import { bindServer } from "../../../runtimes/http-server/bind-server.ts";
import {
  listenHttps,
  listenClient as listenOnNode,
} from "../../../runtimes/http-server/listen-node.ts";
import {
  ABANDONED_MIN,
  ListenQueue,
  SHORT_BACKLOG,
} from "../../../runtimes/http-server/listen-queue.ts";
import { partsOfRuntime } from "../../../runtimes/startup/parts-of-runtime.ts";
import { makeAuthority, makeCertificate } from "../../support/certificates.ts";
import { freePorts } from "../../support/harness/ports.ts";
import { temporaryDirectory } from "../../support/sqlite-drivers.ts";

const HAS_SS = spawnSync("ss", ["--version"]).status === 0;
/** Bun has no option for it. If a new version takes ours, the manual needs a change too. */
const ASKED = "Bun" in globalThis ? 512 : 4096;

const directory = temporaryDirectory();
const at = (name: string): string => join(directory.path, name);
afterAll(() => directory.remove());

function expectedBacklog(): number {
  return Math.min(ASKED, Number(readFileSync("/proc/sys/net/core/somaxconn", "utf8")));
}

/** For a listening socket, the column Send-Q holds its backlog. */
function backlogsAt(port: number): number[] {
  const table = execFileSync("ss", ["-Hltn", `src 127.0.0.1:${port}`], { encoding: "utf8" });
  const rows = table.trim().split("\n");
  return rows.map((row) => Number(row.split(/\s+/)[2]));
}

describe.skipIf(!HAS_SS)("the listen backlog is as long as the runtime allows", () => {
  test("for HTTP and HTTPS", async () => {
    const [port = 0, peerPort, httpsPort = 0] = await freePorts(3);
    makeAuthority(directory.path, "ca");
    makeCertificate(directory.path, "node", "ca", {}, "IP:127.0.0.1");
    writeFileSync(at("secret"), "0123456789abcdef".repeat(4));
    const node = await createNode({
      data: at("data"),
      durability: "process",
      partitions: 16,
      open: true,
      listen: `127.0.0.1:${port}`,
      peerListen: `127.0.0.1:${peerPort}`,
      httpsCert: at("node.pem"),
      httpsKey: at("node.key"),
      httpsListen: `127.0.0.1:${httpsPort}`,
      clusterSecretFile: at("secret"),
    });
    try {
      await node.ready();
      expect(backlogsAt(port)).toEqual([expectedBacklog()]);
      expect(backlogsAt(httpsPort)).toEqual([expectedBacklog()]);
    } finally {
      await node.close();
    }
  });

  test("for each member of a machine, on the port that they share", async () => {
    const [port = 0] = await freePorts(1);
    const { listenClient } = await partsOfRuntime();
    const fetch = (): Response => new Response();
    const options = { host: "127.0.0.1", port, reusePort: true, cores: 2, fetch };
    const members = [await listenClient(options), await listenClient(options)];
    try {
      expect(backlogsAt(port)).toEqual([expectedBacklog(), expectedBacklog()]);
    } finally {
      for (const member of members) await member.close(0);
    }
  });
});

/** Only Node can change the backlog of a listening socket. */
const IS_BUN_OR_DENO = "Bun" in globalThis || "Deno" in globalThis;
const LOOPBACK = { host: "127.0.0.1", port: 0 };
const DEPARTED = 4 * ABANDONED_MIN;
const portOf = (url: string): number => Number(new URL(url).port);

/** Clients connect, send this and leave, all while this process is blocked and accepts nothing. */
function sendAndLeave(url: string, bytes: string): void {
  const client = `for (let i = 0; i < ${DEPARTED}; i++) {
    const socket = require("node:net").connect(${portOf(url)}, "127.0.0.1");
    socket.end(${JSON.stringify(bytes)}, () => socket.destroy());
  }`;
  execFileSync(process.execPath, ["-e", client]);
}

/** The same with a TLS handshake. */
function greetAndLeave(url: string): void {
  const client = `for (let i = 0; i < ${DEPARTED}; i++) {
    const socket = require("node:tls").connect(${portOf(url)}, "127.0.0.1");
    socket.on("connect", () => setImmediate(() => socket.destroy()));
  }`;
  execFileSync(process.execPath, ["-e", client]);
}

const SEES_LONG = HAS_SS && expectedBacklog() > SHORT_BACKLOG;

describe.skipIf(IS_BUN_OR_DENO || !SEES_LONG)("while clients leave without a response", () => {
  async function listenPlainly() {
    const paths: string[] = [];
    const fetch = (request: Request): Response | Promise<Response> => {
      const { pathname } = new URL(request.url);
      paths.push(pathname);
      return pathname === "/live" ? new Response("served") : new Promise(() => undefined);
    };
    return { paths, ...(await listenOnNode({ ...LOOPBACK, fetch, fastPath: ["/"] })) };
  }

  // Regression: a flood kept the long queue full of such connections, and the node served nobody.
  test("the backlog is short, their requests are not run, and a waiting client is served", async () => {
    const { url, paths, close } = await listenPlainly();
    try {
      sendAndLeave(url, "GET /gone HTTP/1.1\r\nHost: x\r\n\r\n");
      expect(await (await fetch(`${url}/live`)).text()).toBe("served");
      expect(backlogsAt(portOf(url))).toEqual([SHORT_BACKLOG]);
      expect(paths.length).toBeGreaterThan(ABANDONED_MIN);
      expect(paths.length).toBeLessThan(DEPARTED);
    } finally {
      await close(0);
    }
  });

  test("port checks do not count", async () => {
    const { url, close } = await listenPlainly();
    try {
      sendAndLeave(url, "");
      await (await fetch(`${url}/live`)).text();
      expect(backlogsAt(portOf(url))).toEqual([expectedBacklog()]);
    } finally {
      await close(0);
    }
  });

  test("handshakes of HTTPS count", async () => {
    makeAuthority(directory.path, "flood-ca");
    makeCertificate(directory.path, "flood", "flood-ca", {}, "IP:127.0.0.1");
    const [cert, key] = ["pem", "key"].map((kind) => readFileSync(at(`flood.${kind}`), "utf8"));
    const certificate = { pems: { cert: cert ?? "", key: key ?? "" } };
    const { url, close } = await listenHttps({
      ...LOOPBACK,
      certificate,
      fetch: () => new Response(),
    });
    try {
      greetAndLeave(url);
      // Plain HTTP gets a refusal, once all earlier connections have been accepted.
      await (await fetch(url.replace("https:", "http:"))).text();
      expect(backlogsAt(portOf(url))).toEqual([SHORT_BACKLOG]);
    } finally {
      await close(0);
    }
  });

  test("the backlog is long again afterwards", async () => {
    const server = createServer();
    const port = portOf(await bindServer(server, LOOPBACK, () => undefined));
    const queue = new ListenQueue(server, 1);
    try {
      while (!queue.isFlooded) queue.noteAbandoned();
      expect(backlogsAt(port)).toEqual([SHORT_BACKLOG]);
      while (queue.isFlooded) await pause(1);
      expect(backlogsAt(port)).toEqual([expectedBacklog()]);
    } finally {
      server.close();
    }
  });
});
