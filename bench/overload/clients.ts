/**
 * Clients for a server that may refuse, stall or drop them. Each request in flight has a connection of its own. A
 * client that gives up closes its connection, and a request that finds no idle connection opens one.
 */
import { setTimeout as pause } from "node:timers/promises";
import { RawSocket } from "./raw-socket.ts";
import { type Message, type Session, sessionsOf, type Workload } from "./workload.ts";

export interface Sample {
  /** The request's number. Requests of an open loop go to the ports round robin. */
  readonly n: number;
  /** Since the start of the run. */
  readonly dueMs: number;
  /** From the due time. */
  readonly tookMs: number;
  /** `late`: the client gave up. `unsent`: the generator could not keep up. */
  readonly outcome: "ok" | "error" | "late" | "lost" | "unsent";
}

export interface Run {
  readonly samples: Sample[];
  /** Counted in responses, with each item of a batch. */
  readonly problems: { indeterminate: number; notReady: number };
}

export interface Phase {
  readonly perSecond: number;
  readonly seconds: number;
}

interface Connection {
  readonly socket: RawSocket;
  readonly session: Session;
  readonly idle: Connection[];
  pending: Buffer | null;
  request: { readonly n: number; readonly dueMs: number; readonly onEnd?: () => void } | null;
}

/** A generator that sent older requests would spend the clients' patience itself, and blame the server. */
const SEND_LAG_MAX_MS = 250;
/** Below the usual limits on open files and ephemeral ports. */
const IN_FLIGHT_MAX = 16_000;
/** Below the servers' listen backlogs. */
const CONNECTS_AT_ONCE = 100;
const SWEEP_MS = 20;

const emptyRun = (): Run => ({ samples: [], problems: { indeterminate: 0, notReady: 0 } });

/** One run at a time. Connections stay open between runs, until `close`. */
export class Clients {
  readonly #ports: readonly number[];
  readonly #openSession: () => Session;
  readonly #patienceMs: number;
  readonly #keepsAlive: boolean;
  /** One stack per port. */
  readonly #idle: readonly Connection[][];
  /** In the order of their due times. */
  readonly #busy = new Set<Connection>();
  #run = emptyRun();
  #startMs = 0;
  #next = 0;
  #onDrained: (() => void) | null = null;

  constructor(workload: Workload, patienceMs: number, keepsAlive = true) {
    this.#keepsAlive = keepsAlive;
    this.#ports = workload.ports;
    this.#openSession = sessionsOf(workload);
    this.#patienceMs = patienceMs;
    this.#idle = workload.ports.map(() => []);
  }

  /** Opens idle connections, spread over the ports. */
  async connect(count: number): Promise<this> {
    for (let first = 0; first < count; first += CONNECTS_AT_ONCE) {
      const length = Math.min(CONNECTS_AT_ONCE, count - first);
      const open = (slot: number) =>
        new Promise<void>((resolve) => {
          const connection = this.#open(slot, resolve);
          connection.idle.push(connection);
        });
      await Promise.all(Array.from({ length }, (_, i) => open(first + i)));
      // Lets the server accept them.
      await pause(SWEEP_MS);
    }
    return this;
  }

  close(): void {
    for (const idle of this.#idle) for (const { socket } of idle.splice(0)) socket.close();
  }

  /** Each client sends its next request as soon as the last has ended, however it ended. They start over `rampMs`. */
  closedLoop(clients: number, seconds: number, rampMs = 0): Promise<Run> {
    return this.#measure(async () => {
      const endMs = this.#startMs + seconds * 1000;
      for (let i = 0; i < clients; i++) {
        const waitMs = this.#startMs + (rampMs * i) / clients - performance.now();
        if (waitMs >= 1) await pause(waitMs);
        const again = (): void => {
          const nowMs = performance.now();
          if (nowMs < endMs) this.#send(i, nowMs, again);
        };
        again();
      }
    });
  }

  /** Sends the next `count` requests, `clients` at a time. */
  send(count: number, clients: number): Promise<Run> {
    return this.#measure(async () => {
      const end = this.#next + count;
      for (let i = 0; i < clients; i++) {
        const again = (): void => {
          if (this.#next < end) this.#send(i, performance.now(), again);
        };
        again();
      }
    });
  }

  /** Requests fall due at fixed rates, whatever becomes of the earlier ones. */
  openLoop(...phases: readonly Phase[]): Promise<Run> {
    return this.#measure(async () => {
      let fromMs = this.#startMs;
      for (const { perSecond, seconds } of phases) {
        let nowMs = performance.now();
        for (let i = 0; i < perSecond * seconds; i++) {
          const dueMs = fromMs + (i * 1000) / perSecond;
          // The clock is read only after a pause, so that a generator that is behind still reads responses.
          while (dueMs > nowMs) {
            await pause(Math.max(1, dueMs - performance.now()));
            nowMs = performance.now();
          }
          const isBehind = performance.now() - dueMs > SEND_LAG_MAX_MS;
          if (isBehind || this.#busy.size >= IN_FLIGHT_MAX) {
            this.#record(this.#next++, dueMs, "unsent");
          } else this.#send(this.#next, dueMs);
        }
        fromMs += seconds * 1000;
      }
    });
  }

  /** Resolves once every request has ended. */
  async #measure(start: () => Promise<void>): Promise<Run> {
    this.#run = emptyRun();
    this.#startMs = performance.now();
    const sweep = setInterval(() => this.#giveUp(), SWEEP_MS);
    await start();
    if (this.#busy.size > 0) {
      const { promise, resolve } = Promise.withResolvers<void>();
      this.#onDrained = resolve;
      await promise;
      this.#onDrained = null;
    }
    clearInterval(sweep);
    return this.#run;
  }

  #open(slot: number, onSettled?: () => void): Connection {
    const index = slot % this.#ports.length;
    const socket = new RawSocket(this.#ports[index] ?? 0, {
      onData: (chunk) => this.#read(connection, chunk),
      onLost: () => this.#end(connection, "lost"),
      onSettled,
    });
    const [session, idle] = [this.#openSession(), this.#idle[index] ?? []];
    const connection: Connection = { socket, session, idle, pending: null, request: null };
    if (session.hello.length > 0) socket.write(session.hello);
    return connection;
  }

  #send(slot: number, dueMs: number, onEnd?: () => void): void {
    const idle = this.#idle[slot % this.#ports.length];
    let connection = idle?.pop();
    while (connection !== undefined && !connection.socket.isOpen) connection = idle?.pop();
    if (connection === undefined) this.#closeSpare();
    connection ??= this.#open(slot);
    const n = this.#next++;
    connection.request = onEnd === undefined ? { n, dueMs } : { n, dueMs, onEnd };
    this.#busy.add(connection);
    connection.socket.write(connection.session.request(n));
  }

  /** Connections that are idle at other ports count against the limit on open files too. */
  #closeSpare(): void {
    const open = this.#idle.reduce((sum, { length }) => sum + length, this.#busy.size);
    if (open < IN_FLIGHT_MAX) return;
    const idle = this.#idle.find(({ length }) => length > 0);
    idle?.pop()?.socket.close();
  }

  #read(connection: Connection, chunk: Buffer): void {
    let data = connection.pending === null ? chunk : Buffer.concat([connection.pending, chunk]);
    connection.pending = null;
    while (data.length > 0) {
      const message = connection.session.read(data);
      if (message === null) {
        connection.pending = data.buffer === chunk.buffer ? Buffer.from(data) : data;
        return;
      }
      data = data.subarray(message.bytes);
      if (message.reply !== undefined) connection.socket.write(message.reply);
      if (message.answered !== undefined) this.#answered(connection, message);
    }
  }

  #answered(connection: Connection, { answered, problem }: Message): void {
    if (connection.request === null) return;
    if (problem !== undefined) {
      const { problems } = this.#run;
      problems.indeterminate += problem.split('"indeterminate":true').length - 1;
      problems.notReady += problem.split('"code":"not_ready"').length - 1;
    }
    if (this.#keepsAlive) connection.idle.push(connection);
    else connection.socket.close();
    const isLate = performance.now() - connection.request.dueMs > this.#patienceMs;
    if (isLate) this.#end(connection, "late");
    else this.#end(connection, answered === true ? "ok" : "error");
  }

  #giveUp(): void {
    const oldestMs = performance.now() - this.#patienceMs;
    for (const connection of this.#busy) {
      if ((connection.request?.dueMs ?? 0) > oldestMs) return;
      connection.socket.close();
      this.#end(connection, "late");
    }
  }

  #end(connection: Connection, outcome: Sample["outcome"]): void {
    const { request } = connection;
    if (request === null) return;
    connection.request = null;
    this.#busy.delete(connection);
    this.#record(request.n, request.dueMs, outcome);
    request.onEnd?.();
    if (this.#busy.size === 0) this.#onDrained?.();
  }

  #record(n: number, dueMs: number, outcome: Sample["outcome"]): void {
    const tookMs = performance.now() - dueMs;
    this.#run.samples.push({ n, dueMs: dueMs - this.#startMs, tookMs, outcome });
  }
}
