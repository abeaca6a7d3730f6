/**
 * Measures an embedded node whose host keeps libuv's thread pool busy with password hashes. The node's fsyncs and the
 * reads of its large values wait in the same queue.
 *
 *     UV_THREADPOOL_SIZE=4 npm run bench:thread-pool [-- --hashes 16]
 */
import { scrypt } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createNode } from "../runtimes/embedded.ts";
import { readCommandLine } from "../test/support/command-line.ts";
import { median } from "./usual.ts";

const { hashes, port } = await readCommandLine({
  name: "npm run bench:thread-pool --",
  description: "Latency of an embedded node while its host fills the thread pool",
  options: {
    hashes: { type: "count", default: 16, description: "Calls of scrypt in flight" },
    port: { type: "count", default: 7500, description: "The node's peer port" },
  },
});

const REQUESTS = 5;

async function medianMs(request: () => Promise<unknown>): Promise<string> {
  const times: number[] = [];
  let failed = 0;
  for (let i = 0; i < REQUESTS; i++) {
    const startMs = performance.now();
    await request().catch(() => failed++);
    times.push(performance.now() - startMs);
  }
  return `${median(times).toFixed(1)} ms (${failed} of ${REQUESTS} failed)`;
}

const data = mkdtempSync(join(tmpdir(), "gyre-bench-"));
const node = await createNode({ data, peerListen: `127.0.0.1:${port}` });
let isHashing = true;
try {
  await node.ready();
  const client = node.client();
  await client.put("untouched", "value");
  const measure = async (host: string): Promise<void> => {
    const get = await medianMs(() => client.get("untouched"));
    const put = await medianMs(() => client.put("written", "value"));
    console.log(`${host}: median get ${get}, put ${put}`);
  };
  await measure("idle host");
  const hash = (): void => {
    if (isHashing) scrypt("password", "salt", 64, hash);
  };
  for (let i = 0; i < hashes; i++) hash();
  await measure(`${hashes} hashes in flight`);
} finally {
  isHashing = false;
  await node.close();
  rmSync(data, { recursive: true, force: true });
}
