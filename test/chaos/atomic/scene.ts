/** What the workloads on atomic keys, counters and watches share. Most use the real client, retries and failover included. */
import {
  createClient,
  type GyreClient,
  GyreConnectionError,
  GyreError,
} from "../../../src/client/client.ts";
import { until } from "../../e2e/requests.ts";
import type { Violation } from "../checkers/violation.ts";

export const ATOMIC = "atomic";
export const COUNTERS = "counters";
const DAY_SECONDS = 86_400;
const KINDS = {
  [ATOMIC]: { kind: "atomic" },
  [COUNTERS]: { kind: "counters", windowSeconds: DAY_SECONDS },
};
/** Short, so that clients leave a paused node while it is still paused. */
const TIMEOUT_MS = 4_000;

export interface Workload {
  /** Runs until the scene stops. */
  run(): Promise<unknown>;
  /** Call on the healed cluster. Reports violations to the scene, and returns a line of figures. */
  check(): Promise<string>;
}

export class Scene {
  readonly urls: readonly string[];
  readonly random: () => number;
  readonly violations: Violation[] = [];
  /** How often each error has reached a workload. */
  readonly errors = new Map<string, number>();
  isRunning = true;

  constructor(urls: readonly string[], random: () => number) {
    this.urls = urls;
    this.random = random;
  }

  get errorLine(): string {
    return `errors: ${[...this.errors].map(([name, count]) => `${count} ${name}`).join(", ")}`;
  }

  /** `kinds` has the settings by name. */
  async createNamespaces(kinds: Readonly<Record<string, object>> = KINDS): Promise<void> {
    for (const [name, settings] of Object.entries(kinds)) {
      const init = {
        method: "PUT",
        headers: { "content-type": "application/json" },
        body: JSON.stringify(settings),
      };
      const succeeds = async (url: string, request?: RequestInit): Promise<true | undefined> => {
        const response = await fetch(url, request);
        await response.text();
        return response.ok || undefined;
      };
      await until(`the namespace ${name}`, () =>
        succeeds(`${this.urls[0]}/v1/namespaces/${name}`, init),
      );
      for (const url of this.urls)
        await until(`${url} to know ${name}`, () => succeeds(`${url}/v1/namespaces/${name}`));
    }
  }

  /** A new client that prefers the node `first`, counted round the cluster. */
  client(first: number, namespace = ATOMIC): GyreClient {
    const endpoints = this.urls.map((_, i) => this.urls[(first + i) % this.urls.length] ?? "");
    return createClient({ endpoints, namespace, timeoutMs: TIMEOUT_MS });
  }

  /** Odd workers make a new client for each request, as a Worker does. */
  clientsOf(worker: number, namespace = ATOMIC): () => GyreClient {
    const kept = this.client(worker >> 1, namespace);
    return worker % 2 === 0
      ? () => kept
      : () => this.client(this.below(this.urls.length), namespace);
  }

  below(limit: number): number {
    return Math.floor(this.random() * limit);
  }

  report(checker: string, key: string, text: string): void {
    this.violations.push({ checker, key, text });
  }

  /** Whether a write that failed may have taken effect. Reports an error that no fault explains. */
  isUncertain(key: string, error: unknown): boolean {
    const name = error instanceof GyreError ? error.code : "no response";
    this.errors.set(name, (this.errors.get(name) ?? 0) + 1);
    if (error instanceof GyreConnectionError) return error.maybeSent;
    const isFault =
      error instanceof GyreError && (error.status > 500 || error.code === "receipt_dropped");
    // A node that has come back empty does not know the namespaces yet.
    const isNewcomer = error instanceof GyreError && error.code === "namespace_not_found";
    if (!isFault && !isNewcomer) this.report("bug", key, String(error));
    return !(error instanceof GyreError) || error.indeterminate;
  }

  /** Runs `count` workers until the scene stops. `make` returns one step of a worker. */
  workers(
    count: number,
    pauseMs: number,
    make: (worker: number) => () => Promise<void>,
  ): Promise<unknown> {
    const work = async (step: () => Promise<void>): Promise<void> => {
      while (this.isRunning) {
        await step();
        if (pauseMs > 0) await sleep(this.random() * 2 * pauseMs);
      }
    };
    return Promise.all(Array.from({ length: count }, (_, worker) => work(make(worker))));
  }
}

export function sleep(delayMs: number): Promise<void> {
  return new Promise((wake) => setTimeout(wake, delayMs));
}
