/** Uses nodes in memory in the empty directory that its argument names, prints what it saw, and closes no test store. */
import { mkdirSync, readdirSync } from "node:fs";
import process from "node:process";
import { createNode, type NodeOptions } from "../../../runtimes/embedded.ts";
import { createTestStore } from "../../../runtimes/testing.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { tryLock } from "../../../src/client/coordination/lock.ts";

const LARGE_BYTES = 1_000_000;
const warnings: string[] = [];
const ignore = (): void => undefined;
const warn = (event: string): void => void (event.includes("memory") && warnings.push(event));
const logger = { debug: ignore, info: ignore, warn, error: ignore };

/** The length of the value that an earlier node has left. */
async function visit(options: NodeOptions = {}): Promise<number> {
  const node = await createNode({ data: ":memory:", logger, ...options });
  await node.ready();
  const left = await node.client().getText("k");
  await node.client().put("k", "x".repeat(LARGE_BYTES));
  await node.close();
  return left?.length ?? 0;
}

async function abortedUpload(): Promise<string> {
  const node = await createNode({ data: ":memory:" });
  await node.ready();
  const client = node.client();
  const stalling = new ReadableStream({ start: (source) => source.enqueue(new Uint8Array(9)) });
  await client.put("k", stalling, { timeoutMs: 100 }).catch(ignore);
  // A round trip, so that a truncated upload would have been committed by now.
  await client.put("later", "");
  const { status } = await client.get("k");
  await node.close();
  return status;
}

/** Only the store's own timers can keep the process alive meanwhile. */
async function forgottenStore(): Promise<string> {
  const store = await createTestStore({ namespaces: { site: { kind: "atomic" } } });
  const client = store.client({ namespace: "site", coalesce });
  await store.listen();
  // Bun has no mock timers in node:test. On Deno they reach even the functions that were captured before.
  if (!("Bun" in globalThis)) (await import("node:test")).mock.timers.enable();
  await tryLock(client, "job");
  const mirror = await client.mirror("");
  store.loseNextResponse();
  await client.put("k", "seen");
  await mirror.synced();
  return String(mirror.getText("k"));
}

process.chdir(String(process.argv[2]));
const memory = [...(await Promise.all([visit(), visit()])), await visit()];
const upload = await abortedUpload();
const before = readdirSync(".").sort();
mkdirSync(":memory:");
const onDisk = { peerListen: "127.0.0.1:0" };
const directory = [await visit(onDisk), await visit(onDisk)];
const store = await forgottenStore();
const files = [before, readdirSync(".").sort()];
console.log(JSON.stringify({ memory, upload, store, files, directory, warnings }));
