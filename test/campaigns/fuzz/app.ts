/** The real HTTP app and service over a store in memory, and the checks that apply to every response. */
import assert from "node:assert/strict";
import { validateHeaderValue } from "node:http";
import { getRequestListener } from "@hono/node-server";
import { parseNamespaceId } from "../../../src/core/base/ids.ts";
import { decodeHead, encodeHead } from "../../../src/core/records/record-codec.ts";
import { type RequestInfo, respondPlainly } from "../../../src/http/message/http-request.ts";
import type { SeededRandom } from "../../simulation/seeded-random.ts";
import { createHttpWorld, layoutOf, ORIGIN } from "../../support/http-world.ts";
import type { WireRequest } from "./llhttp.ts";
import { chunksOf } from "./mutate.ts";

export const URL_WORDS = [
  ..."/?&=%+#;,",
  "..",
  "%2F",
  "%00",
  "%ff",
  "%0D%0A",
  "%ED%A0%80",
  "%C3%A9",
];

const LAYOUT = layoutOf([
  { id: parseNamespaceId(1), name: "default", policy: "default" },
  { id: parseNamespaceId(2), name: "atomic", policy: "default", kind: "atomic" },
  {
    id: parseNamespaceId(3),
    name: "transactions",
    policy: "default",
    kind: "atomic",
    transactions: true,
  },
]);

export const world = await createHttpWorld({ staleCacheBytes: 0 });
await world.call("PUT", "/v1/kv/default/k?ttl=600", {
  body: '{"a":"value"}',
  headers: { "gyre-metadata": "[1]" },
});
// The fake cannot add, touch or take.
const acks = { primary: 2, fallback: 0, of: 3 };
Object.assign(world.store, { change: async () => ({ status: "absent", acks }) });
const restoreStore = world.store.checkpoint();

// Installs the lightweight Response that a node uses.
getRequestListener(() => new Response());

/** Leaves only the key `k`, in the namespace `default`. */
export function resetWorld(): void {
  restoreStore();
  world.layout = LAYOUT;
  world.settings.clear();
  world.errors.length = 0;
  world.warnings.length = 0;
}

/** Fails on a 5xx, a logged error, a header that node:http would not send, and a record that a disk would not hold. */
export async function checkedFetch(request: Request, info: RequestInfo): Promise<Response> {
  let stream: ReadableStream<Uint8Array> | undefined;
  const response = await world.app.fetch(request, {
    ...info,
    respond: (status, headers, body) => {
      for (const name in headers) validateHeaderValue(name, headers[name] as string);
      if (body instanceof ReadableStream) stream = body;
      return (info.respond ?? respondPlainly)(status, headers, body);
    },
  });
  await stream?.pipeTo(new WritableStream());
  if (world.errors.length > 0) assert.fail(`logged an error: ${JSON.stringify(world.errors)}`);
  if (response.status >= 500) assert.fail(`status ${response.status}: ${await response.text()}`);
  for (const { key } of world.store.puts) {
    const record = world.store.recordOf(key);
    if (record !== undefined) decodeHead(encodeHead(record));
  }
  return response;
}

/** Sends a request to a reset world, with a length or chunked. A real Request would cost more than the app does. */
export function send(
  { method, target, headers }: Omit<WireRequest, "body">,
  body: Uint8Array,
  random: SeededRandom,
): Promise<Response> {
  resetWorld();
  const chunks = chunksOf(body, random).values();
  const cancel = async () => undefined;
  const reader = { read: async () => chunks.next(), cancel, releaseLock: () => undefined };
  const request = {
    method,
    url: ORIGIN + target,
    body: { getReader: () => reader, cancel },
    arrayBuffer: async () => new Uint8Array(body).buffer,
    signal: { aborted: false },
  };
  const framing = random.chance(0.3)
    ? { "content-length": String(body.length) }
    : { "transfer-encoding": "chunked" };
  return checkedFetch(request as unknown as Request, {
    rawTarget: target,
    wireHeaders: Object.assign(framing, headers),
  });
}
