/** A client whose servers and timers are scripted by the test. */
import { createClient } from "../../../../src/client/client.ts";
import type { ClientOptions, GyreClient } from "../../../../src/client/contract/types.ts";

export const [A, B, C] = ["http://a", "http://b", "http://c"] as const;

export const RESET = frame("reset", {});

export function frame(type: string, data: object, id?: string): string {
  return `event: ${type}\n${id ? `id: ${id}\n` : ""}data: ${JSON.stringify(data)}\n\n`;
}

export function put(key: string, text: string, fields: object = {}): string {
  const value = Buffer.from(text).toString("base64");
  const head = { etag: `"${text}"`, size: text.length, contentType: "text/plain", siblings: 1 };
  return frame("put", { key, ...head, value, ...fields });
}

export function sync(id: string, atMs = 0): string {
  return frame("sync", { atMs }, id);
}

export function problem(status: number, code: string): object {
  return { type: `/docs#${code}`, status, code, detail: `It is ${code}` };
}

export function refusal(status: number, code: string, headers: HeadersInit = {}): Response {
  return Response.json(problem(status, code), { status, headers });
}

/** Like the body of an embedded node, it ignores the request's signal. */
export class Stream {
  isCancelled = false;
  readonly response: Response;
  #controller: ReadableStreamDefaultController<Uint8Array> | undefined;

  constructor(...chunks: readonly (string | Uint8Array)[]) {
    const body = new ReadableStream<Uint8Array>({
      start: (controller) => {
        this.#controller = controller;
      },
      cancel: () => {
        this.isCancelled = true;
      },
    });
    this.response = new Response(body, { headers: { "content-type": "text/event-stream" } });
    for (const chunk of chunks) this.#enqueue(chunk);
  }

  #enqueue(chunk: string | Uint8Array): void {
    this.#controller?.enqueue(typeof chunk === "string" ? Buffer.from(chunk) : chunk);
  }

  async send(...frames: readonly string[]): Promise<void> {
    this.#enqueue(frames.join(""));
    await settle();
  }

  close(): this {
    this.#controller?.close();
    return this;
  }

  async break(): Promise<void> {
    this.#controller?.error(new Error("reset by peer"));
    await settle();
  }
}

export function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

type Reply = Stream | Response | Error;

export class Script {
  readonly client: GyreClient;
  readonly requests: { readonly url: URL; readonly headers: Headers }[] = [];
  readonly timers = new Set<{ readonly dueMs: number; readonly fire: () => void }>();
  nowMs = 0;
  chance = 0;

  /** Each request takes the next reply. After the last one, connections are refused. */
  constructor(replies: readonly Reply[], options: Partial<ClientOptions> = {}) {
    const fetch = async (url: string, init: RequestInit): Promise<Response> => {
      const reply = replies[this.requests.length] ?? new Error("refused");
      this.requests.push({ url: new URL(url), headers: new Headers(init.headers) });
      await settle();
      if (reply instanceof Error) throw reply;
      return reply instanceof Stream ? reply.response : reply;
    };
    const sleep = (delayMs: number, signal?: AbortSignal): Promise<void> =>
      new Promise((fire) => {
        if (delayMs === 0) return fire();
        const timer = { dueMs: this.nowMs + delayMs, fire };
        this.timers.add(timer);
        signal?.addEventListener("abort", () => this.timers.delete(timer));
      });
    const timeout = (): AbortSignal => new AbortController().signal;
    const world = { fetch, sleep, timeout, nowMs: () => this.nowMs, chance: () => this.chance };
    this.client = createClient({ endpoints: [A, B], world, ...options });
  }

  /** `host id` of each request so far. */
  get asked(): string[] {
    return this.requests.map(({ url, headers }) =>
      `${url.host} ${headers.get("last-event-id") ?? ""}`.trim(),
    );
  }

  /** Moves the monotonic clock, and lets a reconnect finish. */
  async advance(ms = 0): Promise<void> {
    this.nowMs += ms;
    for (const timer of this.timers) {
      if (timer.dueMs > this.nowMs) continue;
      this.timers.delete(timer);
      timer.fire();
    }
    for (let i = 0; i < 3; i++) await settle();
  }
}
