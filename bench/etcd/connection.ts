/**
 * A connection to one member of etcd, used as etcd's own clients use theirs: any number of calls are in flight, those
 * that are ready together go out in one write, and all watches share one stream. Every benchmark asks etcd through it.
 */
import { connect } from "node:net";
import process from "node:process";
import { createWatch, type EtcdRequest, readWatch, WATCH_PATH } from "./messages.ts";
import { EtcdSession, type Listener } from "./session.ts";

interface Socket {
  /** Waits for the handshake if need be. */
  write(bytes: Buffer): void;
  close(): void;
}

/** Opens a socket to loopback. `onLost` is not called after `close`. */
type Dial = (port: number, events: { onData(chunk: Buffer): void; onLost(): void }) => Socket;

type OnKey = (key: string) => void;

const HOST = "127.0.0.1";

/** A lost connection ends the benchmark. */
const dialOrThrow: Dial = (port, { onData }) => {
  const socket = connect({ host: HOST, port, noDelay: true });
  const fail = (cause?: Error): never => {
    throw new Error(`Lost the connection to etcd on port ${port}`, { cause });
  };
  socket.on("data", onData).on("error", fail).on("end", fail);
  return { write: (bytes) => socket.write(bytes), close: () => socket.destroy() };
};

export class EtcdConnection {
  readonly #session: EtcdSession;
  readonly #socket: Socket;
  /** The watches that etcd has not yet confirmed, oldest first. */
  readonly #unconfirmed: { readonly onKey: OnKey; readonly confirm: () => void }[] = [];
  readonly #watches = new Map<number, OnKey>();
  #watchStream: number | null = null;
  #isFlushDue = false;
  #isOpen = true;

  constructor(port: number, dial = dialOrThrow) {
    this.#session = new EtcdSession(`${HOST}:${port}`);
    this.#socket = dial(port, {
      onData: (chunk) => {
        this.#session.receive(chunk);
        this.#flushSoon();
      },
      onLost: () => {
        this.#isOpen = false;
        this.#session.abort();
      },
    });
    this.#flushSoon();
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Calls in flight never end. */
  close(): void {
    this.#isOpen = false;
    this.#socket.close();
  }

  /** Returns a function that gives the call up. */
  call({ path, fields }: EtcdRequest, listener: Listener): () => void {
    const stream = this.#session.open(path, listener);
    this.#session.send(stream, fields, true);
    this.#flushSoon();
    return () => {
      this.#session.cancel(stream);
      this.#flushSoon();
    };
  }

  /** Resolves with the response, or with null if the call fails or `signal` gives it up. */
  ask(request: EtcdRequest, signal?: AbortSignal): Promise<Buffer | null> {
    return new Promise((resolve) => {
      let response: Buffer | null = null;
      const cancel = this.call(request, {
        onMessage: (message) => {
          response = message;
        },
        onEnd: () => resolve(response),
      });
      signal?.addEventListener("abort", () => {
        cancel();
        resolve(null);
      });
    });
  }

  /** Resolves once the watch is established. If etcd ends a watch, that ends the benchmark. */
  watch(prefix: string, onKey: OnKey): Promise<void> {
    this.#watchStream ??= this.#session.open(WATCH_PATH, {
      onMessage: (message) => this.#dispatch(message),
      onEnd: () => {
        throw new Error("etcd has ended a stream of watches");
      },
    });
    this.#session.send(this.#watchStream, createWatch(prefix), false);
    this.#flushSoon();
    return new Promise((confirm) => this.#unconfirmed.push({ onKey, confirm }));
  }

  #dispatch(message: Buffer): void {
    const { id, isCreated, isCanceled, changed } = readWatch(message);
    if (isCanceled) throw new Error(`etcd has canceled watch ${id}`);
    const created = isCreated ? this.#unconfirmed.shift() : undefined;
    if (created !== undefined) {
      this.#watches.set(id, created.onKey);
      created.confirm();
    }
    for (const { key } of changed) this.#watches.get(id)?.(key);
  }

  #flushSoon(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    process.nextTick(() => {
      this.#isFlushDue = false;
      const output = this.#session.takeOutput();
      if (this.#isOpen && output.length > 0) this.#socket.write(output);
    });
  }
}
