/** Writers and watchers of Gyre and of etcd, on bare sockets, so that no client library affects the comparison. */
import { connect, type Socket } from "node:net";
import { etcdWatchWire, openWire, type Read, type Wire } from "../../test/support/wires.ts";
import { VALUE } from "../bulk/batches.ts";

export type StoreName = "gyre" | "etcd";

const HOST = "127.0.0.1";
/** Of the watched keys. A number and a full stop follow. */
const PREFIX = "watched-";
const WATCHED = /watched-(\d+)\./g;
/** More than a watched key or the name of an event, either of which may be split between two chunks. */
const OVERLAP_CHARS = 32;

/** Feeds the socket's data to the wire, and sends the replies that its protocol asks for. */
function drive(socket: Socket, wire: Wire, onRead?: (read: Read) => void): void {
  let unread: Buffer = Buffer.alloc(0);
  socket.write(wire.hello);
  socket.on("data", (chunk: Buffer) => {
    unread = unread.length === 0 ? chunk : Buffer.concat([unread, chunk]);
    for (let read = wire.read(unread); read !== null; read = wire.read(unread)) {
      unread = unread.subarray(read.bytes);
      if (read.reply !== undefined) socket.write(read.reply);
      onRead?.(read);
    }
  });
}

/** Puts watched keys, one at a time. */
export class Writer {
  readonly #socket: Socket;
  readonly #wire: Wire;
  readonly #path: string;
  #waiting: PromiseWithResolvers<void> | null = null;

  constructor(store: StoreName, port: number) {
    this.#socket = connect({ host: HOST, port, noDelay: true });
    this.#wire = openWire(store === "gyre" ? "http" : "etcd", HOST, 0);
    this.#path = store === "gyre" ? `/v1/kv/default/${PREFIX}` : PREFIX;
    drive(this.#socket, this.#wire, ({ answered }) => {
      if (answered === true) this.#waiting?.resolve();
      if (answered === false) this.#waiting?.reject(new Error(`${store} refuses a put`));
    });
    this.#socket.on("close", () => this.#waiting?.reject(new Error(`${store} has disconnected`)));
  }

  put(number: number): Promise<void> {
    this.#waiting = Promise.withResolvers();
    const path = `${this.#path}${number}.`;
    this.#socket.write(this.#wire.request({ method: "PUT", path, body: VALUE }));
    return this.#waiting.promise;
  }

  close(): void {
    this.#socket.destroy();
  }
}

/**
 * Watches those keys with their values, on a connection of its own. Resolves with the socket once the watch is
 * established. `onKey` may get a number twice.
 */
export function watch(
  store: StoreName,
  port: number,
  onKey: (number: number) => void,
): Promise<Socket> {
  const socket = connect({ host: HOST, port, noDelay: true });
  let tail = "";
  const scan = (chunk: Buffer): string => {
    const text = tail + chunk.toString("latin1");
    for (const [, number] of text.matchAll(WATCHED)) onKey(Number(number));
    tail = text.slice(-OVERLAP_CHARS);
    return text;
  };
  return new Promise((resolve, reject) => {
    socket.on("error", reject);
    socket.on("close", () => reject(new Error(`${store} has closed a watch`)));
    if (store === "etcd") {
      const wire = etcdWatchWire(HOST, (message) => {
        scan(message);
        resolve(socket);
      });
      drive(socket, wire);
      socket.write(wire.request({ method: "GET", path: PREFIX, body: "" }));
      return;
    }
    const path = `/v1/watch/default?prefix=${PREFIX}&values=true`;
    socket.write(openWire("http", HOST, 0).request({ method: "GET", path, body: "" }));
    socket.on("data", (chunk: Buffer) => {
      const text = scan(chunk);
      if (/^HTTP\/1\.1 [^2]/.test(text)) reject(new Error(`Gyre refuses a watch: ${text}`));
      else if (text.includes("event: sync")) resolve(socket);
    });
  });
}
