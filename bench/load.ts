/**
 * A load generator on raw sockets, small enough not to be the bottleneck on two cores. The same client measures every
 * server, each in its own protocol (connections.ts).
 *
 * Without `perSecond` the loop is closed: each connection sends its next request after the previous response. With it
 * the loop is open: requests fall due at that rate and wait for a free connection, and their latency counts from the
 * due time.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { Asked } from "../test/support/wires.ts";
import { type Connection, connectionsTo, type Protocol } from "./connections.ts";

export interface LoadOptions {
  /** Connections are assigned to the ports round robin. */
  readonly ports: readonly number[];
  /** Requests in flight. With etcd they share one connection to each port. */
  readonly connections: number;
  readonly seconds: number;
  readonly warmupSeconds: number;
  readonly method: Asked["method"];
  /** `{n}` in the path becomes a random number 0 .. keys-1. */
  readonly path: string;
  readonly keys: number;
  readonly bodyBytes: number;
  /** "http" unless given. */
  readonly wire?: Protocol;
  /** Selects an open loop at this rate. */
  readonly perSecond?: number;
  /** Requests each key once, in order, and then stops. Ignores `seconds`. */
  readonly isFill?: boolean;
}

export interface LoadResult {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  /** All responses, including those during warm-up. */
  readonly answered: number;
  /** Those of them that report success. */
  readonly succeeded: number;
  /** Failed requests. */
  readonly failures: number;
  /** This client's CPU time per response. */
  readonly clientUs: number;
}

const TICK_MS = 1;

/** How long to wait for open requests after the end. Longer than the servers' deadlines. */
const DRAIN_TIMEOUT_MS = 10_000;

export class Load {
  readonly #options: LoadOptions;
  readonly #connections: readonly Connection[];
  readonly #body: string;
  readonly #idle: Connection[] = [];
  /** Due times of the requests that are waiting for a connection. */
  readonly #late: number[] = [];
  readonly #times: number[] = [];
  readonly #drained = Promise.withResolvers<void>();
  #sent = 0;
  #answered = 0;
  #succeeded = 0;
  #failures = 0;
  /** Only requests due in this interval are measured. */
  #fromMs = Number.POSITIVE_INFINITY;
  #toMs = Number.POSITIVE_INFINITY;

  constructor(options: LoadOptions) {
    this.#options = options;
    this.#body = "x".repeat(options.bodyBytes);
    this.#connections = connectionsTo(options.ports, options.connections, options.wire ?? "http");
  }

  async run(): Promise<LoadResult> {
    const { isFill, perSecond, warmupSeconds, seconds } = this.#options;
    await Promise.all(this.#connections.map((connection) => connection.start()));
    const startMs = performance.now();
    const cpuBefore = process.cpuUsage();
    if (isFill === true) this.#fromMs = startMs;
    else {
      this.#fromMs = startMs + warmupSeconds * 1000;
      this.#toMs = this.#fromMs + seconds * 1000;
    }
    for (const connection of this.#connections) this.#next(connection);
    const timer = perSecond === undefined ? undefined : this.#sendAtRate(perSecond, startMs);
    if (isFill !== true) {
      await pause(this.#toMs - startMs);
      await Promise.race([this.#drained.promise, pause(DRAIN_TIMEOUT_MS, null, { ref: false })]);
    } else await this.#drained.promise;
    clearInterval(timer);
    for (const connection of this.#connections) connection.stop();
    const tookSeconds = (Math.min(performance.now(), this.#toMs) - this.#fromMs) / 1000;
    return this.#result(tookSeconds, process.cpuUsage(cpuBefore));
  }

  /** Latencies of the measured requests, in ms. */
  get times(): readonly number[] {
    return this.#times;
  }

  #send(connection: Connection, dueMs: number): void {
    const { method, path, keys, isFill } = this.#options;
    const number = isFill === true ? this.#sent : Math.floor(Math.random() * keys);
    this.#sent++;
    const asked = { method, path: path.replace("{n}", String(number)), body: this.#body };
    connection.send(asked, (ok) => this.#finish(connection, dueMs, ok));
  }

  #finish(connection: Connection, dueMs: number, ok: boolean): void {
    this.#answered++;
    if (ok) this.#succeeded++;
    if (dueMs >= this.#fromMs && dueMs < this.#toMs) {
      if (ok) this.#times.push(performance.now() - dueMs);
      else this.#failures++;
    }
    this.#next(connection);
  }

  /** Gives an idle connection its next request, if there is one. */
  #next(connection: Connection): void {
    const { keys, isFill, perSecond } = this.#options;
    const nowMs = performance.now();
    const isOver = isFill === true ? this.#sent === keys : nowMs >= this.#toMs;
    const lateMs = this.#late.shift();
    if (lateMs !== undefined) this.#send(connection, lateMs);
    else if (!isOver && perSecond === undefined) this.#send(connection, nowMs);
    else this.#idle.push(connection);
    // In an open loop the last requests may still come due.
    const isDone = isOver && perSecond === undefined;
    if (isDone && this.#idle.length === this.#connections.length) this.#drained.resolve();
  }

  /** Each request goes out when it is due or up to a tick later. */
  #sendAtRate(perSecond: number, startMs: number): ReturnType<typeof setInterval> {
    let count = 0;
    return setInterval(() => {
      const nowMs = Math.min(performance.now(), this.#toMs);
      for (const due = ((nowMs - startMs) * perSecond) / 1000; count < due; count++) {
        const dueMs = startMs + (count * 1000) / perSecond;
        const connection = this.#idle.shift();
        if (connection === undefined) this.#late.push(dueMs);
        else this.#send(connection, dueMs);
      }
      const isOver = nowMs === this.#toMs;
      if (isOver && this.#idle.length === this.#connections.length) this.#drained.resolve();
    }, TICK_MS);
  }

  #result(seconds: number, cpu: NodeJS.CpuUsage): LoadResult {
    const times = this.#times.sort((a, b) => a - b);
    const at = (share: number): number => round(times[Math.floor(times.length * share)] ?? 0);
    const open = this.#connections.length - this.#idle.length + this.#late.length;
    return {
      perSecond: Math.round(times.length / seconds),
      p50Ms: at(0.5),
      p99Ms: at(0.99),
      p999Ms: at(0.999),
      answered: this.#answered,
      succeeded: this.#succeeded,
      failures: this.#failures + open,
      clientUs: Math.round((cpu.user + cpu.system) / Math.max(1, this.#answered)),
    };
  }
}

function round(ms: number): number {
  return Math.round(ms * 100) / 100;
}

// As a process of its own: options as JSON in the first argument, the result as JSON on stdout.
const asked = process.argv[2];
if (import.meta.main && asked !== undefined) {
  process.stdout.write(`${JSON.stringify(await new Load(JSON.parse(asked)).run())}\n`);
  process.exit(0);
}
