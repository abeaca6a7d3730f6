/** Performs operations on a KV binding, and describes their outcomes as JSON. This file also runs inside workerd. */
import type { KVNamespace } from "@cloudflare/workers-types/index.ts";
import { nowSeconds, streamOf } from "../fixtures.ts";

export type Options = Readonly<Record<string, unknown>>;

/** Arguments are untyped, because some are wrong on purpose. */
export type Operation =
  | {
      readonly op: "get" | "getWithMetadata";
      readonly key: unknown;
      readonly options?: Options | string | undefined;
    }
  | {
      readonly op: "put";
      readonly key: unknown;
      readonly value: Value;
      readonly options?: Options | undefined;
    }
  | { readonly op: "delete"; readonly key: unknown }
  | { readonly op: "list"; readonly options: Options };

export type Value =
  | { readonly plain: unknown }
  | { readonly hex: string; readonly times: number; readonly form: "view" | "buffer" | "stream" };

export interface Page {
  readonly keys: readonly { readonly name: string; readonly expiration?: number }[];
  readonly list_complete: boolean;
  readonly cursor?: string;
}

export interface Outcome {
  /** For a list, its pages. For several keys, the entries of the Map. */
  readonly result?: unknown;
  /** The error's class, or "KV PUT failed: 400" without the reason, which a server cannot set on every runtime. */
  readonly error?: string;
}

/** A list follows its cursor this far. */
export const PAGES_MAX = 3;
/** An expiration less than this far ahead comes from a TTL. Dates are chosen beyond it. */
const TTL_SECONDS_MAX = 30 * 86_400;

export async function performAll(
  kv: KVNamespace,
  operations: readonly Operation[],
): Promise<Outcome[]> {
  const outcomes: Outcome[] = [];
  for (const operation of operations) {
    try {
      outcomes.push({ result: await describe(await perform(kv, operation)) });
    } catch (error) {
      const { name, message } = error as Error;
      outcomes.push({ error: /^KV \w+ failed: \d+/.exec(message)?.[0] ?? name });
    }
  }
  return outcomes;
}

function perform(kv: KVNamespace, operation: Operation): Promise<unknown> {
  const { key } = operation as { key: string };
  switch (operation.op) {
    case "list":
      return listPages(kv, operation.options);
    case "get":
      return kv.get(key, operation.options as "text");
    case "getWithMetadata":
      return kv.getWithMetadata(key, operation.options as "text");
    case "put":
      return kv.put(key, build(operation.value) as string, operation.options);
    case "delete":
      return kv.delete(key);
  }
}

function build(value: Value): unknown {
  if ("plain" in value) return value.plain;
  const padded = new Uint8Array(Buffer.from(`00${value.hex.repeat(value.times)}00`, "hex"));
  const bytes = padded.subarray(1, -1);
  if (value.form === "stream") return streamOf([bytes.slice(0, 3), bytes.slice(3)]);
  return value.form === "view" ? bytes : bytes.slice().buffer;
}

/** Cursors are opaque, so only their type is kept. */
async function listPages(kv: KVNamespace, options: Options): Promise<unknown[]> {
  const pages: unknown[] = [];
  let wanted = options;
  while (pages.length < PAGES_MAX) {
    const page = await kv.list(wanted);
    const keys = page.keys.map((key) =>
      key.expiration === undefined
        ? key
        : { ...key, expiration: describeExpiration(key.expiration) },
    );
    pages.push({ ...page, keys, ...("cursor" in page && { cursor: typeof page.cursor }) });
    if (page.list_complete) break;
    wanted = { ...options, cursor: page.cursor };
  }
  return pages;
}

/** The stores run a put at different moments, so TTLs are whole days and are compared as such. Dates stay exact. */
function describeExpiration(expiration: number): unknown {
  const leftSeconds = expiration - nowSeconds();
  const isTtl = Number.isInteger(expiration) && leftSeconds < TTL_SECONDS_MAX;
  return isTtl ? { days: Math.round(leftSeconds / 86_400) } : expiration;
}

/** Tags what JSON would lose. */
async function describe(value: unknown): Promise<unknown> {
  if (value === undefined) return { undefined: true };
  if (typeof value === "number" && !Number.isFinite(value)) return { number: String(value) };
  if (value === null || typeof value !== "object") return value;
  if (value instanceof ArrayBuffer) return { buffer: Buffer.from(value).toString("base64") };
  if (value instanceof ReadableStream)
    return { stream: await describe(await new Response(value).arrayBuffer()) };
  if (value instanceof Map) return { map: await describe([...value]) };
  if (Array.isArray(value)) return await Promise.all(value.map(describe));
  return Object.fromEntries((await describe(Object.entries(value))) as [string, unknown][]);
}
