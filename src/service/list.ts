/** Lists or counts one page of keys in byte order. */
import { mayUseKey, type Permit } from "../core/access/permit.ts";
import { compareBytes, utf8Encode } from "../core/base/bytes.ts";
import { successorOfPrefix } from "../core/base/key-range.ts";
import { isKeyTooLong } from "../core/base/key-rules.ts";
import { KEY_BYTES_MAX, LIST_LIMIT_MAX, TOKEN_ENTRIES_MAX } from "../core/base/limits.ts";
import type { ListedKey } from "../replication/replica/requests.ts";
import type { Running } from "./entry.ts";
import { visibleKey } from "./hidden-totals.ts";
import type { ListInput } from "./inputs.ts";
import type { ListOperation } from "./operation.ts";
import type { ServiceParts } from "./parts.ts";
import { invalid, refusalOfFailure } from "./refusal.ts";
import type { CursorRange } from "./sealer.ts";
import {
  checkAtomicConsistency,
  checkCount,
  closedMeanwhile,
  findOpenNamespace,
  type NamespaceView,
  sessionOf,
} from "./targets.ts";

export interface Page {
  readonly kind: "page";
  readonly view: NamespaceView;
  readonly keys: readonly ListedKey[];
  /** Sealed; null after the last page. */
  readonly cursor: string | null;
  /** The cursor of a page that ends early, with this key. */
  readonly cursorAfter: (key: string) => string;
}

export interface CountedPage {
  readonly kind: "count";
  readonly count: number;
  /** As of a list, which can also continue from it. */
  readonly cursor: string | null;
}

type Bounds = Pick<CursorRange, "start" | "end">;

const FIRST = new Uint8Array(0);

/** @throws Refusal */
export function listOperation(permit: Permit, input: ListInput, withValues = false): ListOperation {
  const { namespace } = input;
  const limit = likelyLimit(input);
  const { start, end } = boundsOf(input);
  return {
    kind: "list",
    permit,
    namespace,
    key: null,
    client: input,
    limit,
    withValues,
    start,
    end,
  };
}

/** A bad limit is refused later, in its place among the checks. */
function likelyLimit(input: ListInput): number {
  try {
    const limit = input.limit ?? LIST_LIMIT_MAX;
    return limit >= 1 && limit <= LIST_LIMIT_MAX ? limit : 1;
  } catch {
    return 1;
  }
}

/** @throws Refusal */
export async function listPage(
  parts: ServiceParts,
  running: Running<ListOperation>,
  input: ListInput,
): Promise<Page> {
  const { permit, namespace, start, end, withValues } = running.operation;
  const session = sessionOf(parts, input);
  const view = await findOpenNamespace(parts, permit, namespace, running);
  const { entry, settings } = view;
  const range = { namespace: entry.id, start, end, reverse: input.reverse ?? false };
  const asked = input.limit ?? LIST_LIMIT_MAX;
  checkCount("limit", asked, LIST_LIMIT_MAX);
  // The rate limit never allows more gets at once.
  const limit = Math.min(asked, (withValues ? settings.requestsPerSecondPerNode : null) ?? asked);
  const cursorAfter = (key: string): string => parts.sealer.ofCursor(range, utf8Encode(key));
  const level = input.consistency ?? "quorum";
  if (entry.kind === "atomic") checkAtomicConsistency(level, "r");
  const conflict = input.conflict ?? settings.conflict;
  let lastKey = lastKeyOf(parts, range, input);
  const keys: ListedKey[] = [];
  for (;;) {
    const rest = rangeAfter(range, lastKey);
    if (isEmpty(rest)) break;
    const outcome = await parts.store.list({
      namespace: entry,
      start: rest.start,
      end: rest.end,
      reverse: range.reverse,
      limit: limit - keys.length,
      level,
      conflict,
      timeoutMs: running.leftMs(parts.requestTimeoutMs),
      session,
      wantsValues: withValues,
      isForDelete: input.isForDelete === true,
    });
    const closed = closedMeanwhile(parts.membership, entry, permit, false);
    if (closed !== null) throw closed;
    if (outcome.status !== "ok") throw refusalOfFailure(outcome, entry.name);
    for (const key of outcome.keys) keys.push(visibleKey(permit, entry, key));
    running.noteFill(outcome.complete ? keys.length / asked : limit / asked);
    if (outcome.complete) break;
    lastKey = outcome.lastKey ?? lastKey;
    const next = parts.sealer.ofCursor(range, lastKey);
    if (keys.length >= limit || input.wantsMore?.(keys.length, next) !== true) {
      return { kind: "page", view, keys, cursor: next, cursorAfter };
    }
  }
  return { kind: "page", view, keys, cursor: null, cursorAfter };
}

/** The sealed context that spares the key's delete its read. Null if there is none, or the caller may not delete it. */
export function listedContextOf(
  { sealer }: ServiceParts,
  permit: Permit,
  { view }: Page,
  { name, read }: ListedKey,
): string | null {
  if (read === undefined || !mayUseKey(permit, "write", view.entry.name, name)) return null;
  // A token would leave some of the entries out.
  if (read.record.context.length > TOKEN_ENTRIES_MAX) return null;
  return sealer.ofRecord(read.key, read.record);
}

/** The node chooses how far a page reaches. @throws Refusal */
export async function countPage(
  parts: ServiceParts,
  running: Running<ListOperation>,
  input: ListInput,
): Promise<CountedPage> {
  const { permit, namespace, start, end } = running.operation;
  const session = sessionOf(parts, input);
  const { entry, settings } = await findOpenNamespace(parts, permit, namespace, running);
  const range = { namespace: entry.id, start, end, reverse: false };
  const level = input.consistency ?? "quorum";
  if (entry.kind === "atomic") checkAtomicConsistency(level, "r");
  const conflict = input.conflict ?? settings.conflict;
  const rest = rangeAfter(range, lastKeyOf(parts, range, input));
  if (isEmpty(rest)) return { kind: "count", count: 0, cursor: null };
  const outcome = await parts.store.count({
    namespace: entry,
    start: rest.start,
    end: rest.end,
    level,
    conflict,
    timeoutMs: running.leftMs(parts.requestTimeoutMs),
    session,
  });
  const closed = closedMeanwhile(parts.membership, entry, permit, false);
  if (closed !== null) throw closed;
  if (outcome.status !== "ok") throw refusalOfFailure(outcome, entry.name);
  const { count, lastKey } = outcome;
  running.noteFill(lastKey === null ? Math.min(1, count / LIST_LIMIT_MAX) : 1);
  return { kind: "count", count, cursor: lastKey && parts.sealer.ofCursor(range, lastKey) };
}

/** An empty cursor means the first page, so that client loops need no special case. @throws Refusal */
function lastKeyOf({ sealer }: ServiceParts, range: CursorRange, input: ListInput): Uint8Array {
  const cursor = input.cursor ?? "";
  return cursor === "" ? FIRST : sealer.readCursor(range, cursor);
}

function isEmpty({ start, end }: Bounds): boolean {
  return end !== null && compareBytes(start, end) >= 0;
}

function boundsOf(input: ListInput): Bounds {
  const prefix = boundOf(input, "prefix") ?? FIRST;
  const start = boundOf(input, "start") ?? FIRST;
  const end = boundOf(input, "end");
  const afterPrefix = successorOfPrefix(prefix);
  const isCut = end === null || (afterPrefix !== null && compareBytes(afterPrefix, end) < 0);
  return {
    start: compareBytes(prefix, start) > 0 ? prefix : start,
    end: isCut ? afterPrefix : end,
  };
}

function boundOf(input: ListInput, name: "prefix" | "start" | "end"): Uint8Array | null {
  const text = input[name] ?? "";
  if (text === "") return null;
  if (!isKeyTooLong(text)) return utf8Encode(text);
  throw invalid(`Cannot take ${name}=: it is longer than a key, ${KEY_BYTES_MAX} bytes`);
}

/** The part of the range that follows `lastKey` in its direction. */
function rangeAfter(range: CursorRange, lastKey: Uint8Array): Bounds {
  if (lastKey.length === 0) return range;
  if (range.reverse) return { start: range.start, end: lastKey };
  // The smallest key above lastKey is lastKey plus a zero byte.
  const start = new Uint8Array(lastKey.length + 1);
  start.set(lastKey);
  return { start, end: range.end };
}
