/** The names of each call's options. All others are refused. */

import type { Known } from "./known-options.ts";
import type {
  CommitOptions,
  TransactionAddOptions,
  TransactionPutOptions,
} from "./transaction-types.ts";
import type {
  AddOptions,
  BatchOperation,
  BatchOptions,
  CallOptions,
  ClientOptions,
  ConditionalReadOptions,
  CountOptions,
  DeleteAllOptions,
  ListOptions,
  ListPageOptions,
  NamespaceOptions,
  PutOptions,
  ReadOptions,
  TouchOptions,
  UpdateOptions,
  WriteOptions,
} from "./types.ts";
import type { MirrorOptions, WatchOptions } from "./watch-types.ts";

export const CLIENT_OPTIONS: Known<ClientOptions> = {
  endpoints: true,
  namespace: true,
  token: true,
  atomic: true,
  timeoutMs: true,
  retries: true,
  connections: true,
  writeFailover: true,
  headers: true,
  numbers: true,
  coalesce: true,
  routing: true,
  fetch: true,
  world: true,
};

export const CALL_OPTIONS: Known<CallOptions> = { namespace: true, timeoutMs: true, signal: true };

export const NAMESPACE_OPTIONS: Known<NamespaceOptions> = {
  kind: true,
  windowSeconds: true,
  partitionKey: true,
  transactions: true,
  policy: true,
  conflict: true,
  consistency: true,
  defaultTtlSeconds: true,
  valueBytesMax: true,
  maxAgeSeconds: true,
  strict: true,
  bytesMax: true,
  requestsPerSecondPerNode: true,
  protected: true,
  auditWrites: true,
  timeoutMs: true,
  signal: true,
};

/** A lock renews its lease with `urgent` reads and writes. */
export const BATCH_OPTIONS: Known<BatchOptions & { urgent: true }> = {
  ...CALL_OPTIONS,
  urgent: false,
  consistency: true,
  conflict: true,
  sloppy: true,
};

export const READ_OPTIONS: Known<ReadOptions> = {
  ...BATCH_OPTIONS,
  r: true,
  resolve: true,
  fresh: true,
  stale: true,
};

export const GET_OPTIONS: Known<ConditionalReadOptions> = { ...READ_OPTIONS, ifNoneMatch: true };

export const WRITE_OPTIONS: Known<WriteOptions> = {
  ...BATCH_OPTIONS,
  w: true,
  context: true,
  ifMatch: true,
  ifNoneMatch: true,
  idempotencyKey: true,
  sequence: true,
  issuedMs: true,
};

const EXPIRY_OPTIONS = { ...WRITE_OPTIONS, ttl: true, expires: true };

export const TOUCH_OPTIONS: Known<TouchOptions> = { ...EXPIRY_OPTIONS, ifTtlBelow: true };

export const ADD_OPTIONS: Known<AddOptions> = {
  ...EXPIRY_OPTIONS,
  min: true,
  max: true,
  windowMs: true,
  atMs: true,
};

export const PUT_OPTIONS: Known<PutOptions> = {
  ...EXPIRY_OPTIONS,
  contentType: true,
  metadata: true,
};

export const GET_JSON_OPTIONS: Known = { ...READ_OPTIONS, schema: true };

export const PUT_JSON_OPTIONS: Known = { ...PUT_OPTIONS, schema: true };

/** An update writes with the context of its own read. */
const { context: _, ...WITHOUT_CONTEXT } = PUT_OPTIONS;

export const UPDATE_OPTIONS: Known<UpdateOptions> = {
  ...WITHOUT_CONTEXT,
  resolve: true,
  ifUnchanged: true,
};

export const UPDATE_JSON_OPTIONS: Known = { ...UPDATE_OPTIONS, schema: true };

/** An operation may repeat the namespace of its batch. */
const GET_FIELDS = { op: true, key: true, namespace: false };
const WRITE_FIELDS = {
  ...GET_FIELDS,
  context: true,
  ifMatch: true,
  ifNoneMatch: true,
  idempotencyKey: true,
  sequence: true,
  issuedMs: true,
};
const TOUCH_FIELDS = { ...WRITE_FIELDS, ttl: true, expires: true };

export const OPERATION_FIELDS: {
  readonly [Operation in BatchOperation as Operation["op"]]: Known<Operation>;
} = {
  get: GET_FIELDS,
  put: { ...TOUCH_FIELDS, text: true, json: true, value: true, contentType: true, metadata: true },
  delete: WRITE_FIELDS,
  take: WRITE_FIELDS,
  touch: { ...TOUCH_FIELDS, ifTtlBelow: true },
  add: { ...TOUCH_FIELDS, by: true, min: true, max: true },
};

export const TRANSACTION_PUT_OPTIONS: Known<TransactionPutOptions> = {
  ttl: true,
  expires: true,
  contentType: true,
  metadata: true,
};

export const TRANSACTION_ADD_OPTIONS: Known<TransactionAddOptions> = {
  ttl: true,
  expires: true,
  min: true,
  max: true,
};

export const COMMIT_OPTIONS: Known<CommitOptions> = {
  ...CALL_OPTIONS,
  idempotencyKey: true,
  sequence: true,
  issuedMs: true,
};

export const RANGE_OPTIONS: Known<Omit<CountOptions, "onProgress">> = {
  prefix: true,
  start: true,
  end: true,
  ...CALL_OPTIONS,
  consistency: true,
  conflict: true,
};

const PAGING_OPTIONS: Known<Omit<ListOptions, "maxKeys">> = {
  ...RANGE_OPTIONS,
  reverse: true,
  values: true,
  cursor: true,
  pageSize: true,
};

export const PAGE_OPTIONS: Known<ListPageOptions> = { ...PAGING_OPTIONS, limit: true };

export const LIST_OPTIONS: Known<ListOptions> = { ...PAGING_OPTIONS, maxKeys: true };

export const COUNT_OPTIONS: Known<CountOptions> = { ...RANGE_OPTIONS, onProgress: true };

export const DELETE_ALL_OPTIONS: Known<DeleteAllOptions> = {
  ...COUNT_OPTIONS,
  all: true,
  allowPartialPrefix: true,
  sloppy: true,
};

const STREAM_OPTIONS: Known<Pick<WatchOptions, keyof WatchOptions & keyof MirrorOptions>> = {
  namespace: true,
  beat: true,
  retries: true,
  onRetry: true,
  signal: true,
};

export const WATCH_OPTIONS: Known<WatchOptions> = {
  prefix: true,
  key: true,
  keys: true,
  state: true,
  omitDeleted: true,
  values: true,
  expiries: true,
  lastEventId: true,
  ...STREAM_OPTIONS,
};

export const MIRROR_OPTIONS: Known<MirrorOptions> = {
  maxStaleMs: true,
  maxBytes: true,
  ...STREAM_OPTIONS,
};
