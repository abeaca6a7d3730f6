/** The application of application.ts. For each turn that it reads as a line of JSON, it prints a line of figures. */
import { createRequire } from "node:module";
import process from "node:process";
import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";
import { VALUE } from "../bulk/batches.ts";

export interface Job {
  /** The sources whose client is used. Null for `etcd3`. */
  readonly root: string | null;
  readonly endpoints: readonly string[];
  readonly keys: number;
}

export interface Turn {
  readonly op: "get" | "put";
  readonly callers: number;
  /** The callers wait for each other after each call. */
  readonly isBurst: boolean;
  /** No call begins after this time. */
  readonly durationMs: number;
}

export interface Figures {
  readonly calls: number;
  /** Successful calls. */
  readonly perSecond: number;
  /** Processor time of all threads of this process, for a call. */
  readonly clientUs: number;
  /** A failed call counts with the time until it failed. */
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly failed: number;
}

interface Client {
  getText(key: string): Promise<string | null | undefined>;
  put(key: string, value: string): Promise<unknown>;
}

/** The part of the package that is used here. Its own types are absent until a run has installed it. */
interface Etcd3 {
  get(key: string): { string(): Promise<string | null> };
  put(key: string): { value(value: string): { exec(): Promise<unknown> } };
}

function etcdClient(hosts: readonly string[]): Client {
  const manifest = new URL("../../scripts/packages/etcd-client/package.json", import.meta.url);
  const library = createRequire(manifest)("etcd3");
  // Otherwise gRPC would send even these requests to a proxy that the environment names.
  const etcd: Etcd3 = new library.Etcd3({ hosts, grpcOptions: { "grpc.enable_http_proxy": 0 } });
  return {
    getText: (key) => etcd.get(key).string(),
    put: (key, value) => etcd.put(key).value(value).exec(),
  };
}

async function clientOf({ root, endpoints }: Job): Promise<Client> {
  if (root === null) return etcdClient(endpoints);
  const { createClient } = await import(pathToFileURL(`${root}src/client/client.ts`).href);
  return createClient({ endpoints });
}

const job: Job = JSON.parse(process.argv.at(-1) ?? "");
const client = await clientOf(job);
let started = 0;

async function call(op: Turn["op"]): Promise<void> {
  const key = `key-${started++ % job.keys}`;
  if (op === "put") {
    await client.put(key, VALUE);
    return;
  }
  const text = await client.getText(key);
  if (text !== VALUE) throw new Error(`${key} has the value ${text}, want ${VALUE}`);
}

async function measure({ op, callers, isBurst, durationMs }: Turn): Promise<Figures> {
  const timesMs: number[] = [];
  let failed = 0;
  const before = process.cpuUsage();
  const startMs = performance.now();
  const endMs = startMs + durationMs;
  const caller = async (): Promise<void> => {
    let beganMs = performance.now();
    do {
      try {
        await call(op);
      } catch (error) {
        if (failed++ === 0) console.error(`A ${op} failed: ${error}`);
      }
      const nowMs = performance.now();
      timesMs.push(nowMs - beganMs);
      beganMs = nowMs;
    } while (!isBurst && beganMs < endMs);
  };
  while (performance.now() < endMs) await Promise.all(Array.from({ length: callers }, caller));
  const tookMs = performance.now() - startMs;
  const after = process.cpuUsage();
  const sorted = Float64Array.from(timesMs).sort();
  const at = (share: number): number => sorted[Math.ceil(sorted.length * share) - 1] ?? 0;
  return {
    calls: sorted.length,
    perSecond: ((sorted.length - failed) * 1000) / tookMs,
    clientUs: (after.user + after.system - before.user - before.system) / sorted.length,
    p50Ms: at(0.5),
    p99Ms: at(0.99),
    failed,
  };
}

for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await measure(JSON.parse(line))));
}
process.exit();
