/** All clients of the campaign, and the checks of what they saw. */
import { join } from "node:path";
import { createClient } from "../../../src/client/client.ts";
import { routing } from "../../../src/client/routing/routing.ts";
import { until } from "../../support/harness/requests.ts";
import { type Library, TODAYS_LIBRARY } from "../chaos/atomic/library.ts";
import type { Violation } from "../chaos/checkers/violation.ts";
import { checkHistory } from "../chaos/checkers/whole-history.ts";
import { coverageOf, uncovered } from "../chaos/coverage.ts";
import { History } from "../chaos/history.ts";
import { finalValues, untilAgreed } from "../chaos/settle.ts";
import { Workload } from "../chaos/workload.ts";
import { UpgradeAtomic } from "../upgrade/atomic.ts";
import { checkFailures, hasFailed, type Outage, ROUTED } from "./failures.ts";
import { RoutedKeys } from "./routed-keys.ts";

/** Nine processes share two cores with the clients, and a request that times out on a healthy cluster is a violation. */
const PLAIN_SLOWDOWN = 25;
const ATOMIC_SLOWDOWN = 60;
/** Of each way to the cluster, between two events. */
const WRITES_BETWEEN = 15;
const CONVERGED_WITHIN_MS = 60_000;

export class CoresLoad {
  readonly #urls: readonly string[];
  readonly #history: History;
  readonly #plain: Workload;
  readonly #routed: RoutedKeys;
  readonly #outages: Outage[] = [];
  #atomic: UpgradeAtomic | undefined;
  /** Requests of routing clients to a member's own port. */
  #sentToMembers = 0;
  /** Clients with the same `fetch` share what they know. */
  readonly #fetch = this.#countingFetch();

  /** `urls`: the one address of each machine. The history is written into `directory`. */
  constructor(urls: readonly string[], directory: string) {
    this.#urls = urls;
    this.#history = new History(join(directory, "history.jsonl"));
    this.#plain = new Workload({
      nodes: urls.map((url, number) => ({ url, number })),
      history: this.#history,
      sessionsWriteOne: false,
      random: Math.random,
      slowdown: PLAIN_SLOWDOWN,
    });
    this.#routed = new RoutedKeys(this.#library.createClient({ endpoints: urls }), this.#history);
  }

  async start(): Promise<void> {
    const options = {
      library: this.#library,
      losesDisks: true,
      slowdown: ATOMIC_SLOWDOWN,
    };
    this.#atomic = await UpgradeAtomic.start(this.#urls, options);
    this.#plain.start();
    this.#routed.start();
  }

  note(text: string): void {
    this.#history.note("step", { text });
  }

  /** Requests to the machine may fail for as long as `act` takes. */
  async whileImpaired(machine: number, act: () => Promise<void>): Promise<void> {
    await this.#atomic?.whileRestarting(machine, async () => {
      const fromMs = performance.now();
      await act();
      this.#outages.push({ machine, fromMs, untilMs: performance.now() });
    });
  }

  /** Resolves when more writes have been acknowledged, both through the machines' addresses and the routing client. */
  async untilWritten(): Promise<void> {
    const first = this.#history.operations.length;
    await until("more acknowledged writes", () => {
      const writes = this.#history.operations
        .slice(first)
        .filter(
          ({ kind, outcome, via }) => kind !== "get" && outcome === "ok" && via === undefined,
        );
      const routed = writes.filter(({ node }) => node === ROUTED).length;
      return Math.min(routed, writes.length - routed) >= WRITES_BETWEEN || undefined;
    });
  }

  /** Stops the clients, and judges their history against the final state. REQUIRES: the cluster is healthy. */
  async finish(say: (line: string) => void): Promise<Violation[]> {
    await this.#stopClients();
    const violations = (await this.#atomic?.finish(say)) ?? [];
    const keys = [...this.#plain.keys, ...this.#routed.keys];
    const { apart } = await untilAgreed(this.#urls, keys, performance.now(), CONVERGED_WITHIN_MS);
    const final = await finalValues(this.#urls, keys);
    const { operations } = this.#history;
    const routed = operations.filter(({ node }) => node === ROUTED);
    const routedPuts = routed.filter(({ kind, outcome }) => kind === "put" && outcome === "ok");
    const coverage = {
      ...coverageOf({
        listings: this.#history.listings,
        operations: operations.filter(({ node }) => node !== ROUTED),
      }),
      "routed batched puts": routedPuts.filter(({ via }) => via === "batch").length,
      "routed large puts": routedPuts.filter(({ group }) => group === "large").length,
      "requests to a member's own port": this.#sentToMembers,
    };
    say(
      Object.entries(coverage)
        .map(([kind, count]) => `${count} ${kind}`)
        .join(", "),
    );
    const writes = operations.filter(({ kind, outcome }) => kind !== "get" && outcome === "ok");
    say(
      `plain keys: ${writes.length} acknowledged writes, ${operations.filter(hasFailed).length} failed operations`,
    );
    return [
      ...violations,
      ...apart.map((key) => ({ checker: "convergence", key, text: "its owners do not agree" })),
      ...final.violations,
      ...checkHistory(this.#history, this.#plain, final.values),
      ...checkFailures(operations, this.#outages),
      ...uncovered(coverage).map((key) => ({ checker: "idle", key, text: "none succeeded" })),
    ];
  }

  async close(): Promise<void> {
    await this.#stopClients();
    await this.#history.close();
  }

  async #stopClients(): Promise<void> {
    await Promise.all([this.#plain.stop(), this.#routed.stop(), this.#atomic?.stop()]);
  }

  /** Today's client with routing. */
  get #library(): Library {
    return {
      ...TODAYS_LIBRARY,
      createClient: (options) =>
        createClient({ ...options, routing, world: { fetch: this.#fetch } }),
    };
  }

  #countingFetch(): (url: string, init: RequestInit) => Promise<Response> {
    return (url, init) => {
      const { origin, pathname } = new URL(url);
      if (!this.#urls.includes(origin) && pathname.startsWith("/v1/kv/")) this.#sentToMembers++;
      return fetch(url, init);
    };
  }
}
