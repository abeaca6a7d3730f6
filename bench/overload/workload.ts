/** The requests of the overload and disk benchmarks, in the protocols of Gyre and etcd. */
import { openWire } from "../../test/support/wires.ts";
import { BATCH_ITEMS, batchBody, VALUE } from "../bulk/batches.ts";
import { type EtcdRequest, put, range, transaction } from "../etcd/messages.ts";

export interface Workload {
  readonly store: "gyre" | "etcd";
  readonly ports: readonly number[];
  /** In etcd, a prefix of the keys. */
  readonly namespace: string;
  /** `mixed` alternates gets with puts of other keys. */
  readonly kind: "get" | "put" | "mixed" | "list" | "batch";
  readonly keys: number;
}

interface Message {
  readonly bytes: number;
  readonly answered: boolean;
  /** The body of an HTTP response that reports an error, for the request or for an item of a batch. */
  readonly problem?: string;
}

/** A workload of Gyre in HTTP/1.1. */
export interface Session {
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

export function sessionOf(workload: Workload): Session {
  const { kind } = workload;
  const request = prebuilt(workload, (n) => {
    if (kind === "list" || kind === "batch") return bulkOfGyre(workload, n);
    const { isGet, key } = single(workload, n);
    const asked = { method: isGet ? "GET" : "PUT", path: `/v1/kv/${key}`, body: VALUE } as const;
    return openWire("http", HOST, 0).request(asked);
  });
  return { request, read: (data) => readHttp(data, kind === "batch") };
}

/** Returns the function that gives a workload's request number `n`. A batch is one transaction. */
export function etcdRequestsOf(workload: Workload): (n: number) => EtcdRequest {
  const { namespace, kind } = workload;
  return prebuilt(workload, (n) => {
    if (kind === "list") return range(`${namespace}/`, { listMax: LIST_KEYS });
    if (kind === "batch") {
      const keyOf = (i: number): string => `${namespace}/key-${n * BATCH_ITEMS + i}`;
      return transaction(
        [],
        Array.from({ length: BATCH_ITEMS }, (_, i) => put(keyOf(i), VALUE)),
      );
    }
    const { isGet, key } = single(workload, n);
    return isGet ? range(key) : put(key, VALUE);
  });
}

/** Builds each distinct request once, so that the generator spends no time on it under load. */
function prebuilt<T>({ kind, keys }: Workload, build: (n: number) => T): (n: number) => T {
  const counts = { get: keys, put: keys, mixed: 2 * keys, list: 1, batch: keys / BATCH_ITEMS };
  const requests = Array.from({ length: Math.ceil(counts[kind]) }, (_, n) => build(n));
  return (n) => requests[n % requests.length] as T;
}

function single({ namespace, kind, keys }: Workload, n: number): { isGet: boolean; key: string } {
  const isMixed = kind === "mixed";
  const isGet = isMixed ? isGetOfMixed(n) : kind === "get";
  const number = ((isMixed ? Math.floor(n / 2) : n) * KEY_STRIDE) % keys;
  return { isGet, key: `${namespace}/${isMixed && !isGet ? "other" : "key"}-${number}` };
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
