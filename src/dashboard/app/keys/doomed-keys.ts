/** Finds the keys of a selection with their versions, and deletes each only in that version. */
import { decodeEtag } from "../../../client/contract/wire.ts";
import type { Outcome } from "../../../client/operations/deletion.ts";
import { BULK_SHARE, Pace } from "../../../client/operations/pace.ts";
import { LIST_LIMIT_MAX } from "../../../core/base/limits.ts";
import type { Api } from "../../../http/openapi/api.ts";
import { queryJson, request, sendJson, withTimeout } from "../kit/api.ts";
import { sleep } from "../kit/browser.ts";
import type { KeyPage, ListedKey } from "../model/folder-scan.ts";
import {
  BULK_BATCH_KEYS,
  BULK_HEADS_MAX,
  BULK_KEYS_MAX,
  BULK_VALUE_BYTES_MAX,
} from "../model/limits.ts";
import type { Choice } from "../model/selection.ts";
import type { Scope } from "./scope.ts";
import { keyTarget, listKeys } from "./values.ts";

type Result = Api<"BatchAnswer">["results"][number];

export interface DoomedKey extends ListedKey {
  /** Of a counter. */
  readonly total?: string;
  /** The conditions of its delete. Undefined if the token may not read it. */
  readonly version?: { readonly ifMatch: string; readonly context?: string };
}

export function paceOf({ namespace }: Scope): Pace {
  const time = { nowMs: () => performance.now(), sleep };
  return new Pace(time, BULK_SHARE, () => namespace.requestsPerSecondPerNode ?? null);
}

const batchTarget = ({ namespace }: Scope): string =>
  `/v1/batch/${namespace.name}?conflict=siblings`;

async function getAll(scope: Scope, keys: readonly string[]): Promise<readonly Result[]> {
  if (keys.length === 0) return [];
  const ops = keys.map((key) => ({ op: "get", key }));
  return (await queryJson<Api<"BatchAnswer">>(batchTarget(scope), { ops })).results;
}

/** At most BULK_KEYS_MAX keys. `hasMore` if the selection goes on. */
export async function findDoomed(
  scope: Scope,
  choices: readonly Choice[],
  signal: AbortSignal,
): Promise<{ readonly keys: readonly DoomedKey[]; readonly hasMore: boolean }> {
  const pace = paceOf(scope);
  const listed = choices.flatMap((choice) => (choice.isFolder ? [] : [choice.key]));
  for (const { name: prefix } of choices.filter(({ isFolder }) => isFolder)) {
    let cursor: string | undefined = "";
    while (cursor !== undefined && listed.length <= BULK_KEYS_MAX) {
      await pace.turn(1);
      const query = { prefix, cursor, limit: String(LIST_LIMIT_MAX) };
      const page: KeyPage = await listKeys(scope.namespace.name, query, signal);
      listed.push(...page.keys);
      cursor = page.cursor;
    }
  }
  const keys: DoomedKey[] = [];
  for (const batch of pace.cut(listed.slice(0, BULK_KEYS_MAX), BULK_BATCH_KEYS)) {
    signal.throwIfAborted();
    keys.push(...(await withVersions(scope, batch, pace, signal)));
  }
  return { keys, hasMore: listed.length > BULK_KEYS_MAX };
}

/** Leaves out the keys that have gone. A list has no versions, and a batch has them only with the values. */
async function withVersions(
  scope: Scope,
  listed: readonly ListedKey[],
  pace: Pace,
  signal: AbortSignal,
): Promise<DoomedKey[]> {
  const readable = listed.filter(({ name }) => scope.may("read", name));
  const small = readable.filter(({ size }) => size <= BULK_VALUE_BYTES_MAX).map(({ name }) => name);
  await pace.turn(small.length);
  const read = new Map<string, DoomedKey | null>();
  for (const [index, result] of (await getAll(scope, small)).entries()) {
    const name = small[index] ?? "";
    if (result.status === 200) read.set(name, keyOfResult(scope, name, result));
    else if (result.status === 404) read.set(name, null);
  }
  // Large values, siblings and failed gets.
  const others = readable.filter(({ name }) => !read.has(name));
  for (const group of pace.cut(others, BULK_HEADS_MAX)) {
    await pace.turn(group.length);
    await Promise.all(group.map(async (key) => read.set(key.name, await head(scope, key, signal))));
  }
  return listed.flatMap((key) => (read.has(key.name) ? (read.get(key.name) ?? []) : key));
}

function keyOfResult({ namespace }: Scope, name: string, result: Result): DoomedKey {
  const { etag = "", expires, metadata } = result;
  const value = atob(result.value ?? "");
  const key = { name, size: value.length, expiration: expires, metadata };
  return {
    ...key,
    ...(namespace.kind === "counters" && { total: value }),
    version: { ifMatch: etag },
  };
}

async function head(scope: Scope, key: ListedKey, signal: AbortSignal): Promise<DoomedKey | null> {
  const target = `${keyTarget(scope.namespace.name, key.name)}&conflict=siblings`;
  const init = { method: "HEAD", isRead: true, signal: withTimeout(signal) };
  const { status, headers } = await request(target, init, [300, 404]);
  if (status === 404) return null;
  const context = headers.get("gyre-context");
  const expires = headers.get("gyre-expires");
  // The key may have changed since it was listed. Siblings have their attributes only in the body.
  const attributes = status === 200 && {
    size: Number(headers.get("content-length") ?? key.size),
    expiration: expires === null ? undefined : Number(expires),
    metadata: headers.get("gyre-metadata") ?? undefined,
  };
  return {
    ...key,
    ...attributes,
    siblingCount: Number(headers.get("gyre-siblings")),
    version: { ifMatch: decodeEtag(headers.get("etag")) ?? "", ...(context && { context }) },
  };
}

const DELETED: Outcome = { status: 204 };
const CHANGED: Outcome = { status: 412, error: { detail: "Review the changed keys above." } };

/** Deletes one batch. A key gets 412 if it has another version than the given one, and 204 if it is gone. */
export async function deleteDoomed(
  scope: Scope,
  keys: readonly DoomedKey[],
  pace: Pace,
): Promise<Outcome[]> {
  const isCounters = scope.namespace.kind === "counters";
  const outcomes = isCounters ? await checkCounters(scope, keys, pace) : new Map<string, Outcome>();
  const ops = keys
    .filter(({ name }) => !outcomes.has(name))
    .map(({ name, version }) => ({ op: "delete", key: name, ...(!isCounters && version) }));
  if (ops.length > 0) {
    const { results } = await sendJson<Api<"BatchAnswer">>("POST", batchTarget(scope), { ops });
    for (const [index, result] of results.entries()) {
      const failed = result.error?.reason === "absent" ? DELETED : CHANGED;
      outcomes.set(ops[index]?.key ?? "", result.status === 412 ? failed : result);
    }
  }
  return keys.map(({ name }) => outcomes.get(name) as Outcome);
}

/** Counters have no conditions, so they are read again. Returns the outcomes of those that must not be deleted now. */
async function checkCounters(
  scope: Scope,
  keys: readonly DoomedKey[],
  pace: Pace,
): Promise<Map<string, Outcome>> {
  const known = keys.filter(({ version }) => version !== undefined);
  await pace.turn(known.length);
  const outcomes = new Map<string, Outcome>();
  const names = known.map(({ name }) => name);
  for (const [index, result] of (await getAll(scope, names)).entries()) {
    const { name, version } = known[index] as DoomedKey;
    if (result.status !== 200) outcomes.set(name, result.status === 404 ? DELETED : result);
    else if (result.etag !== version?.ifMatch) outcomes.set(name, CHANGED);
  }
  return outcomes;
}
