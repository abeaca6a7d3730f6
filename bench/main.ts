/**
 * Measures the throughput of one node and of three. Each is compared with a bare Hono route, measured in the
 * same run with the same client, so that the ratio holds on a noisy machine. 64 connections, 100-byte values, fsync on.
 *
 *     npm run bench -- throughput [--runtime node,bun] [--seconds 4] [--rounds 3] [--warmup 20] [--only single,cluster,million]
 */
import { readCommandLine } from "../test/support/command-line.ts";
import { fill } from "./fill.ts";
import type { LoadOptions, LoadResult } from "./load.ts";
import { runMillion } from "./million.ts";
import { bareServer, type Runtime, runLoad, type Server, Workspace } from "./servers.ts";
import { cpuMsOf } from "./usual.ts";

const values = await readCommandLine({
  name: "npm run bench -- throughput",
  description: "Throughput of one node and of three, each beside a bare Hono route",
  options: {
    runtime: {
      type: "choices",
      of: ["node", "bun"],
      default: "node,bun",
      description: "Runtimes to measure",
    },
    seconds: { type: "count", default: 4, description: "Length of each measurement" },
    rounds: { type: "count", default: 3, description: "Measurements of each" },
    warmup: {
      type: "count",
      default: 20,
      description: "Seconds of warm-up for each kind of request",
    },
    many: { type: "count", default: 1_000_000, description: "Keys of the large node of `million`" },
    few: {
      type: "count",
      default: 100_000,
      description: "Keys of the node that it is compared with",
    },
    only: {
      type: "choices",
      of: ["single", "cluster", "million"],
      default: "single,cluster,million",
      description: "Scenarios to run",
    },
  },
});
const { seconds, rounds, warmup } = values;

const KEYS = 10_000;
const PORT = 7790;

function load(
  options: Partial<LoadOptions> & Pick<LoadOptions, "ports" | "method">,
): Promise<LoadResult> {
  const whole: LoadOptions = {
    connections: 64,
    seconds,
    warmupSeconds: Math.max(1, seconds / 3),
    path: "/v1/kv/default/key-{n}",
    keys: KEYS,
    bodyBytes: 100,
    ...options,
  };
  return runLoad(whole);
}

/** All servers stay up and are measured alternately, so that machine noise affects them equally. */
async function measure(
  title: string,
  runtime: Runtime,
  servers: readonly Server[],
  goals: { readonly GET: number; readonly PUT: number },
): Promise<void> {
  const bare = bareServer(runtime, PORT);
  const all = [bare, ...servers];
  await Promise.all(all.map((server) => server.start()));
  try {
    // Every key exists before gets are measured.
    await fill(servers[0] as Server, {
      prefix: "key",
      keys: KEYS,
      batchKeys: 1_000,
      batchesAtOnce: 1,
    });
    for (const method of ["GET", "PUT"] as const) {
      // Warm up the JIT and the caches of all servers. Three nodes on two cores still spent a fifth of their time
      // compiling after 5 s, and a thirtieth after 25 s.
      await loadAndWatch([bare], method, warmup);
      await loadAndWatch(servers, method, warmup);
      const ratios: number[] = [];
      const rows: string[] = [];
      const cpu: string[] = [];
      for (let round = 0; round < rounds; round++) {
        const base = await loadAndWatch([bare], method);
        const ours = await loadAndWatch(servers, method);
        ratios.push(ours.perSecond / base.perSecond);
        rows.push(`${ours.perSecond}/${base.perSecond}`);
        cpu.push(`${ours.cpuUs}/${base.cpuUs}`);
        if (ours.failures > 0) rows.push(`(${ours.failures} failures)`);
      }
      const median = medianOf(ratios);
      const verdict = median >= goals[method] ? "ok" : "BELOW";
      console.log(
        `${title}  ${method}  ratio ${median.toFixed(2)} (goal ${goals[method].toFixed(2)} ${verdict})  ` +
          `requests/s ours/bare: ${rows.join("  ")}  CPU us/request: ${cpu.join("  ")}`,
      );
    }
  } finally {
    await Promise.all(all.map((server) => server.stop()));
  }
}

function medianOf(figures: readonly number[]): number {
  return [...figures].sort((a, b) => a - b)[Math.floor(figures.length / 2)] ?? 0;
}

/** Runs the load and adds the servers' CPU time per response, warm-up included. */
async function loadAndWatch(
  servers: readonly Server[],
  method: "GET" | "PUT",
  forSeconds: number = seconds,
): Promise<LoadResult & { readonly cpuUs: number }> {
  const spent = () => cpuMsOf(servers);
  const before = spent();
  const ports = servers.map((server) => server.port);
  const result = await load({ ports, method, seconds: forSeconds });
  return { ...result, cpuUs: Math.round(((spent() - before) * 1000) / result.answered) };
}

const workspace = new Workspace();
try {
  for (const runtime of values.runtime) {
    const only = values.only;
    if (only.includes("single")) {
      await measure(
        `${runtime}  one node    `,
        runtime,
        [workspace.node(runtime, `${runtime}-one`, PORT + 1)],
        {
          GET: 0.7,
          PUT: 0.35,
        },
      );
    }
    if (only.includes("cluster")) {
      const goal = runtime === "node" ? 0.3 : 0.22;
      await measure(
        `${runtime}  three nodes `,
        runtime,
        workspace.cluster(runtime, `${runtime}-three`, PORT + 2),
        {
          GET: goal,
          PUT: goal,
        },
      );
    }
    if (only.includes("million")) await runMillion(runtime, workspace, PORT + 6, values);
  }
} finally {
  workspace.remove();
}
