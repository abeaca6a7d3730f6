/** What a nemesis can use when it strikes. */
import { type ChaosCluster, NODES } from "./chaos-cluster.ts";
import type { Health } from "./health.ts";

export interface Strike {
  readonly cluster: ChaosCluster;
  readonly random: () => number;
  /** Resolves after the time, or with false as soon as the run is over. */
  readonly wait: (delayMs: number) => Promise<boolean>;
  readonly note: (text: string) => void;
  readonly health: Health;
}

export const ALL = Array.from({ length: NODES }, (_, number) => number);

/** Declares that only these nodes are stopped, slow or cut off for the rest of the strike. Until then, any may be. */
export function impair({ health }: Strike, nodes: readonly number[]): Promise<void> {
  // With two nodes impaired, some keys may lack a majority.
  return health.declare(nodes.length > 1 ? [] : rest(nodes));
}

export function below({ random }: Strike, limit: number): number {
  return Math.floor(random() * limit);
}

export function between({ random }: Strike, least: number, most: number): number {
  return least + random() * (most - least);
}

export function shuffled(strike: Strike): number[] {
  const order = [...ALL];
  for (let i = order.length - 1; i > 0; i--) {
    const j = below(strike, i + 1);
    [order[i], order[j]] = [order[j] as number, order[i] as number];
  }
  return order;
}

export function rest(nodes: readonly number[]): number[] {
  return ALL.filter((number) => !nodes.includes(number));
}
