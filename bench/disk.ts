/**
 * Gyre and etcd on slow disks, three nodes each. strace delays the return of each fsync. Prints a Markdown table of the
 * goals.
 *
 *     npm run bench -- disk [--stores node,released] [--only all-slow,one-slow] [--seconds 6]
 *
 * Each store gets 90 gets and 90 puts a second, spread over its nodes, and clients wait five seconds. `all-slow` adds
 * 20 ms on all nodes, and `one-slow` 300 ms on one. The fast disk is measured under strace too. The delay adds to the
 * time of the real fsync, which is nothing with TMPDIR=/dev/shm. Reads and writes are not slowed, and concurrent fsyncs
 * do not queue as on a throttled disk.
 *
 * Beside one slow node, a put needs the fsyncs of both other nodes. Their p99 is only the fourth slowest of 360 puts,
 * so a single stall of the machine's real disk decides it. The table therefore has their slowest fsync too.
 */

import { readCommandLine } from "../test/support/command-line.ts";
import { GOALS_OPTION } from "../test/support/goals.ts";
import { RELEASE_KINDS } from "../test/support/harness/released-program.ts";
import { Clients, type Sample } from "./overload/clients.ts";
import { Cluster, findStore, STORES, type Store, USUAL_CLIENTS } from "./overload/cluster.ts";
import { failures, quantileMs } from "./overload/figures.ts";
import { FsyncTrace } from "./overload/fsync-trace.ts";
import { type Column, type Finding, latency, type Note, runAndReport } from "./overload/report.ts";
import { isGetOfMixed } from "./overload/workload.ts";
import { findProgram } from "./peers-stores.ts";
import { isLeader } from "./regions/stores.ts";

const SCENARIOS = ["all-slow", "one-slow"] as const;

const values = await readCommandLine({
  name: "npm run bench -- disk",
  description: "Gyre and etcd with slow fsyncs, three nodes each",
  options: {
    stores: {
      type: "choices",
      of: STORES,
      default: "node,bun,etcd",
      description: "node and bun: Gyre on that runtime; released: --commit",
    },
    only: {
      type: "choices",
      of: SCENARIOS,
      default: SCENARIOS.join(),
      description: "all-slow: 20 ms on all nodes, and a fast disk; one-slow: 300 ms on one node",
    },
    seconds: { type: "count", default: 6, description: "Length of each measurement" },
    commit: { type: "text", hint: "COMMIT", default: RELEASE_KINDS, description: "The release" },
    etcd: { type: "text", hint: "PATH", description: "Path of etcd, if it is not on the PATH" },
    strace: { type: "text", hint: "PATH", description: "Path of strace, likewise" },
    port: { type: "count", default: 7500, description: "First of the 100 ports used" },
    goals: GOALS_OPTION,
  },
});

const SLOW_MS = 20;
const VERY_SLOW_MS = 300;
const NODES = 3;
/** Half gets and half puts. */
const PER_SECOND = 180;
const KEYS = 300;
const WARMUP_SECONDS = 2;
const PATIENCE_MS = 5_000;
const GOALS = { getRatio: 1.5, putFsyncs: 2.5 } as const;

interface Measured {
  readonly column: Column;
  readonly samples: readonly Sample[];
  readonly warmup: readonly Sample[];
  /** Whether the last node led etcd before the load. */
  readonly isLastLeader: boolean;
  /** Of each node after the warm-up, without the added delay. */
  readonly slowestFsyncsMs: readonly number[];
}

/** Measures a new cluster, with one delay for each node. */
async function measure(store: Store, delaysMs: readonly number[]): Promise<Measured> {
  const strace = findProgram("strace", values.strace);
  const cluster = await Cluster.of(store, values.port);
  const { servers, column } = cluster;
  const trace = new FsyncTrace(strace);
  for (const [i, server] of servers.entries()) server.wrapper = trace.wrapper(i, delaysMs[i] ?? 0);
  await cluster.start();
  const filled = await cluster.fill("disk", KEYS, servers.slice(0, -1));
  const ports = servers.map(({ port }) => port);
  // Cold code would slow the fast disk's gets too, and so flatter the ratio.
  const readers = new Clients({ ...filled, ports, kind: "get" }, PATIENCE_MS);
  await readers.closedLoop(USUAL_CLIENTS, WARMUP_SECONDS);
  readers.close();
  await cluster.settle();
  const isLastLeader = !column.isGyre && (await isLeader(ports.at(-1) ?? 0));
  const clients = new Clients({ ...filled, ports, kind: "mixed" }, PATIENCE_MS);
  const seconds = WARMUP_SECONDS + values.seconds;
  const fromMs = Date.now() + WARMUP_SECONDS * 1000;
  const run = await clients.openLoop({ perSecond: PER_SECOND, seconds });
  clients.close();
  const slowestFsyncsMs = servers.map((_, i) => trace.slowestMs(i, fromMs));
  await cluster.remove();
  const isWarmup = ({ dueMs }: Sample): boolean => dueMs < WARMUP_SECONDS * 1000;
  const samples = run.samples.filter((sample) => !isWarmup(sample));
  return { column, samples, warmup: run.samples.filter(isWarmup), isLastLeader, slowestFsyncsMs };
}

const gets = (samples: readonly Sample[]) => samples.filter(({ n }) => isGetOfMixed(n));
const puts = (samples: readonly Sample[]) => samples.filter(({ n }) => !isGetOfMixed(n));

function getAndPut(samples: readonly Sample[], share: number): string {
  return [gets(samples), puts(samples)].map((some) => latency(quantileMs(some, share))).join(", ");
}

async function allSlow(store: Store, note: Note): Promise<void> {
  const fast = await measure(store, [0, 0, 0]);
  const slow = await measure(store, [SLOW_MS, SLOW_MS, SLOW_MS]);
  const getMs = quantileMs(gets(slow.samples), 0.5);
  const putMs = quantileMs(puts(slow.samples), 0.5);
  const fastGetMs = quantileMs(gets(fast.samples), 0.5);
  const [ratio, fsyncs] = [getMs / fastGetMs, putMs / SLOW_MS];
  const title = `fsync of ${SLOW_MS} ms`;
  const findings: Finding[] = [
    { title: "fast disk: median get, put", measured: getAndPut(fast.samples, 0.5) },
    {
      title: `${title}: median get`,
      measured: `${latency(getMs)} (${ratio.toFixed(2)} times)`,
      goal: {
        text: `${GOALS.getRatio} times the fast disk's`,
        isMet: Number.isFinite(fastGetMs) && ratio <= GOALS.getRatio,
      },
    },
    {
      title: `${title}: median put`,
      measured: `${latency(putMs)} (${fsyncs.toFixed(2)} fsyncs)`,
      goal: { text: `${GOALS.putFsyncs} fsyncs`, isMet: fsyncs <= GOALS.putFsyncs },
    },
    { title: `${title}: p99 of gets, puts`, measured: getAndPut(slow.samples, 0.99) },
  ];
  for (const finding of findings) note(slow.column, finding);
}

async function oneSlow(store: Store, note: Note): Promise<void> {
  const measured = await measure(store, [0, 0, VERY_SLOW_MS]);
  const { column, samples, warmup, isLastLeader, slowestFsyncsMs } = measured;
  const all = [...warmup, ...samples];
  const failed = Array.from({ length: NODES }, (_, node) =>
    failures(all.filter(({ n }) => n % NODES === node)),
  );
  const role = isLastLeader ? " (the leader)" : " (a follower)";
  const title = `fsync of ${VERY_SLOW_MS} ms on the third node`;
  note(column, {
    title: `${title}: failures at each node, of ${all.length / NODES}`,
    measured: `${failed.join(", ")}${column.isGyre ? "" : role}`,
    goal: { text: "0", isMet: failures(all) === 0 },
  });
  const atSlow = samples.filter(({ n }) => n % NODES === NODES - 1);
  const atOthers = samples.filter(({ n }) => n % NODES !== NODES - 1);
  for (const [where, some] of [
    ["that node", atSlow],
    ["the others", atOthers],
  ] as const) {
    note(column, { title: `at ${where}: median get, put`, measured: getAndPut(some, 0.5) });
    note(column, { title: `at ${where}: p99 of gets, puts`, measured: getAndPut(some, 0.99) });
  }
  const slowestMs = Math.max(...slowestFsyncsMs.slice(0, -1));
  note(column, { title: "at the others: slowest fsync", measured: latency(slowestMs) });
}

await runAndReport(values.goals, async (note) => {
  for (const store of values.stores.map((name) => findStore(name, values))) {
    if (values.only.includes("all-slow")) await allSlow(store, note);
    if (values.only.includes("one-slow")) await oneSlow(store, note);
  }
});
