/** Keys a second by batch, and by single requests on 64 connections. Both use the same 10,000 keys, and alternate. */
import { Load } from "../load.ts";
import type { Server } from "../servers.ts";
import { loadOn, median } from "../usual.ts";
import { BATCH_ITEMS, batchBody, sendBatch } from "./batches.ts";
import { type Bench, type Comparison, whole } from "./comparison.ts";

/** So that a node has work while the client reads a response. */
const BATCHES_PER_NODE = 2;
/** Skipped at the start of each run of single requests. */
const SETTLING_SECONDS = 0.3;
const FILL_TRIES = 3;

interface Rate {
  readonly perSecond: number;
  readonly failures: number;
}

/** Sends batches until `next` has no more. Only items that succeed count. */
async function batchRate(
  servers: readonly Server[],
  next: (index: number) => string | undefined,
): Promise<Rate> {
  const startMs = performance.now();
  let sent = 0;
  let failures = 0;
  const send = async ({ port }: Server): Promise<void> => {
    for (let body = next(sent); body !== undefined; body = next(sent)) {
      sent++;
      const failed = await sendBatch(port, body);
      failures += failed;
    }
  };
  await Promise.all(Array.from({ length: BATCHES_PER_NODE }, () => servers.map(send)).flat());
  const seconds = (performance.now() - startMs) / 1000;
  return { perSecond: (sent * BATCH_ITEMS - failures) / seconds, failures };
}

/** Writes `key-0` and up, each once. */
export function fill(servers: readonly Server[], keys: number): Promise<Rate> {
  return batchRate(servers, (index) =>
    index * BATCH_ITEMS < keys ? batchBody("put", index * BATCH_ITEMS) : undefined,
  );
}

/** Repeats the fill if items time out, so that every get finds its key. */
export async function prepareKeys(servers: readonly Server[], keys: number): Promise<void> {
  for (let tried = 0; tried < FILL_TRIES; tried++) {
    if ((await fill(servers, keys)).failures === 0) return;
  }
}

export async function batchesToSingles(bench: Bench, op: "put" | "get"): Promise<Comparison> {
  const { servers, seconds, rounds } = bench;
  const options = loadOn(servers, op === "put" ? "PUT" : "GET", seconds);
  await prepareKeys(servers, options.keys);
  const bodies = Array.from({ length: options.keys / BATCH_ITEMS }, (_, index) =>
    batchBody(op, index * BATCH_ITEMS),
  );
  await new Load({ ...options, seconds: bench.warmup, warmupSeconds: 0 }).run();
  const singles: Rate[] = [];
  const batches: Rate[] = [];
  for (let round = 0; round <= rounds; round++) {
    singles.push(await new Load({ ...options, warmupSeconds: SETTLING_SECONDS }).run());
    const endMs = performance.now() + seconds * 1000;
    const next = (index: number) =>
      performance.now() < endMs ? bodies[index % bodies.length] : undefined;
    batches.push(await batchRate(servers, next));
  }
  // The first round warms the batches up.
  const rateOf = (rates: readonly Rate[]) => median(rates.slice(1).map((each) => each.perSecond));
  return {
    title: `keys a second by batch, to single ${op}s`,
    measured: `${whole(rateOf(batches))} to ${whole(rateOf(singles))}`,
    ratio: rateOf(batches) / rateOf(singles),
    goal: "3 or more",
    failed: [...singles, ...batches].reduce((sum, each) => sum + each.failures, 0),
  };
}
