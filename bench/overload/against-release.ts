/** What the working tree costs without overload, relative to a release. Both clusters stay up and take turns. */
import process from "node:process";
import { whole } from "../bulk/comparison.ts";
import { gyreInRegions } from "../regions/stores.ts";
import { REGIONS, type Runtime, Workspace } from "../servers.ts";
import { cpuMsOf, median } from "../usual.ts";
import { Clients } from "./clients.ts";
import { Cluster, gyreColumn, PATIENT_MS, type Release, USUAL_CLIENTS } from "./cluster.ts";
import { count, failures } from "./figures.ts";
import type { Finding } from "./report.ts";
import type { Workload } from "./workload.ts";

export interface Contest {
  readonly runtime: Runtime;
  readonly release: Release;
  readonly port: number;
  readonly rounds: number;
}

/** The working tree's, then the release's. */
type Pair<T> = readonly [T, T];

interface Side {
  readonly cluster: Cluster;
  readonly workload: Workload;
}

const KEYS = 1_000;
/** Offset from the first cluster's ports to the second's. */
const SECOND_PORT = 10;
/**
 * The machine's speed varies from second to second, so a round consists of turns that are much shorter. A turn is a
 * number of requests rather than a time, so that both clusters have always done, compiled and stored as much.
 */
const CPU = {
  turns: 8,
  warmupTurns: 40,
  requests: { put: 256, get: 640 },
  ratioBelow: 1.03,
} as const;
/** The clients are enough to expose a low limit on requests in flight. */
const FAR = { rttMs: 200, clients: 256, warmupSeconds: 3, seconds: 3 } as const;

const both = <T, U>([ours, theirs]: Pair<T>, map: (one: T) => Promise<U>): Promise<Pair<U>> =>
  Promise.all([map(ours), map(theirs)]);

/** Processor time per request, of all three nodes. */
export async function* processorTime(contest: Contest): AsyncGenerator<Finding> {
  const { runtime, release, port } = contest;
  const sides = await both([null, release], async (version) => {
    const at = version === null ? port : port + SECOND_PORT;
    const cluster = await Cluster.of({ kind: "gyre", runtime, release: version }, at);
    await cluster.start();
    return { cluster, workload: await cluster.fill("loud", KEYS) };
  });
  for (const kind of ["put", "get"] as const) {
    const rounds = await cpuRounds(sides, kind, contest.rounds);
    const ratios = rounds.map(([ours, theirs]) => ours / theirs);
    const [ratio, least, most] = [median(ratios), Math.min(...ratios), Math.max(...ratios)];
    const us = ([0, 1] as const).map((side) => whole(median(rounds.map((round) => round[side]))));
    yield {
      title: `processor time per ${kind}, relative to \`${release.commit}\``,
      measured: `${ratio.toFixed(3)} (rounds ${least.toFixed(2)} to ${most.toFixed(2)}; ${us.join(" and ")} us)`,
      goal: { text: `below ${CPU.ratioBelow}`, isMet: ratio < CPU.ratioBelow },
    };
  }
  await both(sides, ({ cluster }) => cluster.remove());
}

/** Microseconds per request in each round. Work that a cluster does during the other's turn counts as its own. */
async function cpuRounds(sides: Pair<Side>, kind: "put" | "get", rounds: number) {
  const requests = CPU.requests[kind];
  const loads = await both(sides, async ({ cluster, workload }) => {
    const clients = await new Clients({ ...workload, kind }, PATIENT_MS).connect(USUAL_CLIENTS);
    await clients.send(CPU.warmupTurns * requests, USUAL_CLIENTS);
    return { cluster, clients };
  });
  await both(sides, ({ cluster }) => cluster.settle());
  const results: Pair<number>[] = [];
  for (let round = 0; round < rounds; round++) {
    const tallies = await both(loads, async (load) => {
      return { ...load, beforeMs: cpuMsOf(load.cluster.servers) };
    });
    for (let turn = 0; turn < CPU.turns; turn++) {
      for (const tally of round % 2 === 0 ? tallies : tallies.toReversed()) {
        const { samples } = await tally.clients.send(requests, USUAL_CLIENTS);
        if (failures(samples) > 0) throw new Error(`${tally.cluster.column.title}: ${kind}s fail`);
      }
    }
    results.push(
      await both(tallies, async ({ cluster, beforeMs }) => {
        return (1000 * (cpuMsOf(cluster.servers) - beforeMs)) / (CPU.turns * requests);
      }),
    );
  }
  for (const { clients } of loads) clients.close();
  return results;
}

/** Throughput at one of three nodes in three regions, and then with another region silent. */
export async function* acrossRegions(contest: Contest): AsyncGenerator<Finding> {
  const { runtime, release, port } = contest;
  const sides = await both([null, release], async (version) => {
    const workspace = new Workspace();
    const at = version === null ? port : port + SECOND_PORT;
    const shape = { nodes: REGIONS.length, root: version?.root };
    const { servers } = await gyreInRegions(workspace, runtime, at, FAR.rttMs, shape);
    const cluster = new Cluster(gyreColumn(runtime, version), servers, workspace);
    await cluster.start();
    // Only the last node is behind its relay for all others.
    const workload = await cluster.fill("loud", KEYS, servers.slice(-1), FAR.clients);
    return { cluster, clients: new Clients({ ...workload, kind: "mixed" }, PATIENT_MS) };
  });
  await both(sides, ({ clients }) => clients.closedLoop(FAR.clients, FAR.warmupSeconds));
  for (const isDown of [false, true]) {
    const results: { readonly perSecond: number; readonly failed: number }[] = [];
    for (const { cluster, clients } of sides) {
      await cluster.settle();
      if (isDown) silenceSecondRegion(cluster);
      results.push(await throughput(clients));
      // Its handling of the lost region would disturb the other cluster.
      if (isDown) await cluster.remove();
    }
    const [ours = 0, theirs = 0] = results.map(({ perSecond }) => perSecond);
    const failed = results.map((result) => whole(result.failed)).join(" and ");
    const down = isDown ? ", one down" : "";
    yield {
      title: `throughput with regions ${FAR.rttMs} ms apart${down}, relative to \`${release.commit}\``,
      measured: `${(ours / theirs).toFixed(3)} (${whole(ours)} and ${whole(theirs)} a second; ${failed} failed)`,
      goal: { text: "at least 1", isMet: ours > 0 && ours >= theirs },
    };
  }
  for (const { clients } of sides) clients.close();
}

/** A stopped process leaves its peers waiting, as a broken link does. A killed one would refuse connections at once. */
function silenceSecondRegion({ servers }: Cluster): void {
  const pid = servers[1]?.pid;
  if (pid === undefined) throw new Error("The second node is not running");
  process.kill(pid, "SIGSTOP");
}

/** Divides by the time that the clients were busy, so that the figure does not move in steps of a whole round trip. */
async function throughput(clients: Clients) {
  const { samples } = await clients.closedLoop(FAR.clients, FAR.seconds);
  const busySeconds = samples.reduce((sum, { tookMs }) => sum + tookMs, 0) / 1000 / FAR.clients;
  return { perSecond: count(samples, "ok") / busySeconds, failed: failures(samples) };
}
