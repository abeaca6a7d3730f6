/** Measures the processor time of a load, and prints the table that every part of bench/peers.ts has. */
import { setTimeout as pause } from "node:timers/promises";
import type { LoadResult } from "./load.ts";
import type { Store } from "./peers-stores.ts";
import { boundPerSecond, type Cost, costOf, medianCost } from "./request-cost.ts";
import { threadTimesOf } from "./thread-times.ts";
import { median, row } from "./usual.ts";

/** Work that follows a response counts too: the third copy, and etcd's commit to its database every 100 ms. */
const SETTLE_MS = 100;

export type Outcome = Pick<LoadResult, "perSecond" | "succeeded" | "failures">;

export interface Costed extends Outcome {
  readonly cost: Cost;
}

export interface CostRow {
  readonly title: string;
  readonly rounds: readonly Costed[];
}

export async function withCost<Result extends Outcome>(
  { servers, wire }: Pick<Store, "servers" | "wire">,
  run: () => Promise<Result>,
): Promise<Result & Costed> {
  const before = threadTimesOf(servers);
  const result = await run();
  await pause(SETTLE_MS);
  const { succeeded } = result;
  return { ...result, cost: costOf(before, threadTimesOf(servers), succeeded, wire === "http") };
}

/** Each measured figure is the median of the rounds, and the bounds follow from the printed times. */
export function printCosts(title: string, rows: readonly CostRow[], cores: number): void {
  const head = [
    title,
    "measured: a second",
    "failed",
    "processor time: all servers",
    "busiest server",
    "busiest thread",
    "calculated bound: 1 core each",
    `${cores} cores each`,
  ];
  console.log("");
  row(...head);
  row(...head.map(() => "---"));
  for (const { title, rounds } of rows) {
    const cost = medianCost(rounds.map(({ cost }) => cost));
    const bound = (each: number): number => Number(boundPerSecond(cost, each).toPrecision(2));
    row(
      title,
      Math.round(median(rounds.map(({ perSecond }) => perSecond))),
      rounds.reduce((sum, { failures }) => sum + failures, 0),
      ...[cost.allServersUs, cost.busiestServerUs, cost.busiestThreadUs].map((us) =>
        us === null ? "" : `${us.toFixed(us < 100 ? 1 : 0)} us`,
      ),
      bound(1),
      bound(cores),
    );
  }
}

export function printFormula(): void {
  console.log(`
The bounds are calculated, not measured: requests a second for three servers with that many cores each,
    1 s / max(busiest server / cores, busiest thread)
They assume that a request costs the same at that rate, that clients run elsewhere, and that no disk or network limits it.
etcd is assumed to use all cores of a server, although its Raft log and its apply loop are serial.`);
}
