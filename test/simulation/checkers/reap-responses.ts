/**
 * Checks each member's response to a reaper against its disk. A member may agree to reap a row or compact its context
 * only if it holds that same row, has not changed it for four message lifetimes, and holds no hint that is as old. One
 * wrong response loses a value only if all other members agree too, so each is checked by itself.
 */
import type { WireFields } from "../../../src/cluster/peers/wire/peer-channel.ts";
import { decodeRequest, decodeResponse } from "../../../src/cluster/peers/wire/peer-codec.ts";
import { equalBytes } from "../../../src/core/base/bytes.ts";
import { oldestStamp, REAP_RESPONSES } from "../../../src/core/records/reap.ts";
import { newestStamp } from "../../../src/core/records/record.ts";
import { decodeHead } from "../../../src/core/records/record-codec.ts";
import type { Stamp } from "../../../src/core/records/version.ts";
import { QUARANTINE_SIDE_TABLE } from "../../../src/storage/contract/side-tables.ts";
import { MESSAGES } from "../../support/peer-messages.ts";
import type { KeyState } from "../key-state.ts";
import { ownsNow } from "../ring/owner-sets.ts";
import type { SimNode } from "../sim-node.ts";

/** A reason why the member must not agree to one item. */
export interface Objection {
  /** Indexes of the message in the request, and of the item in the message. */
  readonly message: number;
  readonly item: number;
  readonly key: string;
  readonly why: string;
  /** It lapses after this time, if the row becomes quiet while the message waits for its turn. */
  readonly forMs: number;
}

const ITEM_FIELDS = 5;
/** Four message lifetimes, less a margin for clocks that run fast. */
const QUIET_LIVES = 3.95;
const UNQUIET = "has changed its row within four message lifetimes";

export interface Asked {
  readonly node: SimNode;
  readonly keys: ReadonlyMap<string, KeyState>;
  readonly isRotten: (key: KeyState) => boolean;
  /** How long the node's row has been unchanged. */
  readonly quietMs: (key: KeyState) => number;
  readonly lifeMs: number;
}

/** REQUIRES: called before the node sees the request. Any change after that makes the node refuse anyway. */
export function objectionsTo(asked: Asked, body: Uint8Array): Objection[] {
  const objections: Objection[] = [];
  const { flat } = decodeRequest(body);
  for (let message = 0; 3 * message < flat.length; message++) {
    if (flat[3 * message] !== MESSAGES.reapAsk.id) continue;
    const items = (flat[3 * message + 2] as WireFields)[2] as WireFields;
    for (let item = 0; ITEM_FIELDS * item < items.length; item++) {
      const [, namespace, name, , stamp] = items.slice(ITEM_FIELDS * item);
      const key = asked.keys.get(name as string);
      if (key === undefined || key.namespace !== namespace) continue;
      const why = objectionTo(asked, key, stamp as Stamp);
      const forMs = why === UNQUIET ? QUIET_LIVES * asked.lifeMs - asked.quietMs(key) : Infinity;
      if (why !== null) objections.push({ message, item, key: key.name, why, forMs });
    }
  }
  return objections;
}

function objectionTo({ node, isRotten, quietMs, lifeMs }: Asked, key: KeyState, stamp: Stamp) {
  for (const { sideTable, namespace, key: bytes, head } of node.disk.sideRows()) {
    if (sideTable === QUARANTINE_SIDE_TABLE || namespace !== key.namespace) continue;
    if (!equalBytes(bytes, key.bytes) || oldestStamp(decodeHead(head)) > stamp) continue;
    return `has an equally old row in the side table ${sideTable}`;
  }
  if (isRotten(key)) return null;
  const row = node.rowOf(key);
  if (!ownsNow(key, node.index)) {
    const isLeft = row !== undefined && oldestStamp(decodeHead(row.head)) <= stamp;
    return isLeft ? "has an orphaned row" : null;
  }
  if (row === undefined) return "has no row";
  if (newestStamp(decodeHead(row.head)) !== stamp) return "has a different row";
  return quietMs(key) < QUIET_LIVES * lifeMs ? UNQUIET : null;
}

const WRITES: readonly unknown[] = [MESSAGES.write.id, MESSAGES.writeSlice.id, MESSAGES.hint.id];

/** True if the request was one write or hint, and it succeeded. In a batch, the time of each merge is unknown. */
export function isOneWriteDone(request: Uint8Array, response: Uint8Array): boolean {
  const { flat } = decodeRequest(request);
  return flat.length === 3 && WRITES.includes(flat[0]) && decodeResponse(response, 1)[0] === 0;
}

/** The objections to items that the node agreed to anyway. */
export function overruled(
  objections: readonly Objection[],
  request: Uint8Array,
  response: Uint8Array,
): readonly Objection[] {
  if (objections.length === 0) return [];
  const responses = decodeResponse(response, decodeRequest(request).flat.length / 3);
  return objections.filter(({ message, item }) => {
    const [isRefusal, said] = responses.slice(2 * message);
    if (isRefusal !== 0) return false;
    const bytes = (said as WireFields)[0] as Uint8Array;
    return bytes[item] === REAP_RESPONSES.agreed;
  });
}
