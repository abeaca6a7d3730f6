/** Large values on real processes: a kill during uploads, range reads, slow readers, and file cleanup. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createHash, randomBytes } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { get, type IncomingMessage, request } from "node:http";
import { join } from "node:path";
import { ask, parallel, until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import type { ServeNode } from "../support/harness/serve-node.ts";

const MIB = 1 << 20;
/** The maximum size, and smaller sizes that are still stored in files. */
const SIZES = [25 * MIB, MIB, MIB, 25 * MIB - 1, MIB, MIB + 1];
const KILLED = 2;
const SLOW_READERS = 16;

const values = new Map(SIZES.map((bytes, index) => [`large-${index}`, randomBytes(bytes)]));
const hash = (bytes: Uint8Array): string => createHash("sha256").update(bytes).digest("hex");

function urlOf(node: ServeNode, key: string): string {
  return `${node.url}/v1/kv/default/${key}`;
}

/** How much the process has read so far, from files and sockets. */
function mibReadBy(node: ServeNode): number {
  const io = readFileSync(`/proc/${node.pid}/io`, "utf8");
  return Number(/^rchar: (\d+)/m.exec(io)?.[1]) / MIB;
}

/** Opens a response and stops reading after its head. */
function readSlowly(url: string): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    get(url, { agent: false }, (response) => resolve(response.pause())).once("error", reject);
  });
}

/** Sends half of the declared body, then disconnects. */
function breakOff(url: string, bytes: Uint8Array): Promise<void> {
  return new Promise((resolve) => {
    const sent = request(url, {
      method: "PUT",
      agent: false,
      headers: { "content-length": bytes.length },
    });
    sent.once("error", () => undefined).once("close", resolve);
    sent.write(bytes.subarray(0, bytes.length / 2), () => sent.destroy());
  });
}

describe.each(["node", "bun"] as const)("large values on %s", (runtime) => {
  // A busy node pauses for up to 200 ms after each piece, and writes older values first. So a put of 1 MiB can wait
  // 40 s behind 50 MiB, which is not what is tested here.
  const flags = ["--request-timeout-ms", "40000"];
  const cluster = new ServeCluster({ nodes: 3, regions: ["eu", "us", "ap"], runtime, flags });

  beforeAll(() => cluster.start());
  afterAll(() => cluster.close());

  function filesAt(index: number): string[] {
    const path = join(cluster.dataOf(index), "values");
    return existsSync(path) ? readdirSync(path) : [];
  }

  async function eachNodeHas(files: number): Promise<void> {
    for (const index of cluster.nodes.keys()) {
      await until(`${files} files at node ${index}`, () =>
        filesAt(index).length === files ? true : undefined,
      );
    }
  }

  test("all are stored while a node is killed, and are whole at every node once it is back", async () => {
    const [first, second] = [cluster.node(0), cluster.node(1)];
    let isKilled = false;
    await parallel([...values], values.size, async ([key, value], index) => {
      const response = await ask(urlOf(index % 2 === 0 ? first : second, key), {
        method: "PUT",
        body: value,
      });
      expect([key, response.status, response.body.toString()]).toEqual([key, 204, ""]);
      if (isKilled) return;
      isKilled = true;
      cluster.node(KILLED).signal("SIGKILL");
    });
    await cluster.restart(KILLED);
    for (const node of cluster.nodes) {
      for (const [key, value] of values) {
        const response = await ask(urlOf(node, key));
        expect([key, response.status, response.body.length]).toEqual([key, 200, value.length]);
        expect(hash(response.body)).toBe(hash(value));
      }
    }
    // Hinted handoff and repair must also restore the killed node's own files.
    await eachNodeHas(values.size);
  });

  test("range reads return the right bytes, also across pieces and at the end", async () => {
    const key = "large-0";
    const value = values.get(key) as Buffer;
    for (const [range, from, to] of [
      ["bytes=0-0", 0, 1],
      ["bytes=262000-524300", 262_000, 524_301],
      [`bytes=${value.length - 10}-`, value.length - 10, value.length],
      ["bytes=-300000", value.length - 300_000, value.length],
    ] as const) {
      for (const node of cluster.nodes) {
        const response = await ask(urlOf(node, key), { headers: { range } });
        expect([range, response.status]).toEqual([range, 206]);
        expect(response.headers.get("content-range")).toBe(
          `bytes ${from}-${to - 1}/${value.length}`,
        );
        expect(response.body.equals(value.subarray(from, to))).toBe(true);
      }
    }
  });

  test.skipIf(!existsSync("/proc/self/io"))(
    "a value is not read ahead of slow readers",
    async () => {
      const node = cluster.node(0);
      const before = mibReadBy(node);
      const responses = await Promise.all(
        Array.from({ length: SLOW_READERS }, () => readSlowly(urlOf(node, "large-0"))),
      );
      expect(responses.map(({ statusCode }) => statusCode)).toEqual(responses.map(() => 200));
      // Small requests are answered meanwhile.
      expect((await ask(urlOf(node, "nothing"))).status).toBe(404);
      const [one, ...others] = responses;
      const digest = createHash("sha256");
      for await (const piece of one ?? []) digest.update(piece as Buffer);
      expect(digest.digest("hex")).toBe(hash(values.get("large-0") as Buffer));
      const readMib = mibReadBy(node) - before;
      for (const response of others) response.destroy();
      // One whole value, and what the socket buffers of the others hold. Reading ahead for all would be 400 MiB.
      expect(readMib).toBeGreaterThanOrEqual(25);
      expect(readMib).toBeLessThan(150);
    },
  );

  // A read keeps a value's file for minutes, and only a restart releases it. The writes use consistency=all: an owner
  // that missed a delete would offer its old row to the others after the restart, and keep the file for another minute.
  test("replaced, deleted and aborted values leave no file after a crash", async () => {
    const node = cluster.node(0);
    await breakOff(urlOf(node, "large-1"), values.get("large-0") as Buffer);
    const small = { method: "PUT", body: "small" };
    expect((await ask(`${urlOf(node, "large-0")}?consistency=all`, small)).status).toBe(204);
    for (const key of [...values.keys()].slice(2)) {
      const deleted = await ask(`${urlOf(node, key)}?consistency=all`, { method: "DELETE" });
      expect(deleted.status).toBe(204);
    }
    for (const each of cluster.nodes) each.signal("SIGKILL");
    await Promise.all([...cluster.nodes.keys()].map((index) => cluster.restart(index)));
    await eachNodeHas(1);
    for (const at of cluster.nodes) {
      const left = await ask(urlOf(at, "large-1"));
      expect(hash(left.body)).toBe(hash(values.get("large-1") as Buffer));
    }
  });
});
