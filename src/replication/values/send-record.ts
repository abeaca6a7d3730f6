/** Sends a record that another node is to merge. */

import type { MessageKind, WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { HEAVY_RECORD_BYTES } from "../../core/base/limits.ts";
import { hasLargeValue } from "../../core/records/large-value.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { RecordSend } from "../replica/context.ts";

/** Where encodeWrite puts the body of the record. */
const BODY_AT = 4;

/**
 * `fields` begin with those of encodeWrite. REQUIRES: large values are local and held, or the record was read in this
 * event-loop turn. They are kept until the response. `isBackground`: a `write` that no put waits for.
 * @throws PeerError and nothing else.
 */
export function sendRecord(
  r: RecordSend,
  node: NodeId,
  kind: MessageKind<"write" | "hint">,
  fields: WireFields,
  record: CausalRecord,
  timeoutMs: number,
  isBackground = false,
): Promise<WireFields> {
  if (!hasLargeValue(record)) {
    const isHeavy = (fields[BODY_AT] as Uint8Array).length > HEAVY_RECORD_BYTES;
    return r.channel.send(node, kind, fields, { timeoutMs, queue: "batch", isHeavy });
  }
  const endMs = r.env.clock.monotonicMs() + timeoutMs;
  const message = isBackground ? [...fields, true] : [...fields];
  r.underWay.keep(record, endMs, message);
  // In a batch the other messages would wait while the receiver fetches the values.
  const sent = r.channel.send(node, kind, message, { timeoutMs, queue: "direct" });
  const unpin = (...holders: (WireFields | NodeId)[]): void => {
    for (const holder of holders) r.underWay.unpin(record, holder);
  };
  // After a failure the node may still be fetching.
  sent.then(
    () => unpin(message, node),
    () => unpin(message),
  );
  return sent;
}
