/** Draws a client's options, one call, and the replies that it gets. */
import { Buffer } from "node:buffer";
import { setImmediate } from "node:timers/promises";
import { brotliCompressSync, deflateRawSync, deflateSync, gzipSync } from "node:zlib";
import type { ClientOptions, GyreClient } from "../../../src/client/client.ts";
import { SeededRandom } from "../../simulation/seeded-random.ts";
import type { Reply } from "./servers.ts";

export interface Case {
  readonly name: string;
  readonly options: Omit<ClientOptions, "endpoints">;
  readonly endpoint: (origin: string) => string;
  readonly isRefused: boolean;
  readonly call: (client: GyreClient, controller: AbortController) => Promise<unknown>;
  /** What the call is aborted with if a reply hangs. */
  readonly reason: unknown;
  /** The last one has no fault, and is repeated. */
  readonly replies: readonly Reply[];
  /** Nothing about the request is a reason to use `fetch`. */
  readonly isOrdinary: boolean;
}

type Fields = Readonly<Record<string, string>>;

const KEYS = [
  "k",
  "a/b/c",
  "with space",
  "ü/€/😀",
  "it's",
  "a?b#c",
  "%2e%2e",
  "..",
  "a//b",
  "(*)!~",
];
const ODD_KEYS = ["./it's"];

const TOKENS = [undefined, "gyre_id_secret", "gyre_id_secret\n", "gyre_id_secret \r\n"];
const HEADERS: readonly Fields[] = [
  {},
  { "X-Trace": "a", "x-other": "b", "x-trace": "c" },
  { Authorization: "Basic abc" },
  { Accept: "text/plain", "Content-Type": "text/csv" },
  { "User-Agent": "mine", "Accept-Language": "de", "Accept-Encoding": "br" },
  { "Cache-Control": "max-age=5" },
  { Pragma: "mine", "If-Modified-Since": "Thu, 01 Jan 2026 00:00:00 GMT" },
  { "if-anything": "1", cookie: "a=1; b=2", origin: "http://127.0.0.1", referer: "/here" },
  { "x-padded": " \ta b\t ", "x-empty": "", "x-latin": "\xe9\xa0", constructor: "c" },
  { "Gyre-Timeout": "5" },
];
const ODD_HEADERS: readonly Fields[] = [
  { host: "127.0.0.1" },
  { Connection: "close" },
  { range: "bytes=0-1" },
  { "sec-fetch-mode": "navigate" },
  { expect: "100-continue" },
  { "transfer-encoding": "chunked" },
  { "x-b": "1", "7": "2" },
  { "bad name": "1" },
  { "x-lines": "a\r\nb: c" },
  { "x-wide": "€" },
  { "x-control": "a\x01b" },
  { "x-number": 7 as never, "x-undefined": undefined as never },
];

const PATHS = ["", "", "/", "/base", "/a b/../ü"];

type Call = (client: GyreClient, key: string, controller: AbortController) => Promise<unknown>;

const CALLS: Readonly<Record<string, Call>> = {
  get: (client, key, { signal }) => client.get(key, { signal }),
  fresh: (client, key, { signal }) => client.getText(key, { signal, fresh: true, r: 2 }),
  unchanged: (client, key, { signal }) => client.get(key, { signal, ifNoneMatch: '"1"' }),
  session: async (client, key, { signal }) => {
    const session = client.session();
    return [await session.get(key, { signal }), session.token];
  },
  putText: (client, key, { signal }) => client.put(key, "ü€\ud800", { signal, ttl: 60 }),
  putEmpty: (client, key, { signal }) => client.put(key, "", { signal, ifMatch: '"1"' }),
  putJson: (client, key, { signal }) => client.putJson(key, [1], { signal, metadata: { a: "ü" } }),
  putKeyed: (client, key, { signal }) =>
    client.put(key, "x".repeat(60_000), { signal, idempotencyKey: "mine", contentType: " a/b " }),
  putReused: (client, key, { signal }) => {
    const bytes = Buffer.from("the first bytes").subarray(4, 9);
    const written = client.put(key, bytes, { signal });
    bytes.fill("!");
    return written;
  },
  delete: (client, key, { signal }) => client.delete(key, { signal, context: "abc" }),
  add: (client, key, { signal }) => client.add(key, 2, { signal }),
  take: (client, key, { signal }) => client.take(key, { signal }),
  list: (client, _, { signal }) => client.listPage({ prefix: "a b/", signal }),
  batch: (client, key, { signal }) => client.batch([{ op: "put", key, text: "ü" }], { signal }),
};

const PING = { method: "GET", target: "/readyz", repeatable: true } as const;

const ODD_CALLS: Readonly<Record<string, Call>> = {
  putAborted: async (client, key, controller) => {
    const ping = () => client.send({ ...PING, accept: [200] });
    // On an idle connection, the request could leave at once.
    await ping();
    await setImmediate();
    const written = client.put(key, "never", { signal: controller.signal });
    controller.abort("at once");
    return await written.finally(ping);
  },
  putLarge: (client, key, { signal }) => client.put(key, new Uint8Array(70_000), { signal }),
  putBlob: (client, key, { signal }) =>
    client.put(key, new Blob(["blob"], { type: "a/b" }), { signal }),
  getStream: async (client, key, { signal }) =>
    await new Response((await client.getStream(key, { signal }))?.body).text(),
  raw: async (client, _, { signal }) => {
    const request = { method: "POST", target: "/v1/x", body: "text", repeatable: false } as const;
    const { headers, body } = await client.send({ ...request, signal, accept: [200, 204] });
    // Unlike `instanceof`, a method of the class works only on the real thing.
    return [[...Headers.prototype.entries.call(headers)], body];
  },
};

const STATUSES = [200, 200, 200, 200, 200, 204, 204, 204, 205, 300, 301, 304, 307, 401, 404];
const ERROR_STATUSES = [407, 412, 421, 421, 429, 500, 502, 503];

const REPLY_HEADERS: readonly (readonly [string, string])[] = [
  ["ETag", '"12"'],
  ["content-type", "application/json"],
  ["GYRE-CONTEXT", "first"],
  ["gyre-context", "second"],
  ["Gyre-Session", "token"],
  ["Gyre-Siblings", "2"],
  ["Gyre-Expires", "1900000000000"],
  ["Gyre-Metadata", "%7B%22a%22%3A1%7D"],
  ["X-Request-Id", "  caf\xe9 "],
  ["x-request-id", ""],
  ["Retry-After", "0"],
  ["Location", "/elsewhere"],
  ["Set-Cookie", "a=1"],
  ["Set-Cookie", "b=2"],
];

const BODIES = [
  "",
  "42",
  "\ufeffü".repeat(30_000),
  '{"results":[{"status":204}],"keys":[],"siblings":[]}',
  '{"type":"about:blank","title":"No","status":404,"code":"not_found"}',
];

const ENCODINGS: readonly (readonly [string, (body: Buffer) => Buffer])[] = [
  ["gzip", gzipSync],
  ["X-GZIP", gzipSync],
  ["deflate", deflateSync],
  ["deflate", deflateRawSync],
  ["br", brotliCompressSync],
  ["gzip, br", (body) => brotliCompressSync(gzipSync(body))],
  ["gzip", (body) => gzipSync(body).subarray(0, -6)],
  ["identity", (body) => body],
  ["unknown", gzipSync],
];

export function drawCase(seed: number): Case {
  const random = new SeededRandom(seed);
  let isOrdinary = true;
  const draw = <T>(ordinary: readonly T[], odd: readonly T[], oddShare: number): T => {
    if (!random.chance(oddShare)) return random.pick(ordinary);
    isOrdinary = false;
    return random.pick(odd);
  };
  const [name, call] = draw(Object.entries(CALLS), Object.entries(ODD_CALLS), 0.15);
  const key = draw(KEYS, ODD_KEYS, 0.03);
  const headers = { ...random.pick(HEADERS), ...draw(HEADERS, ODD_HEADERS, 0.12) };
  const user = draw([""], ["user:password@"], 0.01);
  const namespace = draw(["default", "a b"], ["..", "."], 0.02);
  const path = random.pick(PATHS);
  const token = random.pick(TOKENS);
  return {
    name,
    options: { namespace, headers, retries: 0, ...(token && { token }) },
    endpoint: (origin) => origin.replace("//", `//${user}`) + path,
    isRefused: random.chance(0.04),
    call: (client, controller) => call(client, key, controller),
    reason: random.pick([new Error("mine"), "a string", null, { code: 1 }]),
    replies: [drawReply(random, 0.2), drawReply(random, 0)],
    isOrdinary,
  };
}

function drawReply(random: SeededRandom, faultShare: number): Reply {
  const status = random.pick(random.chance(0.25) ? ERROR_STATUSES : STATUSES);
  const headers = REPLY_HEADERS.filter(() => random.chance(0.5));
  // What `fetch` does when it abandons a body depends on how much of it has arrived.
  const isBodyRead = ![204, 205, 304, 407, 421].includes(status);
  const text = Buffer.from(random.pick(isBodyRead ? BODIES : ["", "", "stray"]));
  const [encoding, encode] = random.chance(0.25) ? random.pick(ENCODINGS) : [];
  if (encoding) headers.push(["Content-Encoding", encoding]);
  const early = ["close", "garbage", "silence"] as const;
  const faults =
    isBodyRead && text.length > 0 ? [...early, "cut" as const, "stall" as const] : early;
  return {
    status,
    headers,
    body: encode?.(text) ?? text,
    interim: random.chance(0.2) ? random.pick([100, 102, 103, 103]) : undefined,
    framing: isBodyRead ? random.pick(["length", "length", "chunks", "close"] as const) : "length",
    fault: random.chance(faultShare) ? random.pick(faults) : undefined,
  };
}
