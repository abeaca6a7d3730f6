/** The application of application.ts. Prints its figures as JSON. */
import process from "node:process";
import { createClient } from "../../src/client/client.ts";
import { isClientError } from "../../src/client/contract/errors.ts";
import { VALUE } from "../bulk/batches.ts";
import { median } from "../usual.ts";
import { runRound, type Shape, type Sizes, shapesOf } from "./shapes.ts";

export interface Job extends Sizes {
  readonly endpoints: readonly string[];
  readonly rounds: number;
}

export interface Figures {
  readonly name: string;
  /** Successful calls, in the median round. */
  readonly perSecond: number;
  /** Over the calls of all rounds, of which a failed one counts with the time until it failed. */
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly failed: number;
}

const job: Job = JSON.parse(process.argv.at(-1) ?? "");
const client = createClient({ endpoints: job.endpoints });

const CALLS = {
  get: async (key: string): Promise<void> => {
    const text = await client.getText(key);
    if (text !== VALUE) throw new Error(`${key} has the value ${text}, want ${VALUE}`);
  },
  put: (key: string): Promise<unknown> => client.put(key, VALUE),
};

async function measureRound(shape: Shape) {
  const timesMs: number[] = [];
  let failed = 0;
  const startMs = performance.now();
  await runRound(shape, async (key) => {
    const beganMs = performance.now();
    try {
      await CALLS[shape.op](key);
    } catch (error) {
      if (!isClientError(error)) throw error;
      failed++;
    }
    timesMs.push(performance.now() - beganMs);
  });
  const perSecond = ((shape.calls - failed) * 1000) / (performance.now() - startMs);
  return { perSecond, timesMs, failed };
}

async function measure(shape: Shape): Promise<Figures> {
  // Warms up, and opens the connections.
  await measureRound(shape);
  const rounds = [];
  for (let round = 0; round < job.rounds; round++) rounds.push(await measureRound(shape));
  const timesMs = Float64Array.from(rounds.flatMap((round) => round.timesMs)).sort();
  const at = (share: number): number => timesMs[Math.ceil(timesMs.length * share) - 1] ?? 0;
  return {
    name: shape.name,
    perSecond: median(rounds.map(({ perSecond }) => perSecond)),
    p50Ms: at(0.5),
    p99Ms: at(0.99),
    failed: rounds.reduce((sum, { failed }) => sum + failed, 0),
  };
}

const figures: Figures[] = [];
for (const shape of shapesOf(job)) figures.push(await measure(shape));
console.log(JSON.stringify(figures));
process.exit();
