/** The backlog that the kernel reports for the client listeners of a node. */
import { afterAll, describe, expect, test } from "bun:test";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createNode } from "../../runtimes/embedded.ts";
import { partsOfRuntime } from "../../runtimes/startup/parts-of-runtime.ts";
import { freePorts } from "../harness/ports.ts";
import { makeAuthority, makeCertificate } from "../support/certificates.ts";
import { temporaryDirectory } from "../support/sqlite-drivers.ts";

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
