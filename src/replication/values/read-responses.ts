import type { WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { withoutValues } from "../../core/records/record.ts";
import {
  alone,
  encodeReadResponse,
  type ReadMessage,
  type ReadResponse,
} from "../messages/data-messages.ts";
import type { Needs } from "../replica/context.ts";
import { isSentWhole, withWholeValues } from "./whole-values.ts";

type Deps = Needs<"env" | "membership" | "store" | "underWay">;

/** Encodes the response to a peer's read. REQUIRES: its large values are kept until the timeout. */
export function handleRead(
  r: Deps,
  asker: NodeId,
  response: ReadResponse,
  message: ReadMessage,
  timeoutMs: number,
): WireFields | Promise<WireFields> {
  if (response.record === null || !isSentWhole(r, asker, response.record)) {
    return encodeReadResponse(response, message);
  }
  const { sibling, bodyBytesMax } = message;
  const record = sibling === null ? response.record : alone(response.record, sibling);
  if (record === null) return encodeReadResponse({ ...response, record }, message);
  const question = { ...message, sibling: null };
  const short = encodeReadResponse({ ...response, record: withoutValues(record) }, question);
  const bytes = record.siblings.reduce((sum, { valueBytes }) => sum + valueBytes, 0);
  if (short[1] === true || bytes > bodyBytesMax) return short;
  const endMs = r.env.clock.monotonicMs() + timeoutMs;
  return withWholeValues(r, asker, [record], endMs, ([whole]) =>
    encodeReadResponse({ ...response, record: whole ?? null }, question),
  );
}
