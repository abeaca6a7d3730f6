/** Parameters and headers of /openapi.json. */
import { WINDOW_MS_MAX } from "../../core/atomic/window-log.ts";
import {
  CLOUDFLARE_LIST_LIMIT_MIN,
  CLOUDFLARE_TTL_SECONDS_MIN,
  EXPIRES_AT_LAST_MS,
  LIST_LIMIT_MAX,
  QUARANTINE_ROWS_MAX,
  STALE_SECONDS_MAX,
  WATCH_BEAT_SECONDS_DEFAULT,
  WATCH_BEAT_SECONDS_MAX,
} from "../../core/base/limits.ts";
import { CONSISTENCY_LEVELS } from "../../core/layout/consistency.ts";
import { CONFLICT_POLICIES } from "../../core/records/conflict.ts";
import type { Json } from "./operation.ts";

const STRING: Json = { type: "string" };
const COUNT: Json = { type: "integer", minimum: 1 };
const INTEGER: Json = { type: "integer", format: "int64" };
const BOOLEAN: Json = { type: "boolean" };

function parameterIn(location: "path" | "query" | "header") {
  return (name: string, description: string, schema = STRING): Json => {
    return { name, in: location, required: location === "path", description, schema };
  };
}

const path = parameterIn("path");
const query = parameterIn("query");
const header = parameterIn("header");
const matching = (pattern: string): Json => ({ ...STRING, pattern });
const oneOf = (names: readonly string[]): Json => ({ ...STRING, enum: names });
const text = (description: string): Json => ({ description, schema: STRING });

const CLOUDFLARE_PARAMETERS: Json = {
  account: path("account", "Any text: Gyre has no accounts."),
  cloudflareKey: path("key", "1 to 512 bytes of UTF-8, percent-encoded. Not . or .."),
  cloudflareLimit: query("limit", "Keys on a page.", {
    ...COUNT,
    minimum: CLOUDFLARE_LIST_LIMIT_MIN,
    maximum: LIST_LIMIT_MAX,
  }),
  expiration: query("expiration", "When the value expires, in Unix seconds.", INTEGER),
  expirationTtl: query("expiration_ttl", "Seconds until it expires. Wins over expiration.", {
    ...INTEGER,
    minimum: CLOUDFLARE_TTL_SECONDS_MIN,
  }),
  page: query("page", "The number of the page.", COUNT),
  perPage: query("per_page", "Namespaces on a page.", { ...COUNT, maximum: LIST_LIMIT_MAX }),
  order: query("order", "The field to sort by.", oneOf(["id", "title"])),
  direction: query("direction", "The direction of the sort.", oneOf(["asc", "desc"])),
};

export const PARAMETERS: Json = {
  ...CLOUDFLARE_PARAMETERS,
  ns: path("ns", "A namespace.", matching("^[a-z0-9][a-z0-9_-]{0,62}$")),
  key: path(
    "key",
    "The rest of the path, slashes included: 1 to 512 bytes of UTF-8, percent-encoded. For a key with a backslash " +
      "or a segment . or .., use the operation that takes ?key= instead.",
  ),
  tokenId: path("id", "The token id, between gyre_ and the next _.", matching("^[0-9a-f]{16}$")),
  keyOption: {
    ...query("key", "Refused together with a key in the path: use the path without {key}."),
    deprecated: true,
  },
  keyInQuery: {
    ...query("key", "Any key: 1 to 512 bytes of UTF-8, form-encoded."),
    required: true,
  },
  consistency: query(
    "consistency",
    "Which replicas must respond. Not with r or w.",
    oneOf(CONSISTENCY_LEVELS),
  ),
  listConsistency: query("consistency", "Which owners of each partition must respond.", {
    ...oneOf(CONSISTENCY_LEVELS),
    default: "quorum",
  }),
  stale: query(
    "stale",
    "Allows a result from the node's cache that is less than this many seconds old. A session bypasses the cache.",
    { type: "number", minimum: 0, maximum: STALE_SECONDS_MAX },
  ),
  r: query("r", "How many replicas must respond to a read.", COUNT),
  w: query("w", "How many replicas must acknowledge a write.", COUNT),
  sloppy: query("sloppy", "Whether fallbacks count for replicas that are down.", BOOLEAN),
  conflict: query("conflict", "How a read chooses among siblings.", oneOf(CONFLICT_POLICIES)),
  ttl: query("ttl", "Seconds until the value expires, fractions allowed; 0 is never.", {
    type: "number",
    minimum: 0,
  }),
  expires: query("expires", "Expiry time in Unix seconds. Not with ttl.", { type: "number" }),
  add: query("add", "Adds this amount, which may be negative. An absent key counts as 0.", INTEGER),
  min: query("min", "With add on an atomic key: 412 if the sum would be less.", INTEGER),
  max: query("max", "With add on an atomic key: 412 if the sum would be greater.", INTEGER),
  windowMs: query(
    "windowMs",
    "With add on an atomic key: the amount counts for this many ms, and the sum is that of a sliding window. Not with min, ttl or expires.",
    { type: "integer", minimum: 1, maximum: WINDOW_MS_MAX },
  ),
  atMs: query(
    "atMs",
    "With windowMs: the time of the add, in ms since 1970. Default: the cluster's.",
    {
      type: "integer",
      minimum: 0,
      maximum: EXPIRES_AT_LAST_MS,
    },
  ),
  touch: query("touch", "Gives an atomic key the expiry of ttl or expires.", oneOf(["true"])),
  ifTtlBelow: query(
    "ifTtlBelow",
    "With touch: changes nothing unless the value has fewer seconds left.",
    { type: "number", minimum: 0 },
  ),
  ignoreTouches: query(
    "ignoreTouches",
    "If-Match and Gyre-Context also hold if the atomic key has only been touched since.",
    BOOLEAN,
  ),
  keepTtl: query("keepTtl", "If the atomic key has a value, the new one gets its expiry.", BOOLEAN),
  take: query("take", "Returns the value of an atomic key, and deletes it.", oneOf(["true"])),
  prefix: query("prefix", "Only keys with this prefix."),
  start: query("start", "Only keys from this one on, inclusive."),
  end: query("end", "Only keys before this one, exclusive."),
  reverse: query("reverse", "From the last key to the first.", BOOLEAN),
  limit: query("limit", "Maximum keys per page.", { ...COUNT, maximum: LIST_LIMIT_MAX }),
  cursor: query("cursor", "From the previous page, with the same prefix, start, end and reverse."),
  quarantineCursor: query("cursor", "From the previous page."),
  quarantineLimit: query("limit", "Rows to examine. The filters may leave fewer on the page.", {
    ...COUNT,
    maximum: QUARANTINE_ROWS_MAX,
  }),
  quarantineValues: query("values", "Include the values, in base64.", BOOLEAN),
  quarantineNamespace: query("namespaceId", "Only rows of the namespace with this id.", COUNT),
  quarantineKey: query("key", "Only this key. Needs namespaceId. Not with prefix or cursor."),
  watchKey: query("key", "Only this key. Not with prefix."),
  state: query(
    "state",
    "Begin with `reset` and every key, recently deleted ones included. With `Accept: text/event-stream; deleted=omit`, deleted and expired keys may be omitted, which is faster.",
    BOOLEAN,
  ),
  listValues: query(
    "values",
    "Include each key's value, up to 4 MiB on a page. Needs `read`.",
    BOOLEAN,
  ),
  forDelete: query(
    "forDelete",
    "Add `listed` to the keys whose delete in a batch can then do without its read.",
    BOOLEAN,
  ),
  listCount: query(
    "count",
    "Return the number of a page's keys instead of the keys. Not with `limit`, `reverse` or `values`.",
    BOOLEAN,
  ),
  values: query("values", "Include values of up to 256 KiB, in base64.", BOOLEAN),
  beat: query("beat", "Seconds between `sync` events.", {
    ...COUNT,
    maximum: WATCH_BEAT_SECONDS_MAX,
    default: WATCH_BEAT_SECONDS_DEFAULT,
  }),
  expiries: query("expiries", "Send `delete` when a value expires.", { ...BOOLEAN, default: true }),
  lastEventId: header("Last-Event-ID", "The id of the last `sync` event, to resume from there."),
  backupCursor: query(
    "cursor",
    "From the previous page, or k to begin in key order. A page with the cursor 0.0..17592186044416 voids all earlier ones.",
  ),
  restore: {
    ...query("restore", "Random, and the same throughout a restore.", matching("^[0-9a-f]{32}$")),
    required: true,
  },
  context: header(
    "Gyre-Context",
    "The causal context from an earlier response for this key. For an atomic key it is a condition.",
  ),
  session: header(
    "Gyre-Session",
    "`new`, or the token from the session's last response. Gives read-your-writes and monotonic reads.",
  ),
  layout: header("Gyre-Layout", "The `layout` of the owners by which the client chose this node."),
  metadata: header("Gyre-Metadata", "JSON of at most 1024 bytes, percent-encoded."),
  ifMatch: header("If-Match", "Write only if the value has one of these ETags; `*`: if it exists."),
  ifNoneMatch: header("If-None-Match", "Write only if it has none of these ETags; `*`: if absent."),
  knownTag: header("If-None-Match", "304 if the value still has one of these ETags."),
  knownSince: header("If-Modified-Since", "304 if the value is no newer. Not with If-None-Match."),
  wantedTag: header("If-Match", "412 unless the value has one of these ETags."),
  wantedSince: header("If-Unmodified-Since", "412 if the value is newer. Not with If-Match."),
  range: header(
    "Range",
    "One byte range, such as `bytes=0-99`, `bytes=100-` or `bytes=-100`. Several ranges return the whole value.",
  ),
  ifRange: header("If-Range", "Return the range if the value has this ETag, else the whole value."),
  idempotencyKey: header(
    "Idempotency-Key",
    "1 to 64 bytes. Marks a retry. An atomic key applies it once if it arrives within a minute or has Gyre-Issued.",
  ),
  sequence: header(
    "Gyre-Sequence",
    "Atomic keys: a number that rises with each new write under one Idempotency-Key.",
    { ...INTEGER, minimum: 0 },
  ),
  cluster: header(
    "Gyre-Cluster",
    "The id of the expected cluster, or `any`. A node of another cluster responds 503 `other_cluster` and executes nothing.",
  ),
  echo: header("Gyre-Echo", "1 to 64 letters, digits, `_` or `-`, which the response repeats."),
  timeout: header(
    "Gyre-Timeout",
    "How long the client will wait, in ms. The node shortens its own timeout, so that it responds before that.",
    { ...INTEGER, minimum: 1 },
  ),
  restoreId: header(
    "Gyre-Restore",
    "The id of a restore. With an admin token, any request that has it may use the namespaces which that restore has closed.",
  ),
  writeId: header(
    "Gyre-Write-Id",
    "`LANE.SEQUENCE.ISSUED`. On atomic keys it replaces Idempotency-Key, Gyre-Sequence and Gyre-Issued. Every kind of namespace accepts it.",
  ),
  issued: header(
    "Gyre-Issued",
    "Atomic keys: when the first attempt under this Idempotency-Key was sent, in ms since 1970.",
    { ...INTEGER, minimum: 0 },
  ),
};

export const HEADERS: Json = {
  "Accept-Ranges": text("`bytes`: Range can request any part of the value."),
  Age: text("With stale=, if an earlier read was reused: whole seconds since that read began."),
  Allow: text("The methods that apply here."),
  "Cache-Control": text("`no-store`, except for a value."),
  "Content-Security-Policy": text("Keeps a browser from running stored content."),
  "Cross-Origin-Opener-Policy": text("`same-origin`."),
  Expiration: text("Unix seconds, if the value expires."),
  "Gyre-Majority": text("Whether the node reaches most members: `reached`, `uncertain` or `lost`."),
  "Gyre-Timeout": text(
    "The node's own timeout in ms. It shows that a request may have this header.",
  ),
  "Referrer-Policy": text("`no-referrer`."),
  "Retry-After": text("Seconds to wait, if a retry may succeed."),
  Vary: text("The request headers that the response depends on."),
  "X-Accel-Buffering": text("`no`, so that a proxy passes each event on at once."),
  "X-Content-Type-Options": text("`nosniff`."),
  "Content-Range": text("The returned range and the total length, such as bytes 0-99/1000."),
  ETag: text("A strong ETag of the bytes, content type and expiry of this representation."),
  "Gyre-Context": text("The causal context. Send it with the next write of this key."),
  "Gyre-Revision": text("Atomic keys: a number that rises with every change, also across deletes."),
  "Gyre-Cluster": text("The id of the cluster."),
  "Gyre-Layout": text("The node's layout version, if the request named an older one."),
  "Gyre-Rate-Limit": text("The namespace's requestsPerSecondPerNode, if it has one."),
  "Gyre-Ended-Grants": text("The number of grants that the deletion has ended, of valid tokens."),
  "Gyre-Tokens": text(
    "Below cluster version 9: ids of access tokens that would also cover a new namespace of this name.",
  ),
  "Gyre-Session": text("Only if the request had one. Send it with the session's next request."),
  "Gyre-Siblings": text("Number of live siblings."),
  "Gyre-Size": text("The length of the whole value in bytes, by which a client finds a cut body."),
  "Gyre-Echo": text("Only if the request had one: a copy of it."),
  "Gyre-Deleted-Siblings": text("Number of siblings that are tombstones or have expired, if any."),
  "Gyre-Acks": text("The replicas that responded, such as primary=2 fallback=1 of=3."),
  "Gyre-Metadata": text("JSON, percent-encoded."),
  "Gyre-Expires": text("Unix seconds, if the value expires."),
  "Gyre-Default-Consistency": text("The namespace's default level, if it is one or local-quorum."),
  "Gyre-Default-TTL": text(
    "With an expiry, siblings or Gyre-Touches: the namespace's default TTL in seconds, or 0.",
  ),
  "Gyre-Touches": text("`ignorable` if a write may have ignoreTouches and keepTtl."),
  "Gyre-Durability": text("`process` if the node does not wait for fsync."),
  "Last-Modified": text("When the value was written, by its coordinator's clock."),
  "Server-Timing": text("Milliseconds spent in this node."),
  "WWW-Authenticate": text(
    "The Bearer challenge of RFC 6750, with `invalid_token` or `insufficient_scope` as its `error` if a token was sent. Absent if the origin or host name was refused.",
  ),
  "X-Request-Id": text("Quote it when you ask for help. Problem documents contain it too."),
};
