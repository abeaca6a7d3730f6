/** How bench/load.ts reaches a server: with a socket for each request in flight, or with one for all of them. */
import { connect, type Socket } from "node:net";
import { type Asked, openWire, type Wire, type WireName } from "../test/support/wires.ts";
import { ETCD_CALLERS } from "./etcd/callers.ts";
import { EtcdConnection } from "./etcd/connection.ts";

export type Protocol = WireName | keyof typeof ETCD_CALLERS;

/** Has at most one request in flight. */
export interface Connection {
  start(): Promise<void>;
  stop(): void;
  send(asked: Asked, done: (ok: boolean) => void): void;
}

/** Assigns them to the ports round robin. Those to the same member of etcd share a socket. */
export function connectionsTo(
  ports: readonly number[],
  count: number,
  wire: Protocol,
): Connection[] {
  const shared = new Map<number, EtcdConnection>();
  return Array.from({ length: count }, (_, i): Connection => {
    const port = ports[i % ports.length] ?? 0;
    if (wire === "http" || wire === "nats")
      return new SerialConnection(openWire(wire, `127.0.0.1:${port}`, i), port);
    const member = shared.get(port) ?? new EtcdConnection(port);
    shared.set(port, member);
    return {
      start: async () => undefined,
      stop: () => member.close(),
      send: ETCD_CALLERS[wire](member),
    };
  });
}

class SerialConnection implements Connection {
  readonly #wire: Wire;
  readonly #port: number;
  #done: ((ok: boolean) => void) | null = null;
  #socket: Socket | null = null;
  #pending: Buffer | null = null;

  constructor(wire: Wire, port: number) {
    this.#wire = wire;
    this.#port = port;
  }

  async start(): Promise<void> {
    this.#socket = await open(this.#port, (chunk) => this.#read(chunk));
    if (this.#wire.hello.length > 0) this.#socket.write(this.#wire.hello);
  }

  stop(): void {
    this.#socket?.destroy();
  }

  send(asked: Asked, done: (ok: boolean) => void): void {
    this.#done = done;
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
      if (read.answered !== undefined) this.#done?.(read.answered);
    }
  }
}

/** A connection that is lost later ends the benchmark. */
async function open(port: number, onData: (chunk: Buffer) => void): Promise<Socket> {
  const socket = connect({ host: "127.0.0.1", port, noDelay: true });
  await new Promise<void>((resolve, reject) => {
    socket.once("connect", resolve);
    socket.once("error", reject);
  });
  socket.on("data", onData);
  socket.on("error", (error) => {
    throw new Error(`Lost the connection to port ${port}`, { cause: error });
  });
  socket.on("end", () => {
    throw new Error(`The server on port ${port} ended the connection`);
  });
  return socket;
}
