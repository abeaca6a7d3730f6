/**
 * Three complete nodes in one process, with real SQLite, a virtual clock and seeded randomness. An fsync takes 1 ms and
 * a peer's message 0.25 ms of virtual time. Each of 64 clients thinks for up to 4 ms between its requests.
 *
 * With `cores`, each node is a machine with that many members, configured as its supervisor would configure them.
 */
import { join } from "node:path";
import { loadBetterSqlite } from "../../../runtimes/sqlite/sqlite-better.ts";
import { createSystemEnv } from "../../../runtimes/system/system-env.ts";
import { createSystemFiles } from "../../../runtimes/system/system-files.ts";
import type { ClientWorld } from "../../../src/client/contract/http.ts";
import { memberSettings } from "../../../src/config/config-members.ts";
import type { NodeConfig } from "../../../src/config/node-config.ts";
import type { Files } from "../../../src/env/files.ts";
import type { SqliteDriver, SqliteStatement } from "../../../src/env/sqlite.ts";
import type { PeerHandler, Transport } from "../../../src/env/transport.ts";
import { createNode, type GyreNode } from "../../../src/node.ts";
import { openData } from "../../../src/offline/open-data.ts";
import { SeededRandom } from "../../simulation/seeded-random.ts";
import { MemoryChannel } from "../../support/memory-channel.ts";
import { WorkClock } from "./work-clock.ts";

const CLIENTS = 64;
const REGIONS = ["eu", "us", "ap"];
const FSYNC_MS = 1;
const HOP_MS = 0.25;
const THINK_MAX_MS = 4;
/**
 * By then the cluster has formed, and the one-time work of a start is over. The space worker's poll, every two seconds,
 * must not fall among the counted gets.
 */
const SETTLED_MS = 20_000;
export const VALUE = new Uint8Array(100).fill(120);
const HOST = "127.0.0.1:1";
const PORT_STEP = 100;

export interface Shape {
  /** Default: no supervisor. */
  readonly cores?: number;
  /** The time until the first request. The default lets all one-time work end. */
  readonly settledMs?: number;
}

export class WorkCluster {
  readonly counts = { statements: 0, peerRequests: 0 };
  readonly #clock = new WorkClock();
  readonly #random = new SeededRandom(9);
  readonly #nodes: GyreNode[] = [];
  readonly #peers = new Map<string, PeerHandler>();
  /** By the origin of each client address. A machine's own leads to its first member. */
  readonly #listeners = new Map<string, GyreNode>();
  /** The address of each machine. */
  readonly urls: string[] = [];
  readonly #keys: number;

  /** Requests choose among this many keys. */
  constructor(keys: number) {
    this.#keys = keys;
  }

  async start(directory: string, { cores, settledMs = SETTLED_MS }: Shape = {}): Promise<void> {
    const driver = this.#counted(await loadBetterSqlite());
    const files: Files = {
      ...createSystemFiles(driver),
      openSynced: () => ({
        sync: (done) => void this.#clock.at(FSYNC_MS, () => done(null)),
        syncNow: ignore,
        close: ignore,
      }),
    };
    for (const [index, region] of REGIONS.entries()) {
      const machine = configOf(index, region);
      const configs = cores === undefined ? [machine] : membersOf(machine, index, cores);
      // As in member-channel.ts, a sole member has no channel.
      const channel =
        configs.length > 1 ? new MemoryChannel(this.#clock, configs.length) : undefined;
      for (const [stripe, config] of configs.entries()) {
        const logger = { debug: ignore, info: ignore, warn: ignore, error: console.error };
        const random = new SeededRandom(this.#nodes.length + 1);
        const env = { ...(await createSystemEnv(logger)), clock: this.#clock, random };
        const path = join(directory, region + stripe);
        const data = openData({ path, files, driver, durability: "power", ...env });
        const node = createNode({
          runtime: driver.name,
          env: { ...env, transport: this.#transport },
          data,
          config,
          localChannel: channel?.join(stripe, data.nodeId),
        });
        this.#peers.set(config.peerUrl, node.peer);
        this.#nodes.push(node);
        this.#listeners.set(config.ownUrl ?? config.url, node);
        if (stripe > 0) continue;
        this.#listeners.set(config.url, node);
        this.urls.push(config.url);
      }
    }
    for (const node of this.#nodes) node.start();
    await this.pass(settledMs);
  }

  /** Ends exactly then, and not at the nodes' next timer, so that clusters with other timers get the same schedule. */
  async pass(delayMs: number): Promise<void> {
    const endMs = this.#clock.monotonicMs() + delayMs;
    this.#clock.at(delayMs, ignore);
    await this.#clock.runUntil(() => this.#clock.monotonicMs() >= endMs);
  }

  /** For a real client. Its timeouts never fire. */
  readonly world: ClientWorld = {
    fetch: async (url, { method, headers, body }) => {
      const { origin, host } = new URL(url);
      const wireBody =
        typeof body === "string"
          ? Buffer.from(body)
          : (body as Uint8Array<ArrayBuffer> | undefined);
      const length = wireBody && { "content-length": `${wireBody.length}` };
      const wireHeaders = { host, ...Object.fromEntries(new Headers(headers)), ...length };
      const info = { rawTarget: url.slice(origin.length), wireHeaders, wireBody, isGone };
      return await (this.#listeners.get(origin) as GyreNode).fetch(
        new Request(url, { method, headers: wireHeaders, body: wireBody } as RequestInit),
        info,
      );
    },
    nowMs: () => this.#clock.monotonicMs(),
    wallMs: () => this.#clock.wallMs(),
    sleep: (delayMs) => new Promise((resolve) => this.#clock.at(delayMs, resolve)),
    timeout: () => new AbortController().signal,
    chance: () => 0.5,
  };

  /** A metric without labels, summed over all nodes. @throws Error if one lacks it */
  async sumOf(metric: string): Promise<number> {
    let sum = 0;
    for (const node of this.#nodes) {
      const info = { rawTarget: "/metrics", wireHeaders: { host: HOST }, isGone };
      const response = await node.fetch(
        { method: "GET", url: `http://${HOST}/metrics` } as Request,
        info,
      );
      const [, value] = new RegExp(`^${metric} (\\S+)`, "m").exec(await response.text()) ?? [];
      if (value === undefined) throw new Error(`A node has no metric ${metric}`);
      sum += Number(value);
    }
    return sum;
  }

  /** Makes `total` calls from several callers, which think between them. @throws what a call throws */
  async call(
    callers: number,
    total: number,
    send: (caller: number, key: string) => Promise<unknown>,
  ): Promise<void> {
    let sent = 0;
    let isOver = false;
    const run = async (caller: number): Promise<void> => {
      while (sent++ < total) {
        await send(caller, `key-${this.#random.below(this.#keys)}`);
        await this.world.sleep(this.#random.between(0, THINK_MAX_MS));
      }
    };
    const calls = Promise.all(Array.from({ length: callers }, (_, caller) => run(caller)));
    const end = (): void => {
      isOver = true;
    };
    await Promise.all([calls.finally(end), this.#clock.runUntil(() => isOver)]);
  }

  /** Sends the requests as a listener's fast path does. `keyOf` defaults to a random key. @throws Error if one fails */
  async run(
    method: "PUT" | "GET",
    total: number,
    keyOf = (_sent: number) => this.#random.below(this.#keys),
  ): Promise<void> {
    const wireHeaders = {
      host: HOST,
      ...(method === "PUT" && { "content-length": `${VALUE.length}` }),
    };
    const wireBody = method === "PUT" ? VALUE : undefined;
    let sent = 0;
    let answered = 0;
    for (let client = 0; client < CLIENTS; client++) {
      const node = this.#nodes[client % this.#nodes.length] as GyreNode;
      const end = ({ status }: Response): void => {
        if (status !== 200 && status !== 204) throw new Error(`A ${method} got ${status}`);
        answered++;
        this.#clock.at(this.#random.between(0, THINK_MAX_MS), next);
      };
      const next = (): void => {
        if (sent === total) return;
        const rawTarget = `/v1/kv/default/key-${keyOf(sent++)}`;
        const info = { rawTarget, wireHeaders, wireBody, respond, isGone };
        const response = node.fetch({ method, url: `http://${HOST}${rawTarget}` } as Request, info);
        if (response instanceof Promise) void response.then(end);
        else end(response);
      };
      this.#clock.at(0, next);
    }
    await this.#clock.runUntil(() => answered === total);
  }

  readonly #transport: Transport = {
    call: (request) =>
      new Promise((resolve) => {
        this.counts.peerRequests++;
        const peer = this.#peers.get(request.url) as PeerHandler;
        this.#clock.at(HOP_MS, () => {
          void peer(request).then((response) => this.#clock.at(HOP_MS, () => resolve(response)));
        });
      }),
  };

  #counted(driver: SqliteDriver): SqliteDriver {
    const count = <Result>(result: Result): Result => {
      this.counts.statements++;
      return result;
    };
    const counted = (statement: SqliteStatement): SqliteStatement => ({
      run: (...values) => count(statement.run(...values)),
      get: (...values) => count(statement.get(...values)),
      all: (...values) => count(statement.all(...values)),
    });
    return {
      name: driver.name,
      open: (...given) => {
        const database = driver.open(...given);
        const prepare = database.prepare.bind(database);
        database.prepare = (sql) => counted(prepare(sql));
        return database;
      },
    };
  }
}

function ignore(): void {
  // The measurement needs no log and no real fsync.
}

function isGone(): boolean {
  return false;
}

function respond(status: number): Response {
  return { status } as Response;
}

function membersOf(machine: NodeConfig, index: number, cores: number): NodeConfig[] {
  const portOf = (url: string): number => Number(new URL(url).port);
  const url = `http://127.0.0.1:${7_070 + index}`;
  const settings = {
    node: { ...machine, url },
    memberPortStep: PORT_STEP,
    dataDirectory: "",
    backupDirectory: null,
    listen: { host: "127.0.0.1", port: portOf(url) },
    https: null,
    peerListen: { host: "127.0.0.1", port: portOf(machine.peerUrl) },
    healthListen: null,
  };
  const place = {
    cores,
    count: cores,
    machine: `m${index}`,
    channelDirectory: "",
    isLeaving: false,
  };
  return Array.from({ length: cores }, (_, stripe) => ({
    ...memberSettings(settings, { ...place, index: stripe }).node,
    secrets: machine.secrets,
  }));
}

function configOf(index: number, region: string): NodeConfig {
  const peerUrlOf = (at: number): string => `http://127.0.0.1:${at + 2}`;
  return {
    region,
    zone: "z1",
    weight: 1,
    role: "storage",
    url: `http://${HOST}`,
    peerUrl: peerUrlOf(index),
    join: index === 0 ? [] : [peerUrlOf(0)],
    bootstrapExpect: REGIONS.length,
    partitions: 64,
    copies: 3,
    secrets: [new Uint8Array(32).fill(5)],
    cacheBytes: 64 << 20,
    durability: "power",
    corsOrigins: [],
    requestTimeoutMs: 5_000,
    gossipIntervalMs: 500,
    open: false,
    loopbackOnly: true,
  };
}
