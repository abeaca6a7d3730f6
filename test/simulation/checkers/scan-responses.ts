/**
 * An owner's scan response must list all its rows. An unreadable row is listed without a head, or the list would treat
 * the key as absent. It may leave out a row only in a gap that it declares, and only if the row is durable, settled and
 * dead at the asker's time. Whether a client notices depends on which owners were read, so every response of an owner
 * that may have such rows is checked against its disk.
 */
import { MESSAGES_PATH } from "../../../src/cluster/peers/auth/peer-auth.ts";
import type { WireFields } from "../../../src/cluster/peers/wire/peer-channel.ts";
import { decodeRequest, decodeResponse } from "../../../src/cluster/peers/wire/peer-codec.ts";
import { compareBytes, equalBytes } from "../../../src/core/base/bytes.ts";
import { LIST_LIMIT_MAX } from "../../../src/core/base/limits.ts";
import { isPending } from "../../../src/core/intents/pending-rows.ts";
import { dataOf } from "../../../src/core/records/atomic-columns.ts";
import { sumOf } from "../../../src/core/records/counter.ts";
import { liveSiblings } from "../../../src/core/records/record.ts";
import { decodeHead } from "../../../src/core/records/record-codec.ts";
import type { PeerRequest, PeerResponse } from "../../../src/env/transport.ts";
import {
  decodeScanResponse,
  SCAN_REQUEST,
  type ScanMessage,
  type ScanResponse,
} from "../../../src/replication/messages/data-messages.ts";
import { MESSAGES } from "../../support/peer-messages.ts";
import type { KeyState } from "../key-state.ts";
import type { Ledger } from "../ledger.ts";
import type { SimOptions } from "../options.ts";
import type { SimNode } from "../sim-node.ts";
import type { Report } from "./report.ts";

/** One scan of a request, with the rows in its range and their sequence numbers when the request arrived. */
interface TakenScan {
  readonly message: number;
  readonly scan: ScanMessage;
  readonly rows: ReadonlyMap<KeyState, number>;
}

/** REQUIRES: called before the node sees the request. */
export function takeScans(
  world: {
    readonly ledger: Ledger;
    readonly options: Pick<SimOptions, "deadRunRows">;
    readonly node: (index: number) => SimNode;
    readonly violate: Report;
  },
  index: number,
  { path, body: asked }: PeerRequest,
): (response: PeerResponse) => void {
  const { keys, rotten } = world.ledger;
  const all = [...keys.values()];
  const hasRotten = all.some((key) => rotten.has(`${index}/${key.name}`));
  const maySkip = world.options.deadRunRows !== undefined;
  if (!(hasRotten || maySkip) || path !== MESSAGES_PATH) return () => undefined;
  const node = world.node(index);
  const taken = takenScans(node, all, asked);
  return ({ status, body }) => {
    if (status !== 200) return;
    for (const key of leftOut(node, taken, asked, body)) {
      world.violate("lists", `node ${index} leaves its row of ${key.name} out of a list`);
    }
  };
}

function takenScans(
  node: SimNode,
  keys: Iterable<KeyState>,
  body: Uint8Array,
): readonly TakenScan[] {
  const taken: TakenScan[] = [];
  const { flat } = decodeRequest(body);
  for (let message = 0; 3 * message < flat.length; message++) {
    if (flat[3 * message] !== MESSAGES.scan.id) continue;
    const scan = SCAN_REQUEST.decode(flat[3 * message + 2] as WireFields);
    const rows = new Map<KeyState, number>();
    for (const key of keys) {
      const row = key.namespace === scan.namespace ? node.rowOf(key) : undefined;
      if (row !== undefined && isBetween(key.bytes, scan)) rows.set(key, row.sequence);
    }
    taken.push({ message, scan, rows });
  }
  return taken;
}

/** The keys that the responses omit although their rows were there, unchanged, all the time. */
function leftOut(
  node: SimNode,
  taken: readonly TakenScan[],
  request: Uint8Array,
  response: Uint8Array,
): KeyState[] {
  if (taken.length === 0) return [];
  const responses = decodeResponse(response, decodeRequest(request).flat.length / 3);
  return taken.flatMap(({ message, scan, rows }) => {
    const [isRefusal, said] = responses.slice(2 * message);
    if (isRefusal !== 0) return [];
    const told = decodeScanResponse(said as WireFields, LIST_LIMIT_MAX);
    return [...rows]
      .filter(([key, sequence]) => node.rowOf(key)?.sequence === sequence)
      .map(([key]) => key)
      .filter((key) => speaksOf(told, scan, key.bytes) && !names(told, key.bytes))
      .filter((key) => !(isInGap(told, scan, key.bytes) && isSkippable(node, key, scan)));
  });
}

function isInGap({ rows, gaps }: ScanResponse, { reverse }: ScanMessage, key: Uint8Array): boolean {
  const before = rows.filter((row) => compareBytes(row.key, key) < 0 !== reverse);
  return gaps?.has(before.length) === true;
}

/** Rot that the node has not read yet cannot change what it knows, so the row is judged as it was written. */
function isSkippable(node: SimNode, key: KeyState, { deadAtMs }: ScanMessage): boolean {
  const row = node.rowOf(key);
  if (row === undefined || deadAtMs === undefined) return false;
  if (node.durableRowOf(key)?.sequence !== row.sequence) return false;
  const record = decodeHead(node.disk.intactHeadOf(row));
  if (isPending(record)) return false;
  if (key.kind === "counters") return sumOf(record, deadAtMs) === null;
  return liveSiblings(dataOf(record), deadAtMs).length === 0;
}

function isBetween(key: Uint8Array, { start, end }: ScanMessage): boolean {
  return compareBytes(key, start) >= 0 && (end === null || compareBytes(key, end) < 0);
}

/** A truncated response says nothing about keys beyond its last row. */
function speaksOf(
  { rows, more }: ScanResponse,
  { reverse }: ScanMessage,
  key: Uint8Array,
): boolean {
  const last = rows.at(-1);
  if (!more || last === undefined) return true;
  const order = compareBytes(key, last.key);
  return reverse ? order >= 0 : order <= 0;
}

function names({ rows }: ScanResponse, key: Uint8Array): boolean {
  return rows.some((row) => equalBytes(row.key, key));
}
