/**
 * Three complete nodes in one process, with real SQLite, a virtual clock and seeded randomness. An fsync takes 1 ms and
 * a peer's message 0.25 ms of virtual time. Each of 64 clients thinks for up to 4 ms between its requests.
 */
import { join } from "node:path";
import { loadBetterSqlite } from "../../runtimes/sqlite/sqlite-better.ts";
import { createSystemEnv } from "../../runtimes/system/system-env.ts";
import { createSystemFiles } from "../../runtimes/system/system-files.ts";
import type { Files } from "../../src/env/files.ts";
import type { SqliteDriver, SqliteStatement } from "../../src/env/sqlite.ts";
import type { PeerHandler, Transport } from "../../src/env/transport.ts";
import type { NodeConfig } from "../../src/node/node-config.ts";
import { createNode, type GyreNode } from "../../src/node.ts";
import { openData } from "../../src/offline/open-data.ts";
import { SeededRandom } from "../simulation/seeded-random.ts";
import { WorkClock } from "./work-clock.ts";

export const KEYS = 2_000;
const CLIENTS = 64;
const REGIONS = ["eu", "us", "ap"];
const FSYNC_MS = 1;
const HOP_MS = 0.25;
const THINK_MAX_MS = 4;
/**
 * By then the cluster has formed, and the one-time work of a start is over. The space worker's poll, every two seconds,
 * must not fall among the counted gets.
 */
const SETTLED_MS = 19_800;
const VALUE = new Uint8Array(100).fill(120);
const HOST = "127.0.0.1:1";

export class WorkCluster {
  readonly counts = { statements: 0, peerRequests: 0 };
  readonly #clock = new WorkClock();
  readonly #random = new SeededRandom(9);
  readonly #nodes: GyreNode[] = [];
  readonly #peers = new Map<string, PeerHandler>();

  async start(directory: string): Promise<void> {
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
      const logger = { debug: ignore, info: ignore, warn: ignore, error: console.error };
      const random = new SeededRandom(index + 1);
      const env = { ...(await createSystemEnv(logger)), clock: this.#clock, random };
      const data = openData({
        path: join(directory, region),
        files,
        driver,
        durability: "power",
        ...env,
      });
      const config = configOf(index, region);
      const node = createNode({
        runtime: driver.name,
        env: { ...env, transport: this.#transport },
        data,
        config,
      });
      this.#peers.set(config.peerUrl, node.peer);
      this.#nodes.push(node);
    }
    for (const node of this.#nodes) node.start();
    const settledMs = this.#clock.monotonicMs() + SETTLED_MS;
    await this.#clock.runUntil(() => this.#clock.monotonicMs() > settledMs);
  }

  /** Sends the requests as a listener's fast path does. `keyOf` defaults to a random key. @throws Error if one fails */
  async run(
    method: "PUT" | "GET",
    total: number,
    keyOf = (_sent: number) => this.#random.below(KEYS),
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
        const info = { rawTarget, wireHeaders, wireBody, respond, isGone: () => false };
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

function respond(status: number): Response {
  return { status } as Response;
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
