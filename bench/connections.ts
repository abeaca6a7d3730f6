/** How bench/load.ts reaches a server: with a socket for each request in flight, or with one for all of them. */
import { connect, type Socket } from "node:net";
import process from "node:process";
import type { Asked, Wire } from "../test/support/wires.ts";
import type { EtcdSession } from "./etcd-session.ts";

export interface Connection {
  start(): Promise<void>;
  stop(): void;
  send(asked: Asked, done: (ok: boolean) => void): void;
}

/** At most one request in flight. */
export class SerialConnection implements Connection {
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

/** Any number of requests to etcd in flight. Those that are ready together go out in one write, as in gRPC for Go. */
export class MultiplexedConnection implements Connection {
  readonly #session: EtcdSession;
  readonly #port: number;
  #socket: Socket | null = null;
  #isFlushDue = false;

  constructor(session: EtcdSession, port: number) {
    this.#session = session;
    this.#port = port;
  }

  async start(): Promise<void> {
    this.#socket = await open(this.#port, (chunk) => {
      this.#session.receive(chunk);
      this.#flushSoon();
    });
    this.#flushSoon();
  }

  stop(): void {
    this.#socket?.destroy();
    this.#socket = null;
  }

  send({ path, body }: Asked, done: (ok: boolean) => void): void {
    this.#session.call(path, body, done);
    this.#flushSoon();
  }

  #flushSoon(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    process.nextTick(() => {
      this.#isFlushDue = false;
      const output = this.#session.takeOutput();
      if (output.length > 0) this.#socket?.write(output);
    });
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
