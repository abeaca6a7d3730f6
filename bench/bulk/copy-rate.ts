/** Rows a second that a fourth node copies in an idle cluster, and keys a second at which batches wrote those rows. */
import { setTimeout as pause } from "node:timers/promises";
import { ask, jsonOf, until } from "../../test/support/harness/requests.ts";
import { changeOf, orderRing } from "../../test/support/harness/ring-orders.ts";
import { fill } from "./batch-rate.ts";
import { type Bench, type Comparison, whole } from "./comparison.ts";

/** A slower rebalance is measured by what it has copied until then. */
const COPY_MS = 30_000;
const POLL_MS = 100;

export async function copyToBatches({ servers, member, keys }: Bench): Promise<Comparison> {
  const written = await fill(servers, keys);
  const url = `http://127.0.0.1:${servers[0]?.port}`;
  const newcomer = member(servers.length);
  // It is not ready before it has joined.
  const started = newcomer.start();
  await until("the new node to ask to join", async () => (await changeOf(url)).newcomers[0]);
  // The time includes agreeing on each round and switching the reads.
  const startMs = performance.now();
  await orderRing(url, { join: true });
  let isSettled = false;
  while (!isSettled && performance.now() - startMs < COPY_MS) {
    await pause(POLL_MS);
    const { state, unitsLeft, members } = await changeOf(url);
    isSettled = state === "settled" && unitsLeft === 0 && members.length > servers.length;
  }
  const seconds = (performance.now() - startMs) / 1000;
  const rows = await keysAt(newcomer.port);
  await started;
  await newcomer.kill();
  const extent = `${whole(rows)} rows in ${seconds.toFixed(1)} s${isSettled ? "" : ", unfinished"}`;
  return {
    title: "rows a second that a new node copies, to keys a second that batches write",
    measured: `${whole(rows / seconds)} (${extent}) to ${whole(written.perSecond)}`,
    ratio: rows / seconds / written.perSecond,
    goal: "1 or more",
    failed: written.failures,
  };
}

async function keysAt(port: number): Promise<number> {
  const { self, nodes } = jsonOf<{ self: string; nodes: { id: string; keys: number }[] }>(
    await ask(`http://127.0.0.1:${port}/v1/cluster`),
  );
  return nodes.find(({ id }) => id === self)?.keys ?? 0;
}
