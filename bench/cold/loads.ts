/** The clients. They check every value, and throw if one is wrong. */
import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { type Contents, keyAt, valueFor } from "../direct-fill.ts";
import { RawSocket } from "../overload/raw-socket.ts";

export const LOADS = ["gets", "batches", "lists", "puts"] as const;
export type LoadName = (typeof LOADS)[number];

const CONNECTIONS: Readonly<Record<LoadName, number>> = {
  gets: 64,
  batches: 1,
  lists: 1,
  puts: 64,
};
const KEYS_PER_REQUEST = 100;
const PROBE_PAUSE_MS = 5;
/** One put in this many is read back. */
const READ_BACK_EVERY = 20;

interface Done {
  /** Keys that were read or written. */
  keys: number;
  failures: number;
}

/** A node may refuse work. Any other unexpected status is a wrong result. */
const isRefusal = (status: number): boolean => status === 429 || status >= 503;

/** One request at a time. `fetch` would take more processor time than the node. */
class Connection {
  readonly port: number;
  readonly socket: RawSocket;
  #text = "";
  #response = Promise.withResolvers<{ readonly status: number; readonly body: string }>();

  constructor(port: number) {
    this.port = port;
    this.socket = new RawSocket(port, {
      onData: (chunk) => this.#read(chunk),
      onLost: () => assert.fail(`Lost the connection to port ${port}`),
    });
  }

  /** Puts the value, or expects to get it. Returns the number of keys done: 0 if the node refuses. */
  async send(method: "GET" | "PUT", key: string, valueBytes: number): Promise<number> {
    const value = valueFor(key, valueBytes);
    const head = `${method} /v1/kv/default/${key} HTTP/1.1\r\nhost: 127.0.0.1:${this.port}\r\n`;
    const rest = method === "PUT" ? `content-length: ${valueBytes}\r\n\r\n${value}` : "\r\n";
    this.#response = Promise.withResolvers();
    this.socket.write(Buffer.from(head + rest));
    const { status, body } = await this.#response.promise;
    if (isRefusal(status)) return 0;
    assert.ok(
      method === "PUT" ? status === 204 : body === value,
      `${method} ${key}: wrong response (${status})`,
    );
    return 1;
  }

  #read(chunk: Buffer): void {
    const text = this.#text + chunk.toString("latin1");
    const bodyAt = text.indexOf("\r\n\r\n") + 4;
    const bodyBytes = Number(/content-length: (\d+)/i.exec(text)?.[1] ?? 0);
    const isWhole = bodyAt >= 4 && text.length >= bodyAt + bodyBytes;
    this.#text = isWhole ? "" : text;
    if (isWhole)
      this.#response.resolve({ status: Number(text.slice(9, 12)), body: text.slice(bodyAt) });
  }
}

export class Loads {
  /** Puts of new keys that were acknowledged. */
  keysAdded = 0;
  readonly #ports: readonly number[];
  readonly #contents: Contents;
  readonly #toReadBack: string[] = [];
  #nextIndex: number;

  constructor(ports: readonly number[], contents: Contents) {
    this.#ports = ports;
    this.#contents = contents;
    this.#nextIndex = contents.keys;
  }

  async run(name: LoadName, seconds: number): Promise<Done> {
    const done: Done = { keys: 0, failures: 0 };
    const endMs = performance.now() + seconds * 1000;
    const client = async (index: number): Promise<void> => {
      const connection = this.#connect(index);
      // These use `fetch`, and the node would close the idle socket.
      if (name === "batches" || name === "lists") connection.socket.close();
      while (performance.now() < endMs) {
        const keys = await this.#request(name, connection);
        done.keys += keys;
        if (keys === 0) done.failures++;
      }
      connection.socket.close();
    };
    await Promise.all(Array.from({ length: CONNECTIONS[name] }, (_, index) => client(index)));
    return done;
  }

  /**
   * Gets one cached key from each node until `work` ends, and adds the latencies to that node's list in `timesMs`. That
   * of a refusal is infinite.
   */
  async probe<Result>(timesMs: readonly number[][], work: () => Promise<Result>): Promise<Result> {
    const connections = timesMs.map((_, node) => this.#connect(node));
    await Promise.all(connections.map((connection) => this.#get(connection, keyAt(0))));
    let isOver = false;
    const result = work().finally(() => {
      isOver = true;
    });
    const probeNode = async (connection: Connection, node: number): Promise<void> => {
      while (!isOver) {
        const sentMs = performance.now();
        const keys = await this.#get(connection, keyAt(0));
        timesMs[node]?.push(keys === 0 ? Number.POSITIVE_INFINITY : performance.now() - sentMs);
        await pause(PROBE_PAUSE_MS);
      }
      connection.socket.close();
    };
    await Promise.all(connections.map(probeNode));
    return result;
  }

  async readBack(): Promise<void> {
    const connection = this.#connect(0);
    for (const key of this.#toReadBack)
      assert.equal(await this.#get(connection, key), 1, `GET ${key} was refused`);
    connection.socket.close();
  }

  #connect(index: number): Connection {
    return new Connection(this.#ports[index % this.#ports.length] ?? 0);
  }

  #anyKey(): string {
    return keyAt(Math.floor(Math.random() * this.#contents.keys));
  }

  #request(name: LoadName, connection: Connection): Promise<number> {
    if (name === "gets") return this.#get(connection, this.#anyKey());
    if (name === "puts") return this.#put(connection);
    const url = `http://127.0.0.1:${connection.port}`;
    return name === "batches" ? this.#batch(url) : this.#list(url);
  }

  #get(connection: Connection, key: string): Promise<number> {
    return connection.send("GET", key, this.#contents.valueBytes);
  }

  async #put(connection: Connection): Promise<number> {
    const index = this.#nextIndex++;
    const keys = await connection.send("PUT", keyAt(index), this.#contents.valueBytes);
    this.keysAdded += keys;
    if (keys > 0 && index % READ_BACK_EVERY === 0) this.#toReadBack.push(keyAt(index));
    return keys;
  }

  async #batch(url: string): Promise<number> {
    // A batch may name each key only once.
    const keys = new Set(Array.from({ length: KEYS_PER_REQUEST }, () => this.#anyKey()));
    const ops = [...keys].map((key) => ({ op: "get", key }));
    const response = await fetch(`${url}/v1/batch/default`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ ops }),
    });
    const { results } = (await response.json()) as {
      results: { status: number; value?: string }[];
    };
    if (isRefusal(response.status)) return 0;
    assert.equal(response.status, 200);
    const served = ops
      .map(({ key }, at) => ({ key, ...results[at] }))
      .filter(({ status = 0 }) => !isRefusal(status));
    for (const { key, value } of served)
      assert.equal(value, btoa(valueFor(key, this.#contents.valueBytes)));
    return served.length;
  }

  async #list(url: string): Promise<number> {
    const start = this.#anyKey();
    const response = await fetch(`${url}/v1/keys/default?start=${start}&limit=${KEYS_PER_REQUEST}`);
    const { keys } = (await response.json()) as { keys: { name: string; size: number }[] };
    if (isRefusal(response.status)) return 0;
    for (const [at, { name, size }] of keys.entries()) {
      const isInOrder = at === 0 ? name === start : name > (keys[at - 1]?.name ?? "");
      assert.ok(isInOrder && size === this.#contents.valueBytes, `The list from ${start} is wrong`);
    }
    return keys.length;
  }
}
