/**
 * A load generator on raw sockets, small enough not to be the bottleneck on two cores. The same client measures every
 * server, each in its own protocol (test/support/wires.ts).
 *
 * Without `perSecond` the loop is closed: each connection sends its next request after the previous response. With it
 * the loop is open: requests fall due at that rate and wait for a free connection, and their latency counts from the
 * due time.
 */
import { connect, type Socket } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { type Asked, openWire, type Wire, type WireName } from "../test/support/wires.ts";

export interface LoadOptions {
  /** Connections are assigned to the ports round robin. */
  readonly ports: readonly number[];
  readonly connections: number;
  readonly seconds: number;
  readonly warmupSeconds: number;
  readonly method: Asked["method"];
  /** `{n}` in the path becomes a random number 0 .. keys-1. */
  readonly path: string;
  readonly keys: number;
  readonly bodyBytes: number;
  /** "http" unless given. */
  readonly wire?: WireName;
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
  /** Failed requests. */
  readonly failures: number;
  /** This client's CPU time per response. */
  readonly clientUs: number;
}

const TICK_MS = 1;

/** How long to wait for open requests after the end. Longer than the servers' deadlines. */
const DRAIN_TIMEOUT_MS = 10_000;

/** One socket with at most one request in flight. */
class Connection {
  readonly #wire: Wire;
  readonly #port: number;
  readonly #done: (connection: Connection, ok: boolean) => void;
  #socket: Socket | null = null;
  #pending: Buffer | null = null;
  /** Due time of the request in flight. */
  dueMs = 0;

  constructor(wire: Wire, port: number, done: (connection: Connection, ok: boolean) => void) {
    this.#wire = wire;
    this.#port = port;
    this.#done = done;
  }

  async start(): Promise<void> {
    const socket = connect({ host: "127.0.0.1", port: this.#port, noDelay: true });
    this.#socket = socket;
    await new Promise<void>((resolve, reject) => {
      socket.once("connect", resolve);
      socket.once("error", reject);
    });
    socket.on("data", (chunk: Buffer) => this.#read(chunk));
    socket.on("error", (error) => {
      throw new Error(`Lost the connection to port ${this.#port}`, { cause: error });
    });
    socket.on("end", () => {
      throw new Error(`The server on port ${this.#port} ended the connection`);
    });
    if (this.#wire.hello.length > 0) socket.write(this.#wire.hello);
  }

  stop(): void {
    this.#socket?.destroy();
  }

  send(asked: Asked, dueMs: number): void {
    this.dueMs = dueMs;
    this.#socket?.write(this.#wire.request(asked));
  }

  #read(chunk: Buffer): void {
    let data = this.#pending === null ? chunk : Buffer.concat([this.#pending, chunk]);
    this.#pending = null;
    while (data.length > 0) {
      const read = this.#wire.read(data);
      if (read === null) {
        this.#pending = data;
        return;
      }
      data = data.subarray(read.bytes);
      if (read.reply !== undefined) this.#socket?.write(read.reply);
      if (read.answered !== undefined) this.#done(this, read.answered);
    }
  }
}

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
  #failures = 0;
  /** Only requests due in this interval are measured. */
  #fromMs = Number.POSITIVE_INFINITY;
  #toMs = Number.POSITIVE_INFINITY;

  constructor(options: LoadOptions) {
    this.#options = options;
    this.#body = "x".repeat(options.bodyBytes);
    this.#connections = Array.from({ length: options.connections }, (_, i) => {
      const port = options.ports[i % options.ports.length] ?? 0;
      const wire = openWire(options.wire ?? "http", `127.0.0.1:${port}`, i);
      return new Connection(wire, port, (connection, ok) => this.#finish(connection, ok));
    });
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
    connection.send(asked, dueMs);
  }

  #finish(connection: Connection, ok: boolean): void {
    const { dueMs } = connection;
    this.#answered++;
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
