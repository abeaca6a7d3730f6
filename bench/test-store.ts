/**
 * Measures how long a further test store takes to start, beside an embedded node on a temporary directory, and how long
 * it takes to advance by a minute and by a year.
 *
 *     npm run bench -- test-store [--rounds 15]
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { createNode } from "../runtimes/embedded.ts";
import { createTestStore } from "../runtimes/testing.ts";
import { readCommandLine } from "../test/support/command-line.ts";
import { median } from "./usual.ts";

const { rounds } = await readCommandLine({
  name: "npm run bench -- test-store",
  description: "The start of a test store, relative to createNode on a temporary directory",
  options: { rounds: { type: "count", default: 15, description: "Starts of each, in turn" } },
});

const RATIO_MAX = 1 / 3;

interface Cost {
  readonly ms: number;
  readonly cpuMs: number;
}

async function timed<T>(work: () => Promise<T>): Promise<readonly [T, Cost]> {
  const [beganMs, began] = [performance.now(), process.cpuUsage()];
  const result = await work();
  const { user, system } = process.cpuUsage(began);
  return [result, { ms: performance.now() - beganMs, cpuMs: (user + system) / 1000 }];
}

async function startOfNode(): Promise<Cost> {
  const data = mkdtempSync(join(tmpdir(), "gyre-bench-"));
  try {
    const [node, cost] = await timed(async () => {
      const started = await createNode({ data, peerListen: "127.0.0.1:0" });
      await started.ready();
      return started;
    });
    await node.close();
    return cost;
  } finally {
    rmSync(data, { recursive: true });
  }
}

async function round(): Promise<Record<"node" | "store" | "minute" | "year", Cost>> {
  const node = await startOfNode();
  const [testStore, store] = await timed(() => createTestStore());
  await testStore.client().put("key", "value", { ttl: 600 });
  const [, minute] = await timed(() => testStore.advance(60_000));
  const [, year] = await timed(() => testStore.advance(365 * 86_400_000));
  await testStore.close();
  return { node, store, minute, year };
}

// The first of each also loads and compiles code.
await round();
const results: Awaited<ReturnType<typeof round>>[] = [];
while (results.length < rounds) results.push(await round());

const typical = (name: keyof (typeof results)[number], unit: keyof Cost): number =>
  median(results.map((result) => result[name][unit]));
for (const [name, label] of [
  ["node", "createNode until ready"],
  ["store", "createTestStore"],
  ["minute", "advance by a minute"],
  ["year", "advance by a year"],
] as const) {
  const [ms, cpuMs] = [typical(name, "ms").toFixed(1), typical(name, "cpuMs").toFixed(1)];
  console.log(`${label.padEnd(24)}${ms.padStart(8)} ms${cpuMs.padStart(8)} ms of processor time`);
}
const ratio = typical("store", "ms") / typical("node", "ms");
const cpuRatio = typical("store", "cpuMs") / typical("node", "cpuMs");
console.log(
  `A store starts in ${ratio.toFixed(2)} of a node's time (${cpuRatio.toFixed(2)} of its processor time). ` +
    `The goal is at most ${RATIO_MAX.toFixed(2)}: ${ratio <= RATIO_MAX ? "met" : "missed"}`,
);
