/** Measures one row on several stores. They take turns, so that a change in the machine's speed affects all. */
import { readFileSync } from "node:fs";
import process from "node:process";
import { setTimeout as pause } from "node:timers/promises";
import { CLOCK_TICK_MS } from "../servers.ts";
import { median } from "../usual.ts";
import { repeat } from "./calls.ts";
import type { Counts, Meter } from "./meter.ts";
import type { Job, Row } from "./row.ts";

export interface Entrant {
  readonly meter: Meter;
  readonly idleUsPerMs: number;
  readonly job: Job;
}

/** For one call, or for one key. */
export interface Figures extends Counts {
  /** The processor time of the servers and the client. */
  readonly totalUs: number;
  readonly clientUs: number;
  /** From the call to its result. */
  readonly latencyUs: number;
}

export interface Effort {
  readonly rounds: number;
  /** The least processor time of a round. */
  readonly roundMs: number;
}

/** For the replicas that a quorum did not wait for. */
const TRAILING_MS = 40;
/** A guess at the calls of a round aims this far above the least time, and grows no faster than `GROWTH_MAX`. */
const MARGIN = 1.3;
const GROWTH_MAX = 8;
const NO_COUNTS: Counts = { requests: 0, peerRequests: 0, scannedRows: 0 };

let serial = 0;

/** Each figure is the median of the rounds. */
export async function measure(
  row: Row,
  entrants: readonly Entrant[],
  { rounds, roundMs }: Effort,
): Promise<Figures[]> {
  const isOnce = row.isMeasuredOnce === true;
  const turns: { entrant: Entrant; calls: number; results: Figures[] }[] = [];
  for (const entrant of entrants) {
    const calls = isOnce ? 1 : await warmUp(row, entrant, roundMs);
    turns.push({ entrant, calls, results: [] });
  }
  for (let round = 0; round < (isOnce ? 1 : rounds); round++) {
    for (const { entrant, calls, results } of round % 2 === 0 ? turns : turns.toReversed())
      results.push(await runRound(row, entrant, calls));
  }
  for (const { job } of entrants) await job.close?.();
  return turns.map(({ results }) => {
    const middle = (name: keyof Figures): number => median(results.map((each) => each[name]));
    return {
      totalUs: middle("totalUs"),
      clientUs: middle("clientUs"),
      latencyUs: middle("latencyUs"),
      requests: middle("requests"),
      peerRequests: middle("peerRequests"),
      scannedRows: middle("scannedRows"),
    };
  });
}

/** Returns the calls that fill a round. The very first call does not count: it may fill a cache that the others use. */
async function warmUp(row: Row, entrant: Entrant, roundMs: number): Promise<number> {
  await runRound(row, entrant, row.warmUps ?? 1);
  for (let calls = row.callers ?? 1; ;) {
    const { totalUs } = await runRound(row, entrant, calls);
    const share = (totalUs * calls * keysOf(row)) / (1000 * roundMs);
    if (share >= 1) return calls;
    calls = Math.ceil(calls * Math.min(GROWTH_MAX, MARGIN / share));
  }
}

async function runRound(row: Row, entrant: Entrant, calls: number): Promise<Figures> {
  const { meter, idleUsPerMs, job } = entrant;
  const { callers = 1 } = row;
  const first = serial;
  serial += calls;
  await job.beginRound?.();
  if (job.prepare !== undefined)
    await repeat(calls, callers, async (index) => await job.prepare?.(first + index));
  await pause(TRAILING_MS);
  const before = (await meter.counts?.()) ?? NO_COUNTS;
  const [serversFromUs, fromMs, ownFromUs] = [await meter.cpuUs(), performance.now(), ownUs()];
  await repeat(calls, callers, (index, caller) => job.call(first + index, caller));
  const elapsedMs = performance.now() - fromMs;
  const clientUs = row.isServersOnly === true ? 0 : ownUs() - ownFromUs;
  await pause(TRAILING_MS);
  const idleUs = idleUsPerMs * (performance.now() - fromMs);
  const serversUs = Math.max(0, (await meter.cpuUs()) - serversFromUs - idleUs);
  const after = (await meter.counts?.()) ?? NO_COUNTS;
  job.endRound?.();
  const units = calls * keysOf(row);
  return {
    totalUs: (serversUs + clientUs) / units,
    clientUs: clientUs / units,
    latencyUs: (1000 * elapsedMs * callers) / units,
    requests: (after.requests - before.requests) / units,
    peerRequests: (after.peerRequests - before.peerRequests) / units,
    scannedRows: (after.scannedRows - before.scannedRows) / units,
  };
}

function keysOf({ keys = 1 }: Row): number {
  return typeof keys === "function" ? keys() : keys;
}

/** The processor time of this process, and of the commands that it has waited for. */
function ownUs(): number {
  const { user, system } = process.cpuUsage();
  const stat = readFileSync("/proc/self/stat", "utf8");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const childTicks = Number(fields[13]) + Number(fields[14]);
  return user + system + 1000 * CLOCK_TICK_MS * childTicks;
}
