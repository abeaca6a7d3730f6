/** Writers and watchers of Gyre and of etcd, on bare sockets, so that no client library affects the comparison. */
import { connect, type Socket } from "node:net";
import { openWire } from "../../test/support/wires.ts";
import { VALUE } from "../bulk/batches.ts";
import { type Connection, connectionsTo } from "../connections.ts";
import { EtcdConnection } from "../etcd/connection.ts";

export type StoreName = "gyre" | "etcd";

const HOST = "127.0.0.1";
/** Of the watched keys. A number and a full stop follow. */
const PREFIX = "watched-";
const WATCHED = /watched-(\d+)\./g;
/** More than a watched key or the name of an event, either of which may be split between two chunks. */
const OVERLAP_CHARS = 32;

/** Puts watched keys, one at a time. */
export class Writer {
  readonly #store: StoreName;
  readonly #connection: Connection;
  readonly #started: Promise<void>;

  constructor(store: StoreName, port: number) {
    this.#store = store;
    this.#connection = connectionsTo(
      [port],
      1,
      store === "gyre" ? "http" : "etcd",
    )[0] as Connection;
    this.#started = this.#connection.start();
  }

  async put(number: number): Promise<void> {
    await this.#started;
    const path = `${this.#store === "gyre" ? "/v1/kv/default/" : ""}${PREFIX}${number}.`;
    const ok = await new Promise((done) =>
      this.#connection.send({ method: "PUT", path, body: VALUE }, done),
    );
    if (!ok) throw new Error(`${this.#store} refuses a put`);
  }

  close(): void {
    this.#connection.stop();
  }
}

/** One process that watches those keys with their values, any number of times. */
export interface WatchClient {
  /** Resolves once the watch is established. `onKey` may get a number twice. */
  watch(onKey: (number: number) => void): Promise<void>;
  close(): void;
}

/** Each watch of Gyre has a connection of its own. Those of etcd share one stream. */
export function watchClient(store: StoreName, port: number): WatchClient {
  if (store === "etcd") {
    const connection = new EtcdConnection(port);
    return {
      watch: (onKey) => connection.watch(PREFIX, (key) => scan(key, onKey)),
      close: () => connection.close(),
    };
  }
  const sockets: Socket[] = [];
  return {
    watch: async (onKey) => void sockets.push(await watchGyre(port, onKey)),
    close: () => {
      for (const socket of sockets) socket.destroy();
    },
  };
}

function scan(text: string, onKey: (number: number) => void): void {
  for (const [, number] of text.matchAll(WATCHED)) onKey(Number(number));
}

function watchGyre(port: number, onKey: (number: number) => void): Promise<Socket> {
  const socket = connect({ host: HOST, port, noDelay: true });
  const path = `/v1/watch/default?prefix=${PREFIX}&values=true`;
  socket.write(openWire("http", HOST, 0).request({ method: "GET", path, body: "" }));
  let tail = "";
  return new Promise((resolve, reject) => {
    socket.on("error", reject);
    socket.on("close", () => reject(new Error("Gyre has closed a watch")));
    socket.on("data", (chunk: Buffer) => {
      const text = tail + chunk.toString("latin1");
      scan(text, onKey);
      tail = text.slice(-OVERLAP_CHARS);
      if (/^HTTP\/1\.1 [^2]/.test(text)) reject(new Error(`Gyre refuses a watch: ${text}`));
      else if (text.includes("event: sync")) resolve(socket);
    });
  });
}
