/** Reads a live Workers KV namespace: its listing has the metadata and expiry, and each value is a request. */
import * as z from "zod";
import { utf8Encode } from "../../core/base/bytes.ts";
import { numberOf } from "../../core/encoding/json-numbers.ts";
import { CliError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import {
  type LiveOptions,
  type ReadContext,
  type SourceEntry,
  type StoreSource,
  VANISHED,
} from "./source.ts";
import { errorOf, parseBody, WorkersKvApi } from "./workers-kv-api.ts";

/** The largest page and the largest bulk get of the API. */
const PAGE_KEYS = 1000;
const BULK_KEYS = 100;
/** Each may return 25 MiB. */
const PARALLEL_GETS = 8;
const KEY_NOT_FOUND = 10009;
const READ_AS_TEXT = "read as text after a 404, which may drop a leading byte order mark";
const STILL_LISTED =
  "the source lists this key, but returns 404 for its value. If it was just deleted, run the import again in a minute. " +
  "Otherwise read it through a Worker's binding";

const LISTED = z.object({
  name: z.string(),
  expiration: z.preprocess((value) => numberOf(value) ?? value, z.number().nullish()).optional(),
  metadata: z.unknown().optional(),
});
const PAGE = z.object({
  success: z.literal(true),
  result: z.array(LISTED),
  result_info: z.object({ cursor: z.string().nullish() }).nullish(),
});
const TEXTS = z.object({ result: z.object({ values: z.record(z.string(), z.unknown()) }) });
type Listed = z.infer<typeof LISTED>;

interface Page {
  readonly keys: readonly Listed[];
  /** Empty on the last page. */
  readonly cursor: string;
}

export interface WorkersKvOptions extends LiveOptions {
  readonly apiUrl: string | undefined;
  /** Reads values as text, many per request. The server's decoder may drop a leading byte order mark. */
  readonly isBulk: boolean;
}

/** @throws CliError */
export async function openWorkersKv(
  platform: Platform,
  address: string,
  options: WorkersKvOptions,
): Promise<StoreSource> {
  const api = new WorkersKvApi(platform, address, options.apiUrl, options);
  const first = await readPage(api, "", "");
  return {
    name: api.name,
    keyCount: first.cursor === "" ? first.keys.length : null,
    async *entries(context) {
      for await (const listed of pagesFrom(api, first, "")) {
        const wanted = listed.filter(({ name }) => !context.skips(name));
        while (wanted.length > 0) {
          const keys = wanted.splice(0, BULK_KEYS);
          const rest = options.isBulk ? yield* readTexts(api, keys) : keys;
          const missing = yield* readValues(api, rest);
          yield* readMissing(api, missing, context, platform.clock.wallMs());
        }
      }
    },
    close: () => Promise.resolve(),
  };
}

async function* pagesFrom(
  api: WorkersKvApi,
  first: Page,
  prefix: string,
): AsyncGenerator<readonly Listed[], void, void> {
  const cursors = new Set<string>();
  for (let page = first; ; page = await readPage(api, prefix, page.cursor)) {
    yield page.keys;
    // Only the cursor ends a listing. A page of deleted keys is empty.
    if (page.cursor === "") return;
    if (cursors.has(page.cursor))
      throw new CliError(`Cannot read ${api.name}: its listing repeats a cursor`);
    cursors.add(page.cursor);
  }
}

async function readPage(api: WorkersKvApi, prefix: string, cursor: string): Promise<Page> {
  const query = Object.entries({ limit: String(PAGE_KEYS), prefix, cursor })
    .filter(([, value]) => value !== "")
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  const response = await api.request(`/keys?${query.join("&")}`);
  const page = response.status === 200 ? parseBody(response.body, PAGE) : undefined;
  if (page === undefined) throw api.refusal(response);
  if (!page.result_info && page.result.length >= PAGE_KEYS)
    throw new CliError(`Cannot read ${api.name}: a full page of its listing has no cursor`);
  return { keys: page.result, cursor: page.result_info?.cursor ?? "" };
}

/** Returns the keys that must be read singly: binary values, or all if the request is refused, as for its size. */
async function* readTexts(
  api: WorkersKvApi,
  keys: readonly Listed[],
): AsyncGenerator<SourceEntry, Listed[], void> {
  const { status, body } = await api.request("/bulk/get", {
    keys: keys.map(({ name }) => name),
    type: "text",
  });
  const texts = status === 200 ? parseBody(body, TEXTS)?.result.values : undefined;
  const rest: Listed[] = [];
  for (const key of keys) {
    const text = texts?.[key.name];
    if (typeof text === "string" && !text.toWellFormed().includes("\uFFFD"))
      yield entryOf(key, utf8Encode(text));
    else rest.push(key);
  }
  return rest;
}

/** Returns the keys for which the API reports no value. */
async function* readValues(
  api: WorkersKvApi,
  keys: readonly Listed[],
): AsyncGenerator<SourceEntry, Listed[], void> {
  const missing: Listed[] = [];
  for (let at = 0; at < keys.length; at += PARALLEL_GETS) {
    const group = keys.slice(at, at + PARALLEL_GETS);
    const entries = await Promise.all(group.map((key) => readValue(api, key)));
    yield* entries.filter((entry) => entry !== null);
    missing.push(...group.filter((_, index) => entries[index] === null));
  }
  return missing;
}

/**
 * A 404 does not prove that a key is gone: Cloudflare gives it for some names that exist, such as those with U+001F
 * (https://github.com/cloudflare/workers-sdk/issues/7997). The bulk route has the names in its body instead of its URL.
 */
async function* readMissing(
  api: WorkersKvApi,
  keys: readonly Listed[],
  { notes }: ReadContext,
  nowMs: number,
): AsyncGenerator<SourceEntry, void, void> {
  if (keys.length === 0) return;
  const found = new Set<string>();
  for await (const entry of readTexts(api, keys)) {
    found.add(entry.key);
    notes.convert(READ_AS_TEXT, entry.key, "conversions");
    yield entry;
  }
  for (const { name: key } of keys.filter(({ name }) => !found.has(name))) {
    if (await isListed(api, key, nowMs)) yield { key, fault: STILL_LISTED };
    else notes.skip(VANISHED, key, null);
  }
}

async function isListed(api: WorkersKvApi, key: string, nowMs: number): Promise<boolean> {
  for await (const listed of pagesFrom(api, await readPage(api, key, ""), key)) {
    const found = listed.find(({ name }) => name === key);
    if (found !== undefined) return !found.expiration || found.expiration * 1000 > nowMs;
    // The key would come before all others that begin with it.
    if (listed.some(({ name }) => name.startsWith(key))) break;
  }
  return false;
}

/** Null if the API reports that there is no such key. */
async function readValue(api: WorkersKvApi, listed: Listed): Promise<SourceEntry | null> {
  const key = listed.name;
  if (/^\.{0,2}$/.test(key) || !key.isWellFormed())
    return { key, fault: "no URL of the API can name this key" };
  const response = await api.request(`/values/${encodeURIComponent(key)}`);
  if (response.status === 200) {
    if (response.body === null) return { key, fault: api.refusal(response).message };
    // The listing may be minutes older than the value.
    const expiration = Number(response.headers.get("expiration")) || listed.expiration;
    return entryOf({ ...listed, expiration }, response.body);
  }
  if (response.status === 400 || response.status === 414)
    return { key, fault: api.refusal(response).message };
  if (response.status !== 404 || errorOf(response)?.code !== KEY_NOT_FOUND)
    throw api.refusal(response);
  return null;
}

function entryOf({ name, expiration, metadata }: Listed, value: Uint8Array): SourceEntry {
  return { key: name, value, metadata, expiresMs: expiration ? expiration * 1000 : undefined };
}
