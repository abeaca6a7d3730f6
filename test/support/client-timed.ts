/** Scripted servers that take their time, on a virtual clock, and a record of what clients send them. */
import { expect } from "bun:test";
import { type ClientOptions, createClient, type GyreClient } from "../../src/client/client.ts";
import { BATCHING, type Batching } from "../../src/client/contract/batching.ts";
import type { ClientWorld } from "../../src/client/contract/http.ts";
import { unlessAborted } from "../../src/client/transport/signals.ts";
import { FORCED_BACKLOG } from "./client-batching.ts";
import { VirtualClock } from "./virtual-clock.ts";

export interface Seen {
  readonly url: URL;
  readonly init: RequestInit;
  /** Of a batch. */
  readonly ops: readonly { readonly op: string; readonly key: string }[] | undefined;
  readonly atMs: number;
}

export type TestOptions = Partial<ClientOptions> & { readonly [BATCHING]?: Batching | undefined };

export const [A, B, C] = ["http://a", "http://b", "http://c"];
export const NOT_SENT = { name: "GyreConnectionError", maybeSent: false };

export function succeed({ init, ops }: Seen): Response {
  const found = { status: 200, value: btoa("1"), contentType: "text/plain" };
  if (ops)
    return Response.json({
      results: ops.map(({ op }) => (op === "get" ? found : { status: 204 })),
    });
  return init.method === "POST" || init.method === "GET"
    ? new Response("1", { headers: { "gyre-siblings": "1" } })
    : new Response(null, { status: 204 });
}

export function problem(status: number, code: string, more = {}): Response {
  return Response.json({ type: `/docs#${code}`, code, detail: code, ...more }, { status });
}

export function times<T>(count: number, call: (key: string, index: number) => T): T[] {
  return Array.from({ length: count }, (_, i) => call(`k${i}`, i));
}

export class TimedNet {
  readonly clock: VirtualClock = new VirtualClock();
  readonly seen: Seen[] = [];
  inFlightMax = 0;
  delayOf: (request: Seen) => number = () => 150;
  respond: (request: Seen) => Response = succeed;
  #inFlight = 0;

  readonly world: ClientWorld = {
    sendsOnce: true,
    nowMs: () => this.clock.monotonicMs(),
    sleep: (ms) => new Promise((resolve) => this.clock.after(ms, resolve)),
    chance: () => 0.5,
    timeout: (ms) => {
      const controller = new AbortController();
      this.clock.after(ms, () => controller.abort(new DOMException("timed out", "TimeoutError")));
      return controller.signal;
    },
    fetch: async (url, init) => {
      const ops = url.includes("/v1/batch/") ? JSON.parse(String(init.body)).ops : undefined;
      const request = { url: new URL(url), init, ops, atMs: this.clock.monotonicMs() };
      this.seen.push(request);
      this.inFlightMax = Math.max(this.inFlightMax, ++this.#inFlight);
      const delay = this.world.sleep(this.delayOf(request));
      await unlessAborted(delay, init.signal ?? undefined).finally(() => this.#inFlight--);
      return this.respond(request);
    },
  };

  /** Its `fetch` counts as the runtime's own, unless the options say otherwise. */
  client(options: TestOptions = {}): GyreClient {
    const all = { endpoints: A, world: this.world, [BATCHING]: "backlog", ...options };
    return createClient(all);
  }

  /** Has one connection, and batches every call that waits. */
  batchingClient(options: TestOptions = {}): GyreClient {
    return this.client({ ...FORCED_BACKLOG, ...options });
  }

  /** The errors of the calls, with undefined for a success. */
  async errorsOf(calls: readonly Promise<unknown>[]): Promise<unknown[]> {
    let errors: unknown[] | undefined;
    void Promise.allSettled(calls).then((all) => {
      errors = all.map((each) => (each.status === "rejected" ? each.reason : undefined));
    });
    await this.clock.runUntil(() => errors !== undefined, 120_000, "the calls");
    return errors ?? [];
  }

  async succeeds(calls: readonly Promise<unknown>[]): Promise<void> {
    expect((await this.errorsOf(calls)).filter(Boolean).slice(0, 1)).toEqual([]);
  }

  /** Of each request: the number of its operations, or 1. */
  sizes(): number[] {
    return this.seen.map(({ ops }) => ops?.length ?? 1);
  }

  get batches(): Seen[] {
    return this.seen.filter(({ ops }) => ops);
  }
}
