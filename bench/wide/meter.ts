/** What can be read from the servers of a store. */
import { setTimeout as pause } from "node:timers/promises";
import type { Server } from "../servers.ts";
import { median } from "../usual.ts";

export interface Counts {
  readonly requests: number;
  readonly peerRequests: number;
  readonly scannedRows: number;
}

export interface Meter {
  /** Processor time of all their threads so far. */
  cpuUs(): number | Promise<number>;
  counts?(): Promise<Counts>;
}

export function cpuUsOf(servers: readonly Server[]): number {
  return servers.reduce((sum, server) => sum + 1000 * server.exactCpuMs(), 0);
}

/** What the servers spend without requests. Takes 3 s, of which the first lets their compilers finish. */
export async function idleRateOf(meter: Meter): Promise<number> {
  await pause(1_000);
  const rates: number[] = [];
  for (let sample = 0; sample < 5; sample++) {
    const [fromUs, fromMs] = [await meter.cpuUs(), performance.now()];
    await pause(400);
    rates.push(((await meter.cpuUs()) - fromUs) / (performance.now() - fromMs));
  }
  return median(rates);
}
