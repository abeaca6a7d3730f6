/**
 * Measures the cost of the access token check per get. One in-process node serves gets with a token, and gets from the
 * embedding application, which needs none. The two kinds run in random order, in bursts of a few milliseconds, so that
 * machine noise affects both. There are no sockets: over a socket the check is a smaller share of the cost.
 *
 *     npm run bench -- tokens [--seconds 20]        or: bun bench/tokens.ts
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemCrypto } from "../runtimes/system/system-crypto.ts";
import { createSystemEnv } from "../runtimes/system/system-env.ts";
import { createSystemFiles } from "../runtimes/system/system-files.ts";
import { createNode, type GyreNode } from "../src/node.ts";
import { sealFirstToken } from "../src/offline/first-token.ts";
import { openData } from "../src/offline/open-data.ts";
import { readCommandLine } from "../test/support/command-line.ts";

const values = await readCommandLine({
  name: "npm run bench -- tokens",
  description: "Measures the cost of the access token check per get.",
  options: {
    seconds: { type: "count", default: 20, description: "How long to measure" },
  },
});
const SECONDS = values.seconds;
/** For the JIT. */
const WARMUP_SECONDS = 5;
const GETS_PER_BURST = 100;
const ORIGIN = "http://127.0.0.1:7070";
const KEY = `${ORIGIN}/v1/kv/default/key`;
const SECRET = new Uint8Array(32).fill(5);

const isBun = "Bun" in globalThis;
const driver = isBun
  ? await (await import("../runtimes/sqlite/sqlite-bun.ts")).loadBunSqlite()
  : await (await import("../runtimes/sqlite/sqlite-better.ts")).loadBetterSqlite();
const directory = mkdtempSync(join(tmpdir(), "gyre-bench-tokens-"));

async function startNode(): Promise<GyreNode> {
  const ignore = (): void => undefined;
  const env = await createSystemEnv({ debug: ignore, info: ignore, warn: ignore, error: ignore });
  const files = createSystemFiles(driver);
  const data = openData({ path: directory, files, driver, durability: "process", ...env });
  const transport = { call: () => Promise.reject(new Error("There are no peers")) };
  const node = createNode({
    runtime: driver.name,
    env: { ...env, transport },
    data,
    config: {
      ...{
        region: "eu",
        zone: "a",
        weight: 1,
        role: "storage",
        url: ORIGIN,
        peerUrl: `${ORIGIN}1`,
      },
      join: [],
      bootstrapExpect: 1,
      partitions: 64,
      copies: 1,
      secrets: [SECRET],
      cacheBytes: 64 << 20,
      durability: "process",
      corsOrigins: [],
      requestTimeoutMs: 5_000,
      gossipIntervalMs: 60_000,
      open: false,
      loopbackOnly: true,
    },
  });
  node.start();
  while ((await node.fetch(new Request(`${ORIGIN}/readyz`))).status !== 200) await nextTurn();
  return node;
}

function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

async function createToken(node: GyreNode): Promise<string> {
  const authorization = `Bearer ${sealFirstToken(systemCrypto, SECRET, Date.now())}`;
  const body = JSON.stringify({
    grants: [{ allow: ["read"], namespace: "default", prefix: "k" }],
    allowPartialPrefix: true,
  });
  const headers = { authorization, "content-length": String(body.length) };
  const response = await node.fetch(
    new Request(`${ORIGIN}/v1/tokens`, { method: "POST", headers, body }),
  );
  return ((await response.json()) as { readonly token: string }).token;
}

/** Returns microseconds per get. Passes headers as the listeners do: pre-parsed on Node, in the request on Bun. */
async function timeBurst(node: GyreNode, authorization: string, isHost: boolean): Promise<number> {
  const wireHeaders = { host: "127.0.0.1:7070", authorization };
  const more = isBun ? {} : { wireHeaders, rawTarget: "/v1/kv/default/key" };
  const startedMs = performance.now();
  for (let i = 0; i < GETS_PER_BURST; i++) {
    const request = new Request(KEY, isBun ? { headers: { authorization } } : undefined);
    const response = node.fetch(request, { ...more, isHost });
    const { status } = response instanceof Promise ? await response : response;
    if (status !== 200) throw new Error(`A get was answered ${status}`);
  }
  const tookMs = performance.now() - startedMs;
  await nextTurn();
  return (tookMs * 1000) / GETS_PER_BURST;
}

/** Returns the time of a get without the check, and with it. */
async function measure(node: GyreNode, authorization: string): Promise<readonly [number, number]> {
  const unchecked: number[] = [];
  const checked: number[] = [];
  const countFromMs = performance.now() + WARMUP_SECONDS * 1000;
  const endMs = countFromMs + SECONDS * 1000;
  while (performance.now() < endMs) {
    const isHost = Math.random() < 0.5;
    const tookUs = await timeBurst(node, authorization, isHost);
    if (performance.now() > countFromMs) (isHost ? unchecked : checked).push(tookUs);
  }
  return [undisturbed(unchecked), undisturbed(checked)];
}

/** The lower quartile, because machine noise only ever adds time. */
function undisturbed(tookUs: readonly number[]): number {
  return tookUs.toSorted((a, b) => a - b)[Math.floor(tookUs.length / 4)] ?? 0;
}

const node = await startNode();
const put = { method: "PUT", body: "x".repeat(100), headers: { "content-length": "100" } };
await node.fetch(new Request(KEY, put), { isHost: true });
const [without, withCheck] = await measure(node, `Bearer ${await createToken(node)}`);
const more = (withCheck / without - 1) * 100;
console.log(
  `a get takes ${without.toFixed(2)} us without the check, ${withCheck.toFixed(2)} us with it: ${more.toFixed(1)} % more`,
);
await node.stop();
rmSync(directory, { recursive: true, force: true });
process.exit(0);
