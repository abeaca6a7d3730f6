/** Restarts the nodes of a cluster as a service manager does, and counts the starts. */
import type { ServeCluster } from "../support/harness/serve-cluster.ts";

const READY_MS = 120_000;
/** A damaged node must serve, and be repaired, after this many starts. */
export const STARTS_MAX = 3;

export class TooManyStartsError extends Error {}

export class Supervisor {
  readonly #cluster: ServeCluster;
  readonly #say: (line: string) => void;
  readonly #starts = new Map<number, number>();
  /** Output of the processes that were replaced since `reset`. */
  #outputs: string[] = [];
  #restarting: Promise<void> | null = null;

  constructor(cluster: ServeCluster, say: (line: string) => void) {
    this.#cluster = cluster;
    this.#say = say;
  }

  /** Begins a new count. */
  reset(): void {
    this.#starts.clear();
    this.#outputs = [];
  }

  startsOf(index: number): number {
    return this.#starts.get(index) ?? 0;
  }

  /** What the processes that were started since `reset` have printed, and the current one of this node. */
  outputWith(index: number): string {
    return [...this.#outputs, this.#cluster.node(index).output].join("");
  }

  /** Starts a node until it is ready. @throws TooManyStartsError */
  async start(index: number): Promise<void> {
    for (;;) {
      const starts = this.startsOf(index);
      if (starts === STARTS_MAX) {
        throw new TooManyStartsError(`node ${index} needs more than ${STARTS_MAX} starts`);
      }
      if (starts > 0) this.#outputs.push(this.#cluster.node(index).output);
      this.#starts.set(index, starts + 1);
      const node = await this.#cluster.restartFor(index, 0);
      try {
        await node.ready(READY_MS);
        return;
      } catch (error) {
        if (!node.hasEnded) throw error;
        await this.#sayWhyEnded(index);
      }
    }
  }

  /** Restarts the nodes that have exited. Safe to call concurrently. @throws TooManyStartsError */
  restartExited(): Promise<void> {
    this.#restarting ??= this.#restartAll().finally(() => {
      this.#restarting = null;
    });
    return this.#restarting;
  }

  async #restartAll(): Promise<void> {
    for (const [index, node] of this.#cluster.nodes.entries()) {
      if (!node.hasEnded) continue;
      await this.#sayWhyEnded(index);
      await this.start(index);
    }
  }

  async #sayWhyEnded(index: number): Promise<void> {
    const node = this.#cluster.node(index);
    await node.ended;
    const lines = node.output.trimEnd().split("\n");
    const last = lines.findLast((line) => line.includes('"level":"error"')) ?? lines.at(-1);
    this.#say(`  node ${index} ended itself: ${last?.slice(0, 300)}`);
  }
}
