/** Three whole nodes in virtual time for one seed, and the administrator who fills them and reads them back. */

import { systemCrypto } from "../../../runtimes/system/system-crypto.ts";
import {
  type BatchOperation,
  type BatchResult,
  createClient,
  type GyreClient,
} from "../../../src/client/client.ts";
import type { ClientWorld } from "../../../src/client/contract/http.ts";
import { parseSecrets } from "../../../src/config/config.ts";
import type { LogFields } from "../../../src/env/logger.ts";
import type { GyreNode, NodeOptions } from "../../../src/node.ts";
import { sealFirstToken } from "../../../src/offline/first-token.ts";
import { seededRandom } from "../../support/cluster-world.ts";
import { DistantCluster } from "../../support/distant-cluster.ts";
import { LIVE_SECRET } from "../../support/live-cluster.ts";
import { FIXED_EXPIRY, type Initial, type Key, NAMESPACES, type Namespace } from "./calls.ts";
import type { Scenario, User } from "./scenario.ts";

export const FIRST_PORT = 7070;

export interface Wanted {
  readonly namespace: Namespace;
  readonly name: string;
  readonly initial: Initial;
  /** Makes the value differ from those of other calls. */
  readonly number: number;
}

const LARGE_BYTES = 128 * 1024;
/** The tick of `coalesce` ends with a real turn of the event loop, and Bun takes some to read a body. */
const TURNS_AFTER_TIMER = 3;
const SEED_MS_MAX = 600_000;
const SETTINGS: Readonly<Record<Namespace, object>> = {
  plain: { strict: true },
  atomic: { kind: "atomic", transactions: true },
  counters: { kind: "counters", windowSeconds: 86_400, strict: true },
};

export function urlOf(node: number): string {
  return `http://127.0.0.1:${FIRST_PORT + node}`;
}

export class Nodes {
  /** By key: how many writes the nodes have acknowledged. */
  readonly acknowledged = new Map<string, number>();
  readonly tokens = new Map<User, string>();
  /** A node throws just after it has executed a write of such a key, as it would for a bug. */
  isBroken: (key: string) => boolean = () => false;
  readonly #cluster: DistantCluster;
  readonly #scenario: Scenario;
  #admin: GyreClient;

  constructor(scenario: Scenario) {
    // With two replicas, each node lacks some keys.
    const copies = scenario.trouble.kind === "missed quorum" || scenario.hasRouting ? 2 : 3;
    this.#scenario = scenario;
    this.#cluster = new DistantCluster(["eu", "eu", "eu"], 0, { copies }, (options, index) =>
      this.#adjust(options, index),
    );
    this.#admin = this.#adminWith(undefined);
  }

  nowMs(): number {
    return this.#cluster.clock.monotonicMs();
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.after(delayMs, resolve));
  }

  /** Time then stands still until a client has reacted. The result cancels it. */
  after(delayMs: number, act: () => void): () => void {
    const { clock } = this.#cluster;
    const timer = clock.after(delayMs, () => {
      for (let turn = 0; turn < TURNS_AFTER_TIMER; turn++) clock.after(0, () => undefined);
      act();
    });
    return () => timer.cancel();
  }

  async fetch(url: string, init: RequestInit): Promise<Response> {
    const node = this.#cluster.live.nodes[Number(new URL(url).port) - FIRST_PORT] as GyreNode;
    return await node.fetch(new Request(url, init));
  }

  /** Clients share their connections and their knowledge of endpoints if they have the same world. */
  worldOf(fetch: ClientWorld["fetch"]): Partial<ClientWorld> {
    const random = seededRandom(this.#scenario.seed);
    return {
      fetch,
      sendsOnce: true,
      nowMs: () => this.nowMs(),
      wallMs: () => this.#cluster.clock.wallMs(),
      sleep: (delayMs) => this.sleep(delayMs),
      after: (delayMs, act) => this.after(delayMs, act),
      chance: () => random.below(1_000) / 1_000,
    };
  }

  /** Starts the nodes, runs `work` while time passes, and stops them. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    const { clock, live } = this.#cluster;
    let isDone = false;
    const done = this.#start()
      .then(work)
      .finally(() => live.stop());
    const end = (): void => {
      isDone = true;
    };
    done.then(end, end);
    await clock.runUntil(() => isDone, SEED_MS_MAX, "the calls to end");
    return await done;
  }

  setThirdNode(state: "up" | "silent" | "down"): void {
    const { silent, live } = this.#cluster;
    silent.clear();
    live.away.clear();
    if (state !== "up") (state === "silent" ? silent : live.away).add(2);
  }

  async setRateLimit(requestsPerSecondPerNode: number | null): Promise<void> {
    for (const name of NAMESPACES)
      await this.#send("PUT", `/v1/namespaces/${name}`, { requestsPerSecondPerNode });
    await this.sleep(100);
  }

  /** Gives the keys their initial values. */
  async fill(wanted: readonly Wanted[]): Promise<ReadonlyMap<string, Key>> {
    const present = wanted.filter(({ initial }) => initial !== "missing");
    const first = await this.#each(present, firstWriteOf);
    const rewrite = (text: string, initials: readonly Initial[]): Promise<unknown> =>
      this.#each(
        present.filter(({ initial }) => initials.includes(initial)),
        ({ name, number }) => {
          const context = first.get(name)?.context as string;
          return { op: "put", key: name, text: `${text}${number}`, context };
        },
      );
    await rewrite("10", ["replaced", "siblings"]);
    await this.sleep(2);
    await rewrite("20", ["siblings"]);
    return new Map(
      wanted.map(({ name }) => {
        const { etag = '"0000000000000001"', context } = first.get(name) ?? {};
        return [name, { name, etag, context }];
      }),
    );
  }

  /** All values of each key, from all replicas. */
  read(wanted: readonly Wanted[]): Promise<ReadonlyMap<string, BatchResult>> {
    return this.#each(wanted, ({ name }) => ({ op: "get", key: name }));
  }

  async #each(
    wanted: readonly Wanted[],
    operationOf: (key: Wanted) => BatchOperation,
  ): Promise<ReadonlyMap<string, BatchResult>> {
    const all = new Map<string, BatchResult>();
    for (const namespace of NAMESPACES) {
      const operations = wanted.filter((key) => key.namespace === namespace).map(operationOf);
      if (operations.length === 0) continue;
      const consistency = namespace === "atomic" ? "quorum" : "all";
      const options = { namespace, consistency, conflict: "siblings" } as const;
      for (const [index, result] of (await this.#admin.batch(operations, options)).entries()) {
        const { key } = operations[index] as BatchOperation;
        if (result.status >= 400 && result.status !== 404)
          throw new Error(`Cannot prepare or read ${key}: ${JSON.stringify(result)}`);
        all.set(key, result);
      }
    }
    return all;
  }

  async #start(): Promise<void> {
    await this.#cluster.live.ready();
    const common = { auditWrites: true, partitionKey: { delimiter: "/", depth: 1 } };
    for (const name of NAMESPACES)
      await this.#send("PUT", `/v1/namespaces/${name}`, { ...SETTINGS[name], ...common });
    if (this.#scenario.hasTokens) await this.#createTokens();
    await this.sleep(500);
  }

  async #createTokens(): Promise<void> {
    const create = async (...grants: readonly object[]): Promise<string> =>
      (await this.#send("POST", "/v1/tokens", { grants }))["token"] as string;
    const [secret] = parseSecrets("the secret", LIVE_SECRET);
    const wallMs = this.#cluster.clock.wallMs();
    this.#admin = this.#adminWith(sealFirstToken(systemCrypto, secret as Uint8Array, wallMs));
    const all = { namespace: "*", allow: ["read", "list", "write"] };
    const owner = await create(all, { allow: ["admin"] });
    this.#admin = this.#adminWith(owner);
    this.tokens.set("owner", owner);
    this.tokens.set("reader", await create({ namespace: "*", allow: ["read"] }));
    const wrong = owner.at(-5) === "a" ? "b" : "a";
    this.tokens.set("stranger", owner.slice(0, -5) + wrong + owner.slice(-4));
  }

  async #send(
    method: "PUT" | "POST",
    target: string,
    json: object,
  ): Promise<Record<string, unknown>> {
    const { body } = await this.#admin.send({
      method,
      target,
      headers: { "content-type": "application/json" },
      body: JSON.stringify(json),
      repeatable: false,
      accept: [200, 201],
    });
    return JSON.parse(new TextDecoder().decode(body));
  }

  #adminWith(token: string | undefined): GyreClient {
    const world = this.worldOf((url, init) => this.fetch(url, { ...init, signal: null }));
    const connections = Number.POSITIVE_INFINITY;
    return createClient({ endpoints: urlOf(0), token, connections, world });
  }

  #adjust(options: NodeOptions, index: number): NodeOptions {
    const audit = (_event: string, { key, outcome }: LogFields = {}): void => {
      if (typeof key !== "string") return;
      if (outcome === "ok") this.acknowledged.set(key, (this.acknowledged.get(key) ?? 0) + 1);
      if (this.isBroken(key)) throw new Error("A bug after the write");
    };
    return {
      ...options,
      config: { ...options.config, url: urlOf(index) },
      env: { ...options.env, logger: { ...options.env.logger, audit } },
    };
  }
}

function firstWriteOf({ namespace, name: key, initial, number }: Wanted): BatchOperation {
  if (namespace === "counters") return { op: "add", key, by: number };
  const text = String(number).padEnd(initial === "large" ? LARGE_BYTES : 0, ".");
  const more = { expires: FIXED_EXPIRY, metadata: { number }, contentType: "text/x-number" };
  return { op: "put", key, text, ...(initial === "expiring" && more) };
}
