/** What one request costs the whole cluster. */
import { setTimeout as pause } from "node:timers/promises";
import { median } from "../usual.ts";
import { metricsOf, type ScaleCluster } from "./cluster.ts";
import { attempt, type Kind, LONG_LIST, send } from "./requests.ts";

const TURN_MS = 600;
/** A whole period of gossip. */
const IDLE_MS = 1_000;
const COUNTED_LISTS = 21;
const MESSAGES = "gyre_peer_messages_total";

export interface Schedule {
  /** For each kind of request. */
  readonly warmupMs: number;
  readonly rounds: number;
}

export interface Cost {
  readonly cpuMs: number;
  readonly messages: number;
  /** One entry for each counted list. Empty for other requests. */
  readonly scans: readonly number[];
  readonly rows: readonly number[];
}

interface Turn {
  readonly requests: number;
  readonly tookMs: number;
  readonly cpuMs: number;
}

/** Numbers the requests, so that each turn asks for other keys. */
let sent = 0;

/** Cold nodes may miss a deadline, so failures do not count here. */
async function warmUp(cluster: ScaleCluster, kind: Kind, forMs: number): Promise<void> {
  const endMs = performance.now() + forMs;
  while (performance.now() < endMs) await attempt(cluster, kind, sent++);
}

/** Sends one request at a time, or none if `kind` is null. */
async function takeTurn(cluster: ScaleCluster, kind: Kind | null): Promise<Turn> {
  const first = sent;
  const beganMs = performance.now();
  const cpuBeforeMs = cluster.cpuMs();
  if (kind === null) await pause(IDLE_MS);
  else {
    do await send(cluster, kind, sent++);
    while (performance.now() - beganMs < TURN_MS);
  }
  const tookMs = performance.now() - beganMs;
  return { requests: sent - first, tookMs, cpuMs: cluster.cpuMs() - cpuBeforeMs };
}

/** The processor time of a request in each turn, beyond what the idle cluster uses. */
function netCpuMs(turns: readonly Turn[], idle: readonly Turn[]): number[] {
  const idleRate = median(idle.map(({ cpuMs, tookMs }) => cpuMs / tookMs));
  return turns.map(({ cpuMs, tookMs, requests }) => (cpuMs - idleRate * tookMs) / requests);
}

export async function measureCosts(
  cluster: ScaleCluster,
  kinds: readonly Kind[],
  { warmupMs, rounds }: Schedule,
): Promise<ReadonlyMap<Kind, Cost>> {
  for (const kind of kinds) await warmUp(cluster, kind, warmupMs);
  const newTally = () => ({ turns: [] as Turn[], messages: 0, countedMs: 0 });
  const idle = newTally();
  const busy = new Map(kinds.map((kind) => [kind, newTally()]));
  // Metrics are read between the turns, so that this does not count as processor time.
  let before = { messages: await cluster.total(MESSAGES), atMs: performance.now() };
  for (let round = 0; round < rounds; round++) {
    for (const [kind, tally] of [[null, idle] as const, ...busy]) {
      tally.turns.push(await takeTurn(cluster, kind));
      const after = { messages: await cluster.total(MESSAGES), atMs: performance.now() };
      tally.messages += after.messages - before.messages;
      tally.countedMs += after.atMs - before.atMs;
      before = after;
    }
  }
  const costs = new Map<Kind, Cost>();
  for (const [kind, { turns, messages, countedMs }] of busy) {
    const requests = turns.reduce((sum, turn) => sum + turn.requests, 0);
    costs.set(kind, {
      cpuMs: median(netCpuMs(turns, idle.turns)),
      messages: (messages - (idle.messages / idle.countedMs) * countedMs) / requests,
      ...(await countScans(cluster, kind)),
    });
  }
  return costs;
}

async function countScans(
  cluster: ScaleCluster,
  kind: Kind,
): Promise<Pick<Cost, "scans" | "rows">> {
  const scans: number[] = [];
  const rows: number[] = [];
  for (let n = 0; kind.keys !== undefined && n < COUNTED_LISTS; n++) {
    const before = await metricsOf(cluster.coordinator(n));
    await send(cluster, kind, n);
    const after = await metricsOf(cluster.coordinator(n));
    scans.push(after("gyre_list_scans_total") - before("gyre_list_scans_total"));
    rows.push(after("gyre_list_rows_total") - before("gyre_list_rows_total"));
  }
  return { scans, rows };
}

/** The cost of a list of 1,000 as a multiple of a release's. */
export interface Ratios {
  readonly cpu: number;
  readonly duration: number;
}

/** The clusters alternate, and take turns to go first, so that a drift of the machine's speed affects both alike. */
export async function compareLongLists(
  ours: ScaleCluster,
  released: ScaleCluster,
  { warmupMs, rounds }: Schedule,
): Promise<Ratios> {
  const newSide = (cluster: ScaleCluster) => ({ cluster, turns: [] as Turn[], idle: [] as Turn[] });
  const sides = [newSide(ours), newSide(released)] as const;
  for (const side of sides) await warmUp(side.cluster, LONG_LIST, warmupMs);
  for (const side of sides) side.idle.push(await takeTurn(side.cluster, null));
  for (let round = 0; round < 2 * rounds; round++) {
    for (const { cluster, turns } of round % 2 === 0 ? sides : sides.toReversed()) {
      turns.push(await takeTurn(cluster, LONG_LIST));
    }
  }
  const ratio = (figures: (side: (typeof sides)[number]) => readonly number[]): number => {
    const theirs = figures(sides[1]);
    return median(figures(sides[0]).map((figure, round) => figure / (theirs[round] as number)));
  };
  return {
    cpu: ratio(({ turns, idle }) => netCpuMs(turns, idle)),
    duration: ratio(({ turns }) => turns.map(({ tookMs, requests }) => tookMs / requests)),
  };
}
