/** How the requests of clients.ts reach each store, and what becomes of a connection when its client gives up. */
import { setTimeout as pause } from "node:timers/promises";
import { EtcdConnection } from "../etcd/connection.ts";
import { RawSocket } from "./raw-socket.ts";
import { etcdRequestsOf, type Session, sessionOf, type Workload } from "./workload.ts";

/** `problem` is the body of a response that reports an error. */
type OnEnd = (outcome: "ok" | "error" | "lost", problem?: string) => void;

export interface Transport {
  /** Opens the connections of that many clients, spread over the ports. */
  connect(clients: number): Promise<void>;
  /** Sends request `n` to the port at `index`. Returns a function that gives it up, after which `onEnd` is not called. */
  send(index: number, n: number, onEnd: OnEnd): () => void;
  /** REQUIRES: no request is in flight. */
  close(): void;
}

/** Below the usual limits on open files and ephemeral ports. */
export const IN_FLIGHT_MAX = 16_000;
/** Below the servers' listen backlogs. */
const CONNECTS_AT_ONCE = 100;
/** Lets the server accept those connections. */
const ACCEPT_MS = 20;

/** Without `keepsAlive`, each request opens a connection of its own, to either store. */
export function transportOf(workload: Workload, keepsAlive: boolean): Transport {
  return new (workload.store === "gyre" ? HttpPool : EtcdChannels)(workload, keepsAlive);
}

interface Connection {
  readonly socket: RawSocket;
  readonly idle: Connection[];
  pending: Buffer | null;
  onEnd: OnEnd | null;
}

/**
 * Each request in flight has a connection of its own, as HTTP/1.1 needs. A client that gives up closes its connection,
 * and a request that finds no idle connection opens one.
 */
class HttpPool implements Transport {
  readonly #ports: readonly number[];
  readonly #session: Session;
  readonly #keepsAlive: boolean;
  /** One stack per port. */
  readonly #idle: readonly Connection[][];
  #busy = 0;

  constructor(workload: Workload, keepsAlive: boolean) {
    this.#ports = workload.ports;
    this.#session = sessionOf(workload);
    this.#keepsAlive = keepsAlive;
    this.#idle = workload.ports.map(() => []);
  }

  async connect(clients: number): Promise<void> {
    const open = (slot: number) =>
      new Promise<void>((resolve) => {
        const connection = this.#open(slot % this.#ports.length, resolve);
        connection.idle.push(connection);
      });
    for (let first = 0; first < clients; first += CONNECTS_AT_ONCE) {
      const length = Math.min(CONNECTS_AT_ONCE, clients - first);
      await Promise.all(Array.from({ length }, (_, i) => open(first + i)));
      await pause(ACCEPT_MS);
    }
  }

  send(index: number, n: number, onEnd: OnEnd): () => void {
    const connection = this.#take(index);
    connection.onEnd = onEnd;
    this.#busy++;
    connection.socket.write(this.#session.request(n));
    return () => {
      connection.socket.close();
      this.#release(connection);
    };
  }

  close(): void {
    for (const idle of this.#idle) for (const { socket } of idle.splice(0)) socket.close();
  }

  #take(index: number): Connection {
    const idle = this.#idle[index] ?? [];
    for (let connection = idle.pop(); connection !== undefined; connection = idle.pop()) {
      if (connection.socket.isOpen) return connection;
    }
    // Connections that are idle at other ports count against the limit on open files too.
    const open = this.#idle.reduce((sum, { length }) => sum + length, this.#busy);
    const spare = open < IN_FLIGHT_MAX ? undefined : this.#idle.find(({ length }) => length > 0);
    spare?.pop()?.socket.close();
    return this.#open(index);
  }

  #open(index: number, onSettled?: () => void): Connection {
    const socket = new RawSocket(this.#ports[index] ?? 0, {
      onData: (chunk) => this.#read(connection, chunk),
      onLost: () => this.#release(connection)?.("lost"),
      onSettled,
    });
    const idle = this.#idle[index] ?? [];
    const connection: Connection = { socket, idle, pending: null, onEnd: null };
    return connection;
  }

  #read(connection: Connection, chunk: Buffer): void {
    if (connection.onEnd === null) return;
    const data = connection.pending === null ? chunk : Buffer.concat([connection.pending, chunk]);
    const response = this.#session.read(data);
    if (response === null) {
      connection.pending = data === chunk ? Buffer.from(data) : data;
      return;
    }
    connection.pending = null;
    if (this.#keepsAlive) connection.idle.push(connection);
    else connection.socket.close();
    this.#release(connection)?.(response.answered ? "ok" : "error", response.problem);
  }

  /** Returns the callback of the connection's request, if it has one. */
  #release(connection: Connection): OnEnd | null {
    const { onEnd } = connection;
    connection.onEnd = null;
    if (onEnd !== null) this.#busy--;
    return onEnd;
  }
}

/** All clients share one connection to each member. One that gives up cancels only its call. */
class EtcdChannels implements Transport {
  readonly #ports: readonly number[];
  readonly #requestOf: ReturnType<typeof etcdRequestsOf>;
  readonly #keepsAlive: boolean;
  /** By the index of the port. */
  readonly #shared = new Map<number, EtcdConnection>();

  constructor(workload: Workload, keepsAlive: boolean) {
    this.#ports = workload.ports;
    this.#requestOf = etcdRequestsOf(workload);
    this.#keepsAlive = keepsAlive;
  }

  async connect(): Promise<void> {
    for (const index of this.#ports.keys()) this.#take(index);
    await pause(ACCEPT_MS);
  }

  send(index: number, n: number, onEnd: OnEnd): () => void {
    const connection = this.#take(index);
    const cancel = connection.call(this.#requestOf(n), {
      onEnd: (hasSucceeded) => {
        const failure = connection.isOpen ? "error" : "lost";
        if (!this.#keepsAlive) connection.close();
        onEnd(hasSucceeded ? "ok" : failure);
      },
    });
    return this.#keepsAlive ? cancel : () => connection.close();
  }

  close(): void {
    for (const connection of this.#shared.values()) connection.close();
  }

  #take(index: number): EtcdConnection {
    const shared = this.#shared.get(index);
    if (shared?.isOpen === true) return shared;
    const port = this.#ports[index] ?? 0;
    const connection = new EtcdConnection(port, (to, events) => new RawSocket(to, events));
    if (this.#keepsAlive) this.#shared.set(index, connection);
    return connection;
  }
}
