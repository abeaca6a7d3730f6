/** docs/reference/limits.md must match the constants in the code. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { WATCH_KEYS_MAX } from "../../../src/client/watch/several-keys.ts";
import {
  DECISION_TIMEOUT_MS,
  FOUNDERS_MAX,
  SLOW_DISK_ALWAYS_MS,
  SLOW_DISK_FACTOR,
  SLOW_DISK_MIN_MS,
} from "../../../src/cluster/members/cluster-limits.ts";
import { CLOCK_OFFSET_ALARM_MS } from "../../../src/cluster/time/time-limits.ts";
import * as core from "../../../src/core/base/limits.ts";
import { PARTITION_KEY_DEPTH_MAX } from "../../../src/core/base/partition-key.ts";
import { LISTEN_BACKLOG } from "../../../src/env/listen-backlog.ts";
import { DEPTH_MAX } from "../../../src/http/batch/batch-codec.ts";
import { FIELDS_BYTES_MAX } from "../../../src/http/batch/batch-cutter.ts";
import { TTL_SECONDS_MAX } from "../../../src/http/openapi/admin-bodies.ts";
import { TARGET_CHARS_MAX } from "../../../src/http/request/target.ts";
import { CURSOR_LIFE_MS } from "../../../src/service/sealer.ts";

const page = readFileSync(new URL("../../../docs/reference/limits.md", import.meta.url), "utf8");
const listener = readFileSync(
  new URL("../../../runtimes/http-server/listen-node.ts", import.meta.url),
  "utf8",
);
const bodies = readFileSync(
  new URL("../../../runtimes/http-server/listener.ts", import.meta.url),
  "utf8",
);

function count(value: number, unit = ""): string {
  return `${value.toLocaleString("en-US")}${unit === "" ? "" : ` ${unit}`}`;
}

/** Formats a value in the largest unit that gives a whole number. */
function inUnits(value: number, units: readonly (readonly [name: string, size: number])[]): string {
  const [name, size] = units.find(([, each]) => value % each === 0) ?? ["?", 1];
  return count(value / size, name);
}

function bytes(value: number): string {
  return inUnits(value, [
    ["GiB", 2 ** 30],
    ["MiB", 2 ** 20],
    ["KiB", 2 ** 10],
    ["bytes", 1],
  ]);
}

function time(ms: number): string {
  return inUnits(ms, [
    ["h", 3_600_000],
    ["s", 1_000],
    ["ms", 1],
  ]);
}

/** Reads a constant from source text, because a listener's module loads only on its own runtime. */
function constantIn(source: string, name: string): number {
  const [, digits = ""] = new RegExp(`\\b${name}\\b(?: =|:) ([\\d_]+)`).exec(source) ?? [];
  return Number(digits.replaceAll("_", ""));
}

const FIGURES: Readonly<Record<string, string>> = {
  "key, in UTF-8": bytes(core.KEY_BYTES_MAX),
  value: bytes(core.VALUE_BYTES_MAX),
  "value of an [atomic key](api.md#atomic-keys)": bytes(core.ATOMIC_VALUE_BYTES_MAX),
  "amount or sum of an add, of either sign": count(Number.MAX_SAFE_INTEGER),
  "idempotency keys that an atomic key remembers": count(core.RECEIPTS_MAX),
  "the receipt of a write to an atomic key": time(core.RECEIPT_LIFE_MS),
  "the same for expired values, while they and the live ones are above a quota": time(
    core.EXPIRED_KEPT_MS,
  ),
  "metadata, as JSON": bytes(core.METADATA_BYTES_MAX),
  "content type": bytes(core.CONTENT_TYPE_BYTES_MAX),
  "concurrent values (siblings) of a key": count(core.SIBLINGS_MAX),
  "[access tokens](../operations/security.md#access-tokens) that are not revoked": count(
    core.TOKENS_MAX,
  ),
  "grants of an access token": count(core.TOKEN_GRANTS_MAX),
  "[deleted namespaces](security.md#when-a-namespace-is-deleted) that the cluster remembers for their grants":
    count(core.DELETIONS_MAX),
  "name of an access token": count(core.TOKEN_NAME_CHARACTERS_MAX, "characters"),
  "all siblings of a key together": bytes(core.RECORD_BYTES_MAX),
  "expiry of a value": `year ${new Date(core.EXPIRES_AT_LAST_MS).getUTCFullYear()}`,
  "default TTL of a namespace": count(TTL_SECONDS_MAX, "s"),
  "path and query of a request": count(TARGET_CHARS_MAX, "characters"),
  "headers of a request": bytes(constantIn(listener, "maxHeaderSize")),
  "an operation of a batch, without its value": bytes(FIELDS_BYTES_MAX),
  "nesting in a batch": count(DEPTH_MAX, "levels"),
  "operations in a batch": count(core.BATCH_OPS_MAX),
  "operations of all large batches in flight on a node": `${bytes(core.SLICE_WINDOW_BYTES_MAX)}, with each counted as ${bytes(core.SLICE_OPERATION_BYTES)} plus its value`,
  "keys of a transaction, or of a read of several": count(core.TRANSACTION_KEYS_MAX),
  "values of a transaction together": bytes(core.TRANSACTION_BYTES_MAX),
  "body of a transaction": bytes(core.TRANSACTION_BODY_BYTES_MAX),
  "committed transactions that one key has decided, and whose other keys are unfinished": `${core.DECISIONS_MAX}, with ${bytes(core.DECISIONS_BYTES_MAX)} of keys`,
  "a transaction that locks a key and makes no progress": time(core.INTENT_STALL_MIN_MS),
  "body of a batch": bytes(core.BATCH_BYTES_MAX),
  "response to a batch": bytes(core.BATCH_BYTES_MAX),
  "keys on a page of a list": count(core.LIST_LIMIT_MAX),
  "values on a page of a list": bytes(core.VALUES_PAGE_BYTES),
  "replicas in `r=` and `w=`, and in a placement policy": count(core.COPIES_MAX),
  "`Idempotency-Key`": bytes(core.IDEMPOTENCY_KEY_BYTES_MAX),
  "ETags in one condition of a write": count(core.ENTITY_TAGS_MAX),
  "items of a bulk write or delete": count(core.CLOUDFLARE_BULK_KEYS_MAX),
  "body of a bulk write or delete": count(core.CLOUDFLARE_BULK_BYTES_MAX / 1e6, "MB"),
  "keys that one [watch or mirror of the client](../guides/watch.md#several-keys) names":
    String(WATCH_KEYS_MAX),
  "keys of a bulk get": count(core.CLOUDFLARE_BULK_GET_KEYS_MAX),
  "values of a bulk get together": bytes(core.CLOUDFLARE_BULK_GET_BYTES_MAX),
  "body of a bulk get": bytes(core.CLOUDFLARE_BULK_GET_BODY_BYTES_MAX),
  "minimum time until a value expires": count(core.CLOUDFLARE_TTL_SECONDS_MIN, "s"),
  "minimum `cacheTtl`": count(core.CLOUDFLARE_CACHE_SECONDS_MIN, "s"),
  "minimum `limit` of a list through REST": count(core.CLOUDFLARE_LIST_LIMIT_MIN),
  "filling a page among deleted keys": time(core.CLOUDFLARE_LIST_FILL_MS),
  "finding a page's first key among them": time(core.CLOUDFLARE_LIST_SEARCH_MS),
  "title of a namespace": count(core.CLOUDFLARE_TITLE_CHARACTERS_MAX, "characters"),
  "discarded body of a refused binding request": bytes(core.CLOUDFLARE_DRAIN_BYTES_MAX),
  "a request": time(core.REQUEST_TIMEOUT_DEFAULT_MS),
  "extra time per MiB for a put above 256 KiB": time(
    (2 ** 20 * 1_000) / core.LARGE_VALUE_BYTES_PER_SECOND,
  ),
  "minimum rate per second of a body above 64 KiB": bytes(core.BODY_BYTES_PER_SECOND_MIN),
  "receiving a body of up to 64 KiB": time(constantIn(bodies, "SHORT_BODY_MS")),
  "a client that stops reading a response above 256 KiB": time(core.READER_SILENCE_MAX_MS),
  "a namespace change": time(DECISION_TIMEOUT_MS),
  "a list cursor": time(CURSOR_LIFE_MS),
  "an unused key in a session": time(core.SESSION_LIFE_MS),
  "entries in a session": count(core.SESSION_ENTRIES_MAX),
  "minimum retention of tombstones and expired values": time(core.GRACE_DEFAULT_MS),
  "work of one kind in flight, in small puts": count(core.ADMISSION_LIMIT_UNITS),
  "share of its timeout that a request may queue": count(100 - core.ADMISSION_FINISH_PERCENT, "%"),
  "gets that wait for an fsync or a silent owner": count(core.ADMISSION_STUCK_UNITS_MAX),
  "queued requests of one kind": count(core.ADMISSION_WAITING_MAX),
  "namespaces with their own label in a metric": count(core.NAMESPACE_LABELS_MAX),
  "keys, namespaces or tokens in [`gyre top`](../guides/sharing-a-cluster.md#hot-keys)": count(
    core.HOT_SHOWN_MAX,
  ),
  "concurrent requests": count(core.COORDINATED_MAX),
  "buffered request bodies, in total": bytes(core.CLIENT_BODIES_BYTES_MAX),
  "bodies above 64 KiB among them": bytes(core.CLIENT_LONG_BODIES_BYTES_MAX),
  "memory for uploads of values above 256 KiB, 2 MiB each, and for large batches": bytes(
    core.UPLOADS_BYTES_MAX,
  ),
  "memory for pieces of large values that are sent or requested ahead": bytes(
    core.PIECES_AHEAD_MAX * core.PIECE_BYTES,
  ),
  "uploads that wait for this memory": count(core.UPLOADS_WAITING_MAX),
  "large values that a node receives during their uploads": count(core.PUSHED_VALUES_MAX),
  "wait for the next piece of such a value, or its record": time(core.PUSHED_VALUE_KEPT_MS),
  "a TLS handshake of a client": time(constantIn(listener, "HANDSHAKE_MS")),
  "connections that wait to be accepted": `${count(LISTEN_BACKLOG)}, or 512 on Bun`,
  "client connections, on Node and Deno, and for HTTPS on Bun": count(
    constantIn(listener, "CONNECTIONS_MAX"),
  ),
  "[watchers](api.md#watch)": count(core.WATCHERS_MAX),
  "namespaces that are watched": count(core.CHANGES_RANGES_MAX),
  "events that wait for one watcher": bytes(core.WATCH_QUEUE_BYTES),
  "events that wait for all watchers": bytes(core.WATCH_QUEUES_BYTES_MAX),
  "`beat=` of a watch": count(core.WATCH_BEAT_SECONDS_MAX, "s"),
  "a watch that comes no closer to a `sync`": time(core.WATCH_STALL_MS),
  "the connection of a watch": time(core.WATCH_LIFE_MS),
  "a watcher that stops reading": time(core.READER_SILENCE_MAX_MS),
  "the id of a `sync` event": time(core.GRACE_DEFAULT_MS / 3),
  "record cache": bytes(core.CACHE_BYTES_DEFAULT),
  "cache for gets with `stale=`": bytes(core.STALE_CACHE_BYTES_DEFAULT),
  "`stale=`": count(core.STALE_SECONDS_MAX, "s"),
  "stored hints": bytes(core.HINT_BYTES_MAX),
  "age of a hint": time(core.HINT_AGE_MAX_MS),
  "data copied per second in a rebalance": `${bytes(core.COPY_BYTES_PER_SECOND)}, with each row counted as at least ${bytes(core.COPY_ROW_BYTES)}`,
  "share of a saturated node's time for urgent background work": `${core.URGENT_THREAD_PERCENT} %`,
  "time that a node with clients waits for a core": `${core.CORE_WAIT_PERCENT} %`,
  "share of a node's time for housekeeping, while it has clients": `${core.HOUSEKEEPING_THREAD_PERCENT} %; ${core.BEHIND_THREAD_PERCENT} % while overdue; ${core.OUTPACED_THREAD_PERCENT} % while writes outpace reaping`,
  "anti-entropy traffic per second": bytes(core.ANTI_ENTROPY_BYTES_PER_SECOND),
  "typical time of an fsync": `${SLOW_DISK_FACTOR} times the peers', but at least ${SLOW_DISK_MIN_MS} ms and at most ${SLOW_DISK_ALWAYS_MS} ms`,
  "clock offset from peers": time(CLOCK_OFFSET_ALARM_MS),
  "step of the clock": time(core.CLOCK_JUMP_MIN_MS),
  "lead of a timestamp over the clock": time(core.CLOCK_AHEAD_MAX_MS),
  "lead of an issue time over the nodes' time": time(core.ISSUED_FAR_AHEAD_MS),
  "lead of a timestamp that moves the expiry of plain keys and counters": time(
    core.CLOCK_SKEW_TOLERATED_MS,
  ),
  "depth of a [partition key](../guides/designing-keys.md)": count(PARTITION_KEY_DEPTH_MAX),
  "addresses in `--founders`": count(FOUNDERS_MAX),
  members: count(core.MEMBERS_MAX),
  namespaces: count(core.NAMESPACES_MAX),
  "window of a counters namespace": count(core.WINDOW_SECONDS_MAX / 86_400, "days"),
  "distinct placement policies": count(core.POLICIES_MAX),
  "partitions of the ring": count(core.PARTITIONS_MAX),
};

test("docs/reference/limits.md has the figures of the code, and no other row", () => {
  const rows = [...page.matchAll(/^\| (.+?) \| (.+?) \| .+ \|$/gm)].flatMap(
    ([, what = "", limit = ""]) => (limit === "limit" ? [] : [[what, limit] as const]),
  );
  expect(Object.fromEntries(rows)).toEqual(FIGURES);
});

test("docs/reference/limits.md states the maximum request timeout and the size thresholds", () => {
  expect(page).toContain(`up to ${time(core.REQUEST_TIMEOUT_MAX_MS)} |`);
  expect(page).toContain(`bodies above ${bytes(core.BODY_BYTES_UNTIMED)} among them`);
  expect(page).toContain(
    `above ${bytes(core.LARGE_VALUE_BYTES)}, ${bytes(core.UPLOAD_BYTES)} each`,
  );
  expect(page).toContain(`${count(core.PARTITIONS_DEFAULT)} by default`);
});
