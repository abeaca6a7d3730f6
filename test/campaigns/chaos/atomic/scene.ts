/** What the workloads on atomic keys, counters and watches share. Most use the real client, retries and failover included. */
import type { GyreClient } from "../../../../src/client/client.ts";
import type { ExcuseName } from "../../../simulation/excuses.ts";
import { until } from "../../../support/harness/requests.ts";
import type { Violation } from "../checkers/violation.ts";
import { Health } from "../health.ts";
import { isError, type Library, TODAYS_LIBRARY } from "./library.ts";

export const ATOMIC = "atomic";
export const COUNTERS = "counters";
export const DAY_SECONDS = 86_400;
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
  readonly health: Health;
  readonly violations: Violation[] = [];
  /** How often each error has reached a workload. */
  readonly errors = new Map<string, number>();
  isRunning = true;
  /** Multiplies the workers' pauses, to leave the machine to another load. */
  slowdown = 1;
  /** An add that only one replica has acknowledged may be lost with its disk, so the counters then use quorums. */
  losesDisks = false;
  readonly #excused = new Map<ExcuseName, number>();
  readonly #kept = new Map<symbol, GyreClient>();
  readonly #libraries: readonly Library[];

  constructor(
    urls: readonly string[],
    random: () => number,
    { health = new Health(), libraries = [TODAYS_LIBRARY] } = {},
  ) {
    this.health = health;
    this.#libraries = libraries;
    this.urls = urls;
    this.random = random;
  }

  get errorLine(): string {
    return `errors: ${[...this.errors].map(([name, count]) => `${count} ${name}`).join(", ")}`;
  }

  get excuseLine(): string {
    const counts = [...this.#excused].map(([name, count]) => `${name}: ${count}`);
    return `excused: ${counts.join("; ") || "nothing"}`;
  }

  /** Counts an operation that a check let pass because of a limit that the manual states. */
  excuse(name: ExcuseName): void {
    this.#excused.set(name, (this.#excused.get(name) ?? 0) + 1);
  }

  /** Whether a TTL that was set since then may last longer than asked. */
  excusesLateExpiry(sinceMs: number): boolean {
    const wereSplit = this.health.wereClocksSplitSince(sinceMs);
    if (wereSplit) this.excuse("clocks evenly split");
    return wereSplit;
  }

  /** The libraries take turns. */
  library(turn: number): Library {
    return this.#libraries[turn % this.#libraries.length] ?? TODAYS_LIBRARY;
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
  client(first: number, namespace = ATOMIC, { createClient } = TODAYS_LIBRARY): GyreClient {
    const endpoints = this.urls.map((_, i) => this.urls[(first + i) % this.urls.length] ?? "");
    return createClient({ endpoints, namespace, timeoutMs: TIMEOUT_MS });
  }

  /** Odd workers make a new client for each request, as a Worker does. */
  clientsOf(worker: number, namespace = ATOMIC): () => GyreClient {
    const library = this.library(worker >> 1);
    if (worker % 2 === 1)
      return () => this.client(this.below(this.urls.length), namespace, library);
    const id = Symbol();
    return () => {
      const kept = this.#kept.get(id) ?? this.client(worker >> 1, namespace, library);
      this.#kept.set(id, kept);
      return kept;
    };
  }

  below(limit: number): number {
    return Math.floor(this.random() * limit);
  }

  report(checker: string, key: string, text: string): void {
    this.violations.push({ checker, key, text });
  }

  /** Whether a write that failed may have taken effect. Reports an error that no fault explains. */
  isUncertain(key: string, error: unknown): boolean {
    const name = isError(error, "GyreError") ? error.code : "no response";
    this.errors.set(name, (this.errors.get(name) ?? 0) + 1);
    if (isError(error, "GyreConnectionError")) return error.maybeSent;
    if (name === "receipt_dropped") this.excuse("receipt dropped");
    const isFault =
      name === "receipt_dropped" || (isError(error, "GyreError") && error.status > 500);
    // A node that has come back empty does not know the namespaces yet.
    const isNewcomer = name === "namespace_not_found";
    if (!isFault && !isNewcomer) this.report("bug", key, String(error));
    return !isError(error, "GyreError") || error.indeterminate;
  }

  /** Reports an error that no fault explains. A sliding window gives up with its last conflict when its time is over. */
  noteLimiterError(key: string, error: unknown): void {
    if (!(isError(error, "GyreError") && error.status === 412)) this.isUncertain(key, error);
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
        if (pauseMs > 0) await sleep(this.random() * 2 * pauseMs * this.slowdown);
      }
    };
    return Promise.all(Array.from({ length: count }, (_, worker) => work(make(worker))));
  }
}

export function sleep(delayMs: number): Promise<void> {
  return new Promise((wake) => setTimeout(wake, delayMs));
}
