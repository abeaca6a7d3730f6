/**
 * The `restored` message. A node that holds rows of a restored backup in a side table asks the other owners what they
 * have for those keys (docs/internals/protocol/reaping.md).
 *
 *     restored   [version, [ns, key ..]]   -> [[horizon | nil, head | nil, restored head | nil ..]]
 *
 * An owner that cannot report on a key yet sends nil as the horizon.
 */
import type { WireFields, WireValue } from "../../cluster/peers/wire/peer-channel.ts";
import { readArray, readInt } from "../../cluster/peers/wire/wire-read.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { Key } from "../../core/base/key.ts";
import { RESTORED_KEYS_AT_ONCE } from "../../core/base/limits.ts";
import { encodeHead } from "../../core/records/record-codec.ts";
import type { OwnerReport } from "../../core/records/restored.ts";
import { badMessage, decodeKey, readHead } from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";

interface RestoredQuestion {
  readonly layoutVersion: number;
  readonly keys: readonly Key[];
}

export const RESTORED = dataMessage({
  id: 51,
  name: "restored",
  onDiskFull: "nothing-stored",
  // The handler gives one refusal if the layouts differ, the database may be a copy, or a restore has not ended.
  layout: "in-handler",
  showsRows: true,
  request: { encode: encodeRestored, decode: decodeRestored },
  response: {
    encode: encodeReports,
    decode: (fields, { keys }: RestoredQuestion) => decodeReports(fields, keys.length),
  },
});

function encodeRestored({ layoutVersion, keys }: RestoredQuestion): WireFields {
  return [layoutVersion, keys.flatMap((key): WireValue[] => [key.namespace, key.text])];
}

/** @throws PeerError refused `bad_message` */
function decodeRestored(fields: WireFields, hasher: Hasher): RestoredQuestion {
  const layoutVersion = readInt(fields, 0, "layoutVersion", 1, Number.MAX_SAFE_INTEGER);
  const flat = readArray(fields, 1, "keys", 2 * RESTORED_KEYS_AT_ONCE);
  if (flat.length % 2 !== 0) throw badMessage("keys: truncated");
  const keys: Key[] = [];
  for (let at = 0; at < flat.length; at += 2) keys.push(decodeKey(hasher, flat, at));
  return { layoutVersion, keys };
}

/** Null stands for a key on which this node cannot report yet. */
function encodeReports(reports: readonly (OwnerReport | null)[]): WireFields {
  const flat = reports.flatMap((report): WireValue[] => {
    if (report === null) return [null, null, null];
    const { horizon, record, restored } = report;
    return [horizon, record && encodeHead(record), restored && encodeHead(restored)];
  });
  return [flat];
}

/** @throws PeerError refused `bad_message` unless there are exactly `count` reports. */
function decodeReports(fields: WireFields, count: number): (OwnerReport | null)[] {
  const flat = readArray(fields, 0, "heard", 3 * count);
  if (flat.length !== 3 * count) throw badMessage("heard: expected one report per key");
  const headAt = (at: number) => (flat[at] === null ? null : readHead(flat, at));
  return Array.from({ length: count }, (_, i) => {
    if (flat[3 * i] === null) return null;
    return {
      horizon: readInt(flat, 3 * i, "horizon", 0, Number.MAX_SAFE_INTEGER),
      record: headAt(3 * i + 1),
      restored: headAt(3 * i + 2),
    };
  });
}
