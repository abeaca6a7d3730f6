/** The requests of the overload and disk benchmarks, in the protocols of Gyre and etcd. */
import { type Asked, openWire, type Read } from "../../test/support/wires.ts";
import { BATCH_ITEMS, batchBody, VALUE } from "../bulk/batches.ts";

export interface Workload {
  readonly store: "gyre" | "etcd";
  readonly ports: readonly number[];
  /** In etcd, a prefix of the keys. */
  readonly namespace: string;
  /** `mixed` alternates gets with puts of other keys. */
  readonly kind: "get" | "put" | "mixed" | "list" | "batch";
  readonly keys: number;
}

export interface Message extends Read {
  /** The body of an HTTP response that reports an error, for the request or for an item of a batch. */
  readonly problem?: string;
}

/** The state of one connection, with at most one request in flight. */
export interface Session {
  readonly hello: Buffer;
  /** The workload's request number `n`. */
  request(n: number): Buffer;
  /** The first message, or null while it is incomplete. */
  read(data: Buffer): Message | null;
}

const HOST = "127.0.0.1";
const LIST_KEYS = 1_000;
/** A prime, so that consecutive requests visit all keys in scattered order. */
const KEY_STRIDE = 7_919;
const LAST_CHUNK = "\r\n0\r\n\r\n";

export const isGetOfMixed = (n: number): boolean => n % 2 === 0;

/** Returns a function that opens a session. HTTP requests are built once, here. */
export function sessionsOf(workload: Workload): () => Session {
  const { store, kind, keys } = workload;
  const isSingle = kind !== "list" && kind !== "batch";
  if (store === "etcd" && isSingle) {
    return () => {
      const wire = openWire("etcd", HOST, 0);
      return { ...wire, request: (n) => wire.request(single(workload, n)) };
    };
  }
  const wire = openWire("http", HOST, 0);
  const counts = { get: keys, put: keys, mixed: 2 * keys, list: 1, batch: keys / BATCH_ITEMS };
  const requests = Array.from({ length: Math.ceil(counts[kind]) }, (_, n) => {
    if (isSingle) return wire.request(single(workload, n));
    return store === "gyre" ? bulkOfGyre(workload, n) : bulkOfEtcd(workload, n);
  });
  const session: Session = {
    hello: wire.hello,
    request: (n) => requests[n % requests.length] ?? wire.hello,
    read: (data) => readHttp(data, kind === "batch"),
  };
  return () => session;
}

function single({ store, namespace, kind, keys }: Workload, n: number): Asked {
  const isMixed = kind === "mixed";
  const isGet = isMixed ? isGetOfMixed(n) : kind === "get";
  const number = ((isMixed ? Math.floor(n / 2) : n) * KEY_STRIDE) % keys;
  const key = `${namespace}/${isMixed && !isGet ? "other" : "key"}-${number}`;
  const path = store === "gyre" ? `/v1/kv/${key}` : key;
  return { method: isGet ? "GET" : "PUT", path, body: VALUE };
}

function post(path: string, json: string): Buffer {
  const fields = `Host: ${HOST}\r\nContent-Type: application/json\r\nContent-Length: ${json.length}`;
  return Buffer.from(`POST ${path} HTTP/1.1\r\n${fields}\r\n\r\n${json}`);
}

function bulkOfGyre({ namespace, kind }: Workload, n: number): Buffer {
  if (kind === "batch") return post(`/v1/batch/${namespace}`, batchBody("put", n * BATCH_ITEMS));
  const path = `/v1/keys/${namespace}?limit=${LIST_KEYS}`;
  return openWire("http", HOST, 0).request({ method: "GET", path, body: "" });
}

/** Through etcd's JSON gateway. */
function bulkOfEtcd({ namespace, kind }: Workload, n: number): Buffer {
  if (kind === "list") {
    const range = { key: btoa(`${namespace}/`), range_end: btoa(`${namespace}0`) };
    return post("/v3/kv/range", JSON.stringify({ ...range, limit: LIST_KEYS, keys_only: true }));
  }
  const success = Array.from({ length: BATCH_ITEMS }, (_, i) => ({
    requestPut: { key: btoa(`${namespace}/key-${n * BATCH_ITEMS + i}`), value: btoa(VALUE) },
  }));
  return post("/v3/kv/txn", JSON.stringify({ success }));
}

/** A batch has status 200 even if items failed, so with `hasItems` the body decides. */
function readHttp(data: Buffer, hasItems: boolean): Message | null {
  const headEnd = data.indexOf("\r\n\r\n");
  if (headEnd < 0) return null;
  const head = data.toString("latin1", 0, headEnd);
  const length = /\r\ncontent-length: (\d+)/i.exec(head)?.[1];
  let bytes = headEnd + 4 + Number(length ?? 0);
  if (length === undefined && /\r\ntransfer-encoding: chunked/i.test(head)) {
    bytes = data.length;
    if (data.toString("latin1", bytes - LAST_CHUNK.length) !== LAST_CHUNK) return null;
  }
  if (data.length < bytes) return null;
  const isOk = head.startsWith("20", 9) && !(hasItems && data.includes('"code":', headEnd));
  if (isOk) return { bytes, answered: true };
  return { bytes, answered: false, problem: data.toString("latin1", headEnd, bytes) };
}
