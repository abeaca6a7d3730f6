/** Whole nodes in virtual time, and readers that parse the raw stream of `GET /v1/watch`. */

import type { NodeConfig } from "../../src/config/node-config.ts";
import type { GyreNode } from "../../src/node.ts";
import { DistantCluster } from "./distant-cluster.ts";

export interface StreamEvent {
  readonly type: string;
  readonly id: string | undefined;
  readonly data: Readonly<Record<string, unknown>>;
  readonly atMs: number;
}

export class StreamReader {
  readonly events: StreamEvent[] = [];
  comments = 0;
  isClosed = false;
  readonly #reader: ReadableStreamDefaultReader<Uint8Array>;
  readonly #nowMs: () => number;
  #paused: PromiseWithResolvers<void> | null = null;
  #seen = 0;

  constructor(response: Response, nowMs: () => number) {
    this.#reader = (response.body as ReadableStream<Uint8Array>).getReader();
    this.#nowMs = nowMs;
    void this.#read();
  }

  get lastId(): string {
    return this.events.findLast(({ id }) => id !== undefined)?.id ?? "";
  }

  of(type: string): StreamEvent[] {
    return this.events.filter((event) => event.type === type);
  }

  /** The events since the last call, without marks: `put a`, `delete a`, `reset`, `end not_ready`. */
  news(): string[] {
    const fresh = this.events.slice(this.#seen).filter(({ type }) => type !== "sync");
    this.#seen = this.events.length;
    return fresh.map(({ type, data }) => `${type} ${data["key"] ?? data["code"] ?? ""}`.trim());
  }

  /** Takes effect after the read that is under way. */
  pause(): void {
    this.#paused = Promise.withResolvers();
  }

  resume(): void {
    this.#paused?.resolve();
  }

  close(): Promise<void> {
    return this.#reader.cancel();
  }

  async #read(): Promise<void> {
    for (let read = await this.#reader.read(); !read.done; read = await this.#reader.read()) {
      for (const block of new TextDecoder().decode(read.value).split("\n\n").slice(0, -1)) {
        const field = (name: string) => new RegExp(`^${name}: ?(.*)$`, "m").exec(block)?.[1];
        const [type, id, atMs] = [field("event"), field("id"), this.#nowMs()];
        if (type === undefined) this.comments++;
        else this.events.push({ type, id, data: JSON.parse(field("data") ?? ""), atMs });
      }
      await this.#paused?.promise;
    }
    this.isClosed = true;
  }
}

interface WatchOptions {
  readonly accept?: string;
  readonly at?: number;
  readonly id?: string;
  readonly namespace?: string;
  readonly token?: string;
}

export class WatchCluster {
  readonly nodes: DistantCluster;

  /** Each node is in a region of its own. */
  static async start(count = 3, config: Partial<NodeConfig> = {}, roundTripMs = 10) {
    const regions = ["eu", "us", "ap", "sa", "af"].slice(0, count);
    return new WatchCluster(await DistantCluster.start(regions, roundTripMs, config));
  }

  constructor(nodes: DistantCluster) {
    this.nodes = nodes;
  }

  node(at: number): GyreNode {
    return this.nodes.live.nodes[at] as GyreNode;
  }

  pass(ms: number): Promise<void> {
    return this.nodes.pass(ms);
  }

  /** Needs no token. @throws Error unless it succeeds */
  async send(method: string, target: string, body?: string | object, at = 0): Promise<Response> {
    const isJson = typeof body === "object";
    const request = new Request(this.nodes.live.url + target, {
      method,
      headers: { "content-type": isJson ? "application/json" : "text/plain" },
      body: isJson ? JSON.stringify(body) : (body ?? null),
    });
    const sent = Promise.resolve(this.node(at).fetch(request, { isHost: true }));
    const response = await this.nodes.settle(sent);
    if (!response.ok) throw new Error(await response.text());
    return response;
  }

  put(key: string, value = "v", at = 0): Promise<Response> {
    return this.send("PUT", `/v1/kv/default/${key}`, value, at);
  }

  request(query: string, options: WatchOptions = {}): Promise<Response> {
    const { at = 0, id, namespace = "default", token, accept } = options;
    const headers = {
      ...(accept !== undefined && { accept }),
      ...(id !== undefined && { "last-event-id": id }),
      ...(token !== undefined && { authorization: `Bearer ${token}` }),
    };
    return this.nodes.live.fetch(`/v1/watch/${namespace}?${query}`, { headers }, at);
  }

  async open(query: string, options: WatchOptions = {}): Promise<StreamReader> {
    const response = await this.request(query, options);
    if (!response.ok) throw new Error(await response.text());
    return new StreamReader(response, () => this.nodes.clock.monotonicMs());
  }

  /** Resolves at the first mark. */
  async watch(query: string, options: WatchOptions = {}): Promise<StreamReader> {
    const reader = await this.nodes.settle(this.open(query, options));
    await this.nodes.clock.runUntil(() => reader.of("sync").length > 0, 9_000, "the first mark");
    return reader;
  }

  metric(name: string): Promise<number> {
    return this.nodes.total(`gyre_${name}`);
  }

  stop(): Promise<void> {
    return this.nodes.settle(this.nodes.live.stop());
  }
}
