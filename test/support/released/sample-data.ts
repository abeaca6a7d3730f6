/** The keys, namespaces and access tokens that the generator stores with a released program. */
import { type Asked, ask, jsonOf, until } from "../harness/requests.ts";
import type { AccessCheck } from "./released-data.ts";

/** Written while one node is down, so that some of them are stored as hints for it. */
export const HINTED_KEYS = Array.from({ length: 24 }, (_, i) => `hinted-${i}`);
export const TEN_YEARS_SECONDS = 315_360_000;
/** Numbers that JSON.parse and JSON.stringify would change. */
const METADATA = [
  '{"big":9007199254740993,"huge":1e308,"tiny":5e-324,"exponent":1E5,"decimal":1.10,"minus":-0}',
  '[12345678901234567890,0.1,"\\u00e9 \\ud83d\\ude00",null,true]',
  "7.000",
];
/** Format 4 stores longer values in files of their own. */
const IN_DATABASE_BYTES_MAX = 256 * 1024;

export function hintedValue(key: string): string {
  return `${key} of one that is away`;
}

/** Compresses well, yet every kilobyte differs, so pieces that are swapped or repeated change the hash. */
export function largeValue(label: string, bytes = 300_000): string {
  const lines = Array.from({ length: Math.ceil(bytes / 1_000) }, (_, i) => `${label} ${i}`);
  return lines
    .map((line) => line.padEnd(1_000, "."))
    .join("")
    .slice(0, bytes);
}

interface PutOptions {
  readonly namespace?: string;
  readonly query?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** Writes to one node, and remembers the keys so that they can be read back. */
export class Writer {
  /** Each is a namespace and a query, such as `default?key=text`. */
  readonly keys = new Set<string>();
  /** Sent with every request once it is set. */
  token: string | undefined;
  readonly #url: string;

  constructor(url: string) {
    this.#url = url;
  }

  /** @throws Error if the response has another status. */
  async send(path: string, status: number, request: Asked = {}) {
    const auth = this.token === undefined ? {} : { authorization: `Bearer ${this.token}` };
    const headers = { ...auth, ...request.headers };
    const response = await ask(this.#url + path, { ...request, headers });
    if (response.status === status) return response;
    throw new Error(`${request.method ?? "GET"} ${path}: ${response.status} ${response.body}`);
  }

  async put(key: string, body: string, options: PutOptions = {}): Promise<void> {
    const { namespace = "default", query = "consistency=all", headers = {} } = options;
    const target = `${namespace}?key=${encodeURIComponent(key)}`;
    await this.send(`/v1/kv/${target}&${query}`, 204, { method: "PUT", body, headers });
    this.keys.add(target);
  }

  async delete(key: string, headers = {}): Promise<void> {
    const target = `default?key=${encodeURIComponent(key)}`;
    await this.send(`/v1/kv/${target}&consistency=all`, 204, { method: "DELETE", headers });
    this.keys.add(target);
  }

  /** Returns the header for writes that have seen the key's present value. */
  async contextOf(key: string): Promise<Record<string, string>> {
    const { headers } = await this.send(`/v1/kv/default/${key}`, 200);
    return { "gyre-context": headers.get("gyre-context") ?? "" };
  }
}

/** Stores every kind of row that all releases know. */
export async function writeSampleData(writer: Writer): Promise<void> {
  await writer.put("expired", "for a moment", { query: "consistency=all&ttl=0.2" });
  const values = {
    text: "hello",
    empty: "",
    "päth/../ü ☂": "any key",
    inline: "i".repeat(500),
    large: Array.from({ length: 40_000 }, (_, i) => `${i % 997},`).join(""),
  };
  for (const [key, value] of Object.entries(values)) await writer.put(key, value);
  for (const [i, metadata] of METADATA.entries()) {
    const headers = {
      "gyre-metadata": encodeURIComponent(metadata),
      "content-type": "application/x-odd; charset=utf-8",
    };
    await writer.put(`metadata-${i}`, "with metadata", { headers });
  }
  const query = `consistency=all&ttl=${TEN_YEARS_SECONDS}`;
  await writer.put("expiring", "for ten years", { query });
  await writer.put("deleted", "gone");
  await writer.delete("deleted");
  await writer.delete("never-there");
  // Three concurrent writes, one of them a delete.
  await writer.put("siblings", "first");
  const headers = await writer.contextOf("siblings");
  for (const value of ["second", "third"]) await writer.put("siblings", value, { headers });
  await writer.delete("siblings", headers);
  const repeat = { "idempotency-key": "5f1d", "content-type": "text/plain" };
  await writer.put("repeatable", "once", { headers: repeat });
  await writeNamespaces(writer);
  await until("the value to expire", () =>
    writer.send("/v1/kv/default/expired", 404).catch(() => undefined),
  );
}

async function writeNamespaces(writer: Writer): Promise<void> {
  const namespaces = {
    shop: {
      conflict: "siblings",
      consistency: "all",
      defaultTtlSeconds: TEN_YEARS_SECONDS,
      valueBytesMax: 100,
      maxAgeSeconds: 60,
      strict: true,
    },
    "two-copies": { policy: { n: 2 } },
    dropped: {},
  };
  for (const [namespace, settings] of Object.entries(namespaces)) {
    const body = JSON.stringify(settings);
    await writer.send(`/v1/namespaces/${namespace}`, 201, { method: "PUT", body });
    await writer.put("text", `in ${namespace}`, { namespace });
  }
  await writer.send("/v1/namespaces/dropped", 204, { method: "DELETE" });
  writer.keys.delete("dropped?key=text");
}

/** Stores values that format 4 keeps in files. */
export async function writeLargeValues(writer: Writer): Promise<void> {
  await writer.put("largest-in-database", largeValue("database", IN_DATABASE_BYTES_MAX));
  await writer.put("smallest-in-file", largeValue("file", IN_DATABASE_BYTES_MAX + 1));
  await writer.put("many-pieces", largeValue("pieces", 1_200_000), {
    query: `consistency=all&ttl=${TEN_YEARS_SECONDS}`,
    headers: { "content-type": "video/mp4", "gyre-metadata": "7.000" },
  });
  await writer.put("large-deleted", largeValue("deleted"));
  await writer.delete("large-deleted");
  await writer.put("large-siblings", largeValue("replaced"));
  const headers = await writer.contextOf("large-siblings");
  for (const value of [largeValue("sibling"), "a small sibling"]) {
    await writer.put("large-siblings", value, { headers });
  }
}

/** Creates access tokens of every kind, and checks what each may read. REQUIRES: the writer has an admin token. */
export async function writeTokens(
  writer: Writer,
  { allowsAnonymous = false } = {},
): Promise<AccessCheck[]> {
  const create = async (name: string, grant: object, expires: number | null = null) => {
    const body = JSON.stringify({ name, grants: [grant], expires });
    const request = { method: "POST", body, headers: { "content-type": "application/json" } };
    return jsonOf<{ id: string; token: string }>(await writer.send("/v1/tokens", 201, request));
  };
  const now = Math.floor(Date.now() / 1000);
  const readAll = { allow: ["read", "list"], namespace: "*" };
  const expired = await create("expired", readAll, now + 2);
  const valid = await create("valid", readAll, now + TEN_YEARS_SECONDS);
  const prefixed = await create("prefix", { allow: ["read"], namespace: "default", prefix: "te:" });
  const metrics = await create("metrics", { allow: ["metrics"] });
  const revoked = await create("revoked", readAll);
  await writer.send(`/v1/tokens/${revoked.id}`, 200, { method: "DELETE" });
  const text = "/v1/kv/default/text";
  const checks = [
    { name: "none", token: "", path: text, status: 401 },
    { name: "valid", token: valid.token, path: text, status: 200 },
    { name: "valid", token: valid.token, path: "/v1/keys/shop", status: 200 },
    { name: "valid", token: valid.token, path: "/v1/tokens", status: 403 },
    { name: "prefix", token: prefixed.token, path: "/v1/kv/default/te:missing", status: 404 },
    { name: "prefix", token: prefixed.token, path: "/v1/kv/default/inline", status: 403 },
    { name: "prefix", token: prefixed.token, path: "/v1/kv/shop/text", status: 403 },
    { name: "metrics", token: metrics.token, path: "/metrics", status: 200 },
    { name: "metrics", token: metrics.token, path: text, status: 403 },
    { name: "revoked", token: revoked.token, path: text, status: 401 },
    { name: "expired", token: expired.token, path: text, status: 401 },
  ];
  await until("the token to expire", () => (Date.now() > (now + 2) * 1000 ? true : undefined));
  for (const { token, path, status } of checks) {
    if (token === "" && allowsAnonymous) continue;
    await writer.send(path, status, { headers: { authorization: token && `Bearer ${token}` } });
  }
  return checks;
}
