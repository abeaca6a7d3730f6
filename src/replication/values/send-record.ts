/** Sends a record that another node is to merge. */

import type { MessageKind, WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { HEAVY_RECORD_BYTES } from "../../core/base/limits.ts";
import { hasLargeValue } from "../../core/records/large-value.ts";
import { encodeBody } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { RecordSend } from "../replica/context.ts";
import { isSentWhole, withWholeValues } from "./whole-values.ts";

/** Where encodeWrite puts the body of the record. */
const BODY_AT = 4;

/**
 * `fields` begin with those of encodeWrite. REQUIRES: large values are local and held, or the record was read in this
 * event-loop turn. They are kept until the timeout. @throws PeerError and nothing else.
 */
export function sendRecord(
  r: RecordSend,
  node: NodeId,
  kind: MessageKind<"write" | "hint">,
  fields: WireFields,
  record: CausalRecord,
  timeoutMs: number,
): Promise<WireFields> {
  if (!hasLargeValue(record)) {
    const isHeavy = (fields[BODY_AT] as Uint8Array).length > HEAVY_RECORD_BYTES;
    return r.channel.send(node, kind, fields, { timeoutMs, lane: "batch", isHeavy });
  }
  const endMs = r.env.clock.monotonicMs() + timeoutMs;
  r.underWay.keep(record, endMs);
  // In a batch the other messages would wait while the receiver fetches the values.
  if (!isSentWhole(r, node, record)) {
    return r.channel.send(node, kind, fields, { timeoutMs, lane: "direct" });
  }
  return withWholeValues(r, node, [record], endMs, ([whole]) => {
    const leftMs = Math.max(1, endMs - r.env.clock.monotonicMs());
    const changed = fields.with(BODY_AT, encodeBody(whole ?? record));
    return r.channel.send(node, kind, changed, { timeoutMs: leftMs, lane: "batch", isHeavy: true });
  });
}
