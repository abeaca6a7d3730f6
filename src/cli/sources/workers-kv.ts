/** Reads a live Workers KV namespace: its listing has the metadata and expiry, and each value is a request. */
import { z } from "zod";
import { utf8Encode } from "../../core/base/bytes.ts";
import { numberOf } from "../../core/base/json-numbers.ts";
import { CliError } from "../kit/errors.ts";
import type { Platform } from "../kit/platform.ts";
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
  let page = await readPage(api, "");
  return {
    name: api.name,
    keyCount: page.cursor === "" ? page.keys.length : null,
    async *entries(context) {
      const cursors = new Set<string>();
      for (;;) {
        const wanted = page.keys.filter(({ name }) => !context.skips(name));
        while (wanted.length > 0) {
          const keys = wanted.splice(0, BULK_KEYS);
          const rest = options.isBulk ? yield* readTexts(api, keys) : keys;
          while (rest.length > 0) {
            const reads = rest.splice(0, PARALLEL_GETS).map((key) => readValue(api, key, context));
            yield* (await Promise.all(reads)).filter((entry) => entry !== null);
          }
        }
        // Only the cursor ends a listing. A page of deleted keys is empty.
        if (page.cursor === "") return;
        if (cursors.has(page.cursor))
          throw new CliError(`Cannot read ${api.name}: its listing repeats a cursor`);
        cursors.add(page.cursor);
        page = await readPage(api, page.cursor);
      }
    },
    close: () => Promise.resolve(),
  };
}

async function readPage(
  api: WorkersKvApi,
  cursor: string,
): Promise<{ keys: Listed[]; cursor: string }> {
  const query = new URLSearchParams({
    limit: String(PAGE_KEYS),
    ...(cursor === "" ? {} : { cursor }),
  });
  const response = await api.request(`/keys?${query}`);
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

async function readValue(
  api: WorkersKvApi,
  listed: Listed,
  { notes }: ReadContext,
): Promise<SourceEntry | null> {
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
  notes.skip(VANISHED, key);
  return null;
}

function entryOf({ name, expiration, metadata }: Listed, value: Uint8Array): SourceEntry {
  return { key: name, value, metadata, expiresMs: expiration ? expiration * 1000 : undefined };
}
