/** Makes the calls on one runtime, and prints this process's processor time for each, in microseconds, as JSON. */
import process from "node:process";
import { pathToFileURL } from "node:url";
import { createClient } from "../../src/client/client.ts";
import { runRound, type Shape, type Sizes, shapesOf } from "./shapes.ts";

export interface Job extends Sizes {
  readonly url: string;
  /** The sources of the released client. */
  readonly releasedRoot: string;
  readonly rounds: number;
  /** Runs only the rows whose names contain this. */
  readonly only: string;
}

/** By row and then by caller, one figure for each round. */
export type Figures = Record<string, Record<string, number[]>>;

type Caller = Record<"get" | "put", (key: string) => Promise<unknown>>;

const VALUE = "v".repeat(100);
const job: Job = JSON.parse(process.argv.at(-1) ?? "");

function through(create: typeof createClient): Caller {
  // With a second endpoint, each call is ready to hedge, as in production.
  const client = create({ endpoints: [job.url, `${job.url}/spare`], timeoutMs: 120_000 });
  return { get: (key) => client.get(key), put: (key) => client.put(key, VALUE) };
}

async function bare(key: string, init?: RequestInit): Promise<unknown> {
  return await (await fetch(`${job.url}/v1/kv/default/${key}`, init)).arrayBuffer();
}

async function microsecondsOf(caller: Caller, shape: Shape): Promise<number> {
  const before = process.cpuUsage();
  await runRound(shape, caller[shape.op]);
  const after = process.cpuUsage();
  return (after.user - before.user + after.system - before.system) / shape.calls;
}

const released = await import(pathToFileURL(`${job.releasedRoot}src/client/client.ts`).href);
const callers: Record<string, Caller> = {
  fetch: { get: bare, put: (key) => bare(key, { method: "PUT", body: VALUE }) },
  released: through(released.createClient),
  current: through(createClient),
};
const figures: Figures = {};
for (const shape of shapesOf(job).filter(({ name }) => name.includes(job.only))) {
  const row: Figures[string] = {};
  figures[shape.name] = row;
  // The rounds are interleaved, so that a change of the machine's load affects all callers. The first warms up.
  for (let round = 0; round <= job.rounds; round++)
    for (const [who, caller] of Object.entries(callers)) {
      const microseconds = await microsecondsOf(caller, shape);
      if (round > 0) row[who] = [...(row[who] ?? []), microseconds];
    }
}
console.log(JSON.stringify(figures));
process.exit();
