/** Requests in Cloudflare's two protocols. */
import type { CallInit, HttpWorld } from "../../../support/http-world.ts";

export const API = "/client/v4/accounts/any/storage/kv/namespaces";

export const NO_QUORUM = {
  status: "quorum-not-reached",
  acks: { primary: 1, fallback: 0, of: 3 },
  needed: 2,
  indeterminate: true,
} as const;

interface Envelope<Result> {
  readonly result: Result;
  readonly result_info?: Record<string, unknown>;
  readonly errors: readonly { code: number; message: string; gyre: object }[];
}

/** `outcome` is the status, and the code of an error: "200" or "404 10009". */
export async function rest<Result = unknown>(
  world: HttpWorld,
  method: string,
  path: string,
  json?: unknown,
) {
  const init = json === undefined ? {} : { body: JSON.stringify(json) };
  const response = await world.call(method, API + path, init);
  const envelope = (await response.json()) as Envelope<Result>;
  const outcome = [response.status, ...envelope.errors.map(({ code }) => code)].join(" ");
  return { ...envelope, outcome };
}

export function bound(world: HttpWorld, method: string, path: string, init: CallInit = {}) {
  const headers = { "gyre-binding": "default", ...init.headers };
  return world.call(method, path, { ...init, headers });
}

/** What the native API reads in the default namespace; null for no value. */
export async function stored(world: HttpWorld, key: string): Promise<string | null> {
  const response = await world.call("GET", `/v1/kv/default?key=${encodeURIComponent(key)}`);
  return response.status === 404 ? null : await response.text();
}

/** A body that repeats one chunk, and counts how many are still unread. */
export function repeated(chunk: Uint8Array, count: number) {
  const pull = (sink: ReadableStreamDefaultController<Uint8Array>): void => {
    if (sender.unread === 0) sink.close();
    else {
      sender.unread--;
      sink.enqueue(chunk);
    }
  };
  const sender = { unread: count, body: new ReadableStream({ pull }, { highWaterMark: 0 }) };
  return sender;
}
