/**
 * The cache behind `stale=`: recent results of gets, "not found" included. Only their age bounds how stale they are,
 * because a node does not hear of writes that pass through others (docs/internals/http.md#cached-gets).
 */
import { LRUCache } from "lru-cache";
import type { Key } from "../core/base/key.ts";
import { LARGE_VALUE_BYTES } from "../core/base/limits.ts";
import { type CountTable, countMetrics, gauge, type Metric, zeros } from "../core/base/metrics.ts";
import { bytesOfValue } from "../core/records/large-value.ts";
import { isLive } from "../core/records/record.ts";
import type { Sibling } from "../core/records/version.ts";
import type { Env } from "../env/env.ts";
import type { ReplicatedStore } from "../replication/replica/replicated-store.ts";
import type { GetFound, GetOutcome, GetRequest } from "../replication/replica/requests.ts";

interface Deps {
  readonly env: Pick<Env, "clock">;
  readonly store: Pick<ReplicatedStore, "get">;
  readonly nowForExpiryMs: () => number;
  readonly staleCacheBytes: number;
}

export interface AgedOutcome {
  readonly found: GetOutcome;
  /** How long before this request the read began. Null if the read was this request's own. */
  readonly ageMs: number | null;
}

interface Result {
  readonly found: GetOutcome;
  /** Monotonic. The result reflects at least what a get would have returned then. */
  readonly beganMs: number;
  /** When the first live sibling expires, by the expiry clock. */
  readonly expiresAtMs: number;
}

interface Entry extends Result {
  readonly terms: string;
  readonly bytes: number;
}

/** The reads of one key that are in flight, and that began after its last write. */
interface Flights {
  open: number;
  /** By terms. */
  readonly newest: Map<string, Flight>;
}

interface Flight {
  readonly beganMs: number;
  readonly deadlineMs: number;
  readonly result: Promise<Result>;
}

const COUNTS = {
  hits: ["stale_cache_hits", "Gets with stale= that were served from the cache."],
  shared: ["stale_cache_shared_reads", "Gets with stale= that joined a read in flight."],
  misses: ["stale_cache_misses", "Reads from replicas for gets with stale=."],
} as const satisfies CountTable;

/** How far past its deadline a get may wait for another's read. Gets of one burst have queued about equally long. */
const JOIN_LATE_MAX_MS = 50;
/** The results of one key may take this fraction of the cache. More would evict too much else. */
const FRACTION_MAX = 8;
/** Estimates of the objects around the data, including the headers that are computed once for a cached sibling. */
const ENTRY_BYTES = 800;
const SIBLING_BYTES = 1_000;
const CONTEXT_ENTRY_BYTES = 150;
/** A short value is kept a second time, as the text of its response. */
const TEXT_BYTES_MAX = 1_024;

export class StaleCache {
  readonly #deps: Deps;
  /** By key id, which includes the namespace id. A key has one entry for each set of terms. */
  readonly #entries: LRUCache<string, readonly Entry[]>;
  readonly #flights = new Map<string, Flights>();
  readonly #counts = zeros(COUNTS);

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#entries = new LRUCache({
      maxSize: Math.max(1, deps.staleCacheBytes),
      maxEntrySize: Math.max(1, Math.floor(deps.staleCacheBytes / FRACTION_MAX)),
      sizeCalculation: (entries) => entries.reduce((sum, { bytes }) => sum + bytes, 0),
    });
  }

  /**
   * The result of a read that began less than `staleMs` ago. Synchronous on a hit. REQUIRES: the caller may read the
   * key, and has no session.
   */
  get(request: GetRequest, staleMs: number): AgedOutcome | Promise<AgedOutcome> {
    const { id } = request.key;
    const terms = termsText(request);
    const nowMs = this.#deps.env.clock.monotonicMs();
    const entry = this.#entries.get(id)?.find((one) => one.terms === terms);
    if (entry !== undefined && nowMs - entry.beganMs < staleMs && !this.#hasExpired(entry)) {
      this.#counts.hits++;
      return { found: entry.found, ageMs: nowMs - entry.beganMs };
    }
    const flight = this.#flights.get(id)?.newest.get(terms);
    if (flight === undefined || nowMs - flight.beganMs >= staleMs) return this.#read(request);
    // A get that has long been queued has less time left than that read.
    if (flight.deadlineMs > nowMs + request.timeoutMs + JOIN_LATE_MAX_MS)
      return this.#read(request);
    this.#counts.shared++;
    return this.#join(request, flight.result, nowMs);
  }

  /** To be called when a write has ended, in any way. Reads in flight may have missed it, so they are dropped too. */
  evict({ id }: Pick<Key, "id">): void {
    if (this.#entries.size > 0) this.#entries.delete(id);
    if (this.#flights.size > 0) this.#flights.delete(id);
  }

  /** As `evict`, for all keys. */
  clear(): void {
    this.#entries.clear();
    this.#flights.clear();
  }

  collect(): readonly Metric[] {
    const { size, calculatedSize } = this.#entries;
    return [
      ...countMetrics(COUNTS, this.#counts),
      gauge("stale_cache_keys", "Keys in the cache for gets with stale=.", size),
      gauge("stale_cache_bytes", "Estimated memory of that cache.", calculatedSize),
    ];
  }

  /** An expired value is read again instead of becoming a 404, because a write elsewhere may have renewed it. */
  #hasExpired({ expiresAtMs }: Result): boolean {
    return expiresAtMs !== Number.POSITIVE_INFINITY && expiresAtMs <= this.#deps.nowForExpiryMs();
  }

  async #join(request: GetRequest, shared: Promise<Result>, askedMs: number): Promise<AgedOutcome> {
    const result = await shared;
    if (!this.#hasExpired(result)) return { found: result.found, ageMs: askedMs - result.beganMs };
    const waitedMs = this.#deps.env.clock.monotonicMs() - askedMs;
    return await this.#read({ ...request, timeoutMs: Math.max(1, request.timeoutMs - waitedMs) });
  }

  async #read(request: GetRequest): Promise<AgedOutcome> {
    this.#counts.misses++;
    const { id } = request.key;
    const terms = termsText(request);
    const flights = this.#flights.get(id) ?? { open: 0, newest: new Map() };
    this.#flights.set(id, flights);
    const beganMs = this.#deps.env.clock.monotonicMs();
    const deadlineMs = beganMs + request.timeoutMs;
    const flight = { beganMs, deadlineMs, result: this.#readReplicas(request, beganMs) };
    flights.newest.set(terms, flight);
    flights.open++;
    try {
      const result = await flight.result;
      if (this.#flights.get(id) === flights) this.#keep(id, terms, result);
      return { found: result.found, ageMs: null };
    } finally {
      if (flights.newest.get(terms) === flight) flights.newest.delete(terms);
      if (--flights.open === 0 && this.#flights.get(id) === flights) this.#flights.delete(id);
    }
  }

  async #readReplicas(request: GetRequest, beganMs: number): Promise<Result> {
    const beganForExpiryMs = this.#deps.nowForExpiryMs();
    const found = await this.#deps.store.get(request);
    const expiresAtMs =
      found.status === "ok" ? firstExpiryMs(found, beganForExpiryMs) : Number.POSITIVE_INFINITY;
    return { found, beganMs, expiresAtMs };
  }

  /** A failure leaves the previous entry, which is still good for requests that allow its age. */
  #keep(id: string, terms: string, { found, beganMs, expiresAtMs }: Result): void {
    if (found.status !== "ok") return;
    const before = this.#entries.peek(id) ?? [];
    if (before.some((one) => one.terms === terms && one.beganMs > beganMs)) return;
    const entries = before.filter((one) => one.terms !== terms);
    // A large value is a reference to a file, which its owner deletes once the value is replaced.
    if (found.chosen.every(({ valueBytes }) => valueBytes <= LARGE_VALUE_BYTES)) {
      const bytes = 2 * id.length + bytesOf(found);
      entries.push({ found: detached(found), beganMs, expiresAtMs, terms, bytes });
    }
    if (entries.length === 0) this.#entries.delete(id);
    else this.#entries.set(id, entries);
  }
}

/** All that decides a get's result besides its key, after the namespace's defaults were applied. */
function termsText({ consistency, sloppy, conflict }: GetRequest): string {
  return `${"count" in consistency ? consistency.count : consistency.level} ${sloppy} ${conflict}`;
}

function firstExpiryMs({ record, chosen }: GetFound, beganMs: number): number {
  const live = record?.siblings.filter((sibling) => isLive(sibling, beganMs)) ?? [];
  const expiring = [...live, ...chosen].filter(({ expiresAtMs }) => expiresAtMs !== 0);
  return Math.min(...expiring.map(({ expiresAtMs }) => expiresAtMs));
}

/** Copies the chosen values and drops the others. A value may be a view of a whole peer response, and keep it alive. */
function detached(found: GetFound): GetFound {
  if (found.record === null) return found;
  const { context, siblings } = found.record;
  const heads = siblings.map((one): Sibling => ({ ...one, value: null }));
  const chosen = found.chosen.map((one) => ({ ...one, value: new Uint8Array(bytesOfValue(one)) }));
  return { ...found, record: { context, siblings: heads }, chosen };
}

function bytesOf({ record, chosen }: GetFound): number {
  let bytes = ENTRY_BYTES + CONTEXT_ENTRY_BYTES * (record?.context.length ?? 0);
  for (const { metadata, contentType } of record?.siblings ?? []) {
    // Metadata is kept percent-encoded as well.
    bytes += SIBLING_BYTES + contentType.length + 4 * metadata.length;
  }
  for (const { valueBytes } of chosen) bytes += valueBytes + Math.min(valueBytes, TEXT_BYTES_MAX);
  return bytes;
}
