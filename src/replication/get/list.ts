/**
 * Lists keys. Enough of each shard's owners for the consistency level return their next rows in byte order, tombstones
 * included. The rows are merged by key and resolved by the conflict policy. Too few owners is an error, never a short
 * page.
 */

import { compareBytes, keyAfter } from "../../core/base/bytes.ts";
import { makeKey, partitionOf } from "../../core/base/key.ts";
import { LIST_LIMIT_MAX } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { ConsistencyLevel } from "../../core/layout/consistency.ts";
import { resolve } from "../../core/records/conflict.ts";
import { shownCounter } from "../../core/records/counter.ts";
import { counterTimeMs } from "../../core/records/counter-time.ts";
import { mergeRecords } from "../../core/records/record.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import { demandOf, reaches, type SessionDemand } from "../../core/records/session.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { Needs } from "../replica/context.ts";
import type {
  GetOutcome,
  GetRequest,
  ListedKey,
  ListOutcome,
  ListRequest,
} from "../replica/requests.ts";
import { keyOf } from "../replica/rows.ts";
import { votersOf } from "../routing/route.ts";
import { type Gathered, gatherScans, type NodeScan } from "./gather-scans.ts";

type Deps = Needs<
  "adoptRefusal" | "channel" | "clock" | "env" | "may" | "membership" | "patienceMs"
> &
  Needs<"isSilent" | "rebuild" | "region" | "self" | "store" | "sweeper">;

/** Attempts under newer layouts before the list fails. */
const LAYOUT_ROUNDS_MAX = 3;
/** Rounds of scans for one page. A range full of tombstones gives a short page with `complete: false`. */
const ROUNDS_MAX = 8;
/** The bytes of keys and heads that later rounds ask of each node, estimated from the rows so far. */
const ROUND_BYTES = 1024 * 1024;

type Get = (request: GetRequest) => Promise<GetOutcome>;

export async function listKeys(r: Deps, request: ListRequest, get: Get): Promise<ListOutcome> {
  const deadlineMs = r.env.clock.monotonicMs() + request.timeoutMs;
  for (let round = 1; ; round++) {
    const layout = r.membership.layout();
    const outcome = await listUnder(r, layout, request, deadlineMs, get);
    // A node with a newer layout has refused, and sent that layout.
    const isOld = r.membership.layout() !== layout;
    if (outcome.status !== "quorum-not-reached" || !isOld || round === LAYOUT_ROUNDS_MAX) {
      return outcome;
    }
  }
}

async function listUnder(
  r: Deps,
  layout: ActiveLayout | undefined,
  request: ListRequest,
  deadlineMs: number,
  get: Get,
): Promise<ListOutcome> {
  if (layout === undefined || !layout.document.formed) return { status: "not-formed" };
  if (layout.namespaceById(request.namespace.id) === undefined) {
    return { status: "namespace-not-found" };
  }
  const keys: ListedKey[] = [];
  let { start, end } = request;
  let limit = Math.min(LIST_LIMIT_MAX, request.limit);
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const gathered = await gatherScans(r, layout, {
      layoutVersion: layout.version,
      namespace: request.namespace.id,
      policy: request.namespace.policy,
      levels: levelsOf(request),
      start,
      end,
      reverse: request.reverse,
      limit,
      deadlineMs,
    });
    if (gathered.status !== "ok") return gathered;
    const page = new Page(r, layout, request, gathered, deadlineMs, get);
    const failure = await page.fill(keys, request.limit);
    if (failure !== null) return failure;
    if (page.exhausted) return { status: "ok", keys, complete: true, lastKey: null };
    const { lastKey } = page;
    if (lastKey === null) break;
    if (
      keys.length >= request.limit ||
      round === ROUNDS_MAX - 1 ||
      isLate(r, request, deadlineMs)
    ) {
      return { status: "ok", keys, complete: false, lastKey };
    }
    if (request.reverse) end = lastKey;
    else start = keyAfter(lastKey);
    limit = nextLimit(gathered.scans, request.limit - keys.length);
  }
  return { status: "ok", keys, complete: true, lastKey: null };
}

/**
 * A session knows its keys only by hash, so a list cannot ask for one that no scan shows. It therefore also reads a
 * majority, which has every key that the session wrote with a quorum.
 */
function levelsOf({ level = "quorum", session }: ListRequest): readonly ConsistencyLevel[] {
  const isWeak = level === "one" || level === "local-quorum";
  return isWeak && session !== null && session.entries.length > 0 ? [level, "quorum"] : [level];
}

/**
 * A round that did not fill the page met tombstones, which often come in long runs. So ask for more than is missing.
 */
function nextLimit(scans: readonly NodeScan[], missing: number): number {
  let rows = 0;
  let bytes = 0;
  for (const scan of scans) {
    rows += scan.rows.length;
    for (const { key, head } of scan.rows) bytes += key.length + (head?.length ?? 0);
  }
  const fitting = rows === 0 ? LIST_LIMIT_MAX : Math.floor((ROUND_BYTES * rows) / bytes);
  return Math.min(LIST_LIMIT_MAX, Math.max(missing, fitting));
}

/** After half of the timeout, the keys confirmed so far are returned as a page. */
function isLate(r: Deps, request: ListRequest, deadlineMs: number): boolean {
  return deadlineMs - r.env.clock.monotonicMs() < request.timeoutMs / 2;
}

/** One round's rows, merged in key order. */
class Page {
  /** The last key that was examined, listed or not. */
  lastKey: Uint8Array | null = null;
  /** All rows were examined and no node has more. */
  exhausted = false;
  #hasAskedAlone = false;
  readonly #r: Deps;
  readonly #layout: ActiveLayout;
  readonly #request: ListRequest;
  readonly #gathered: Extract<Gathered, { status: "ok" }>;
  readonly #deadlineMs: number;
  readonly #get: Get;

  constructor(
    r: Deps,
    layout: ActiveLayout,
    request: ListRequest,
    gathered: Extract<Gathered, { status: "ok" }>,
    deadlineMs: number,
    get: Get,
  ) {
    this.#r = r;
    this.#layout = layout;
    this.#request = request;
    this.#gathered = gathered;
    this.#deadlineMs = deadlineMs;
    this.#get = get;
  }

  /** Appends to `keys` up to `limit` of them. Returns a failure, or null. */
  async fill(
    keys: ListedKey[],
    limit: number,
  ): Promise<Exclude<ListOutcome, { status: "ok" }> | null> {
    const direction = this.#request.reverse ? -1 : 1;
    const positions = this.#gathered.scans.map(() => 0);
    for (;;) {
      if (keys.length >= limit) return null;
      if (this.#hasAskedAlone && isLate(this.#r, this.#request, this.#deadlineMs)) return null;
      const next = this.#nextKey(positions, direction);
      if (next === "blocked") return null;
      if (next === null) {
        this.exhausted = this.#gathered.scans.every((scan) => !scan.more);
        return null;
      }
      const failure = await this.#take(next, positions, keys);
      if (failure !== null) return failure;
      this.lastKey = next;
    }
  }

  /** The next key in order. "blocked" when a node with more rows has run out, since its next key could come first. */
  #nextKey(positions: readonly number[], direction: number): Uint8Array | "blocked" | null {
    let next: Uint8Array | null = null;
    for (let i = 0; i < positions.length; i++) {
      const scan = this.#gathered.scans[i];
      const row = scan?.rows[positions[i] ?? 0];
      if (row === undefined) {
        if (scan?.more === true) return "blocked";
        continue;
      }
      if (next === null || compareBytes(row.key, next) * direction < 0) next = row.key;
    }
    return next;
  }

  /** Consumes the key's row from every scan, and lists the key if the conflict policy finds it live. */
  async #take(
    keyBytes: Uint8Array,
    positions: number[],
    keys: ListedKey[],
  ): Promise<Exclude<ListOutcome, { status: "ok" }> | null> {
    const { namespace, conflict, session } = this.#request;
    const key = keyOf(this.#r, namespace.id, keyBytes);
    if (key === null) {
      this.#passOver(keyBytes, positions);
      return null;
    }
    const partition = partitionOf(key.hash, this.#layout.partitions);
    const { reads } = this.#layout.owners(namespace.policy, partition);
    const responses: (CausalRecord | null)[] = [];
    let merged: CausalRecord | null = null;
    let trusted = true;
    for (let i = 0; i < positions.length; i++) {
      const scan = this.#gathered.scans[i];
      if (scan === undefined) continue;
      const row = scan.rows[positions[i] ?? 0];
      const shows = row !== undefined && compareBytes(row.key, keyBytes) === 0;
      if (shows) positions[i] = (positions[i] ?? 0) + 1;
      if (!reads.includes(scan.node)) continue;
      if (!shows) {
        responses.push(null);
      } else if (row.head === null) {
        trusted = false;
      } else {
        const record = decodeHead(row.head);
        responses.push(record);
        merged = merged === null ? record : mergeRecords(merged, record);
      }
    }
    const nowMs = this.#r.clock.nowForExpiryMs(session?.newestStamp);
    const demand = session === null ? null : demandOf(session, key.hash);
    const minimum = demand?.minimum ?? null;
    if (!trusted || (minimum !== null && !reaches(merged, minimum, nowMs))) {
      return this.#askAlone(key.text, demand, keys);
    }
    if (merged === null) return null;
    if (namespace.kind === "counters") {
      const atMs = counterTimeMs(this.#r.clock, merged, session);
      pushListed(keys, key.text, shownCounter(this.#r.env.hasher, merged, atMs));
      return null;
    }
    const { chosen } = resolve({
      record: merged,
      responses,
      ...votersOf(this.#layout, reads),
      policy: conflict,
      nowMs,
    });
    pushListed(keys, key.text, chosen);
    return null;
  }

  /** Skips a key that corruption has made invalid. */
  #passOver(keyBytes: Uint8Array, positions: number[]): void {
    this.#gathered.scans.forEach(({ rows }, i) => {
      const at = positions[i] ?? 0;
      const row = rows[at];
      if (row !== undefined && compareBytes(row.key, keyBytes) === 0) positions[i] = at + 1;
    });
  }

  /**
   * Decides by a read of its own when a row is unreadable or older than the session. The read is strict, because
   * a fallback's hint may be older than what a majority has acknowledged.
   */
  async #askAlone(
    text: string,
    session: SessionDemand | null,
    keys: ListedKey[],
  ): Promise<Exclude<ListOutcome, { status: "ok" }> | null> {
    this.#hasAskedAlone = true;
    const { namespace, conflict, level = "quorum" } = this.#request;
    const outcome = await this.#get({
      key: makeKey(this.#r.env.hasher, namespace.id, text),
      namespace,
      consistency: { level },
      sloppy: false,
      conflict,
      timeoutMs: Math.max(1, this.#deadlineMs - this.#r.env.clock.monotonicMs()),
      session,
    });
    if (outcome.status !== "ok") return outcome;
    pushListed(keys, text, outcome.chosen);
    return null;
  }
}

function pushListed(keys: ListedKey[], name: string, chosen: CausalRecord["siblings"]): void {
  let newest = chosen[0];
  for (const sibling of chosen) {
    if (newest === undefined || sibling.stamp > newest.stamp) newest = sibling;
  }
  if (newest === undefined) return;
  keys.push({
    name,
    expiresAtMs: newest.expiresAtMs,
    metadata: newest.metadata,
    valueBytes: newest.valueBytes,
  });
}
