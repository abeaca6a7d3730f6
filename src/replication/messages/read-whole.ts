/**
 * Reads a record whose values together may exceed the size of a peer message, since a merge of siblings has no limit.
 */
import {
  type MessageKind,
  PeerError,
  type WireFields,
} from "../../cluster/peers/wire/peer-channel.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { equalDots } from "../../core/records/context.ts";
import type { Sibling } from "../../core/records/version.ts";
import { decodeReadResponse, encodeRead, READ, type ReadResponse } from "./data-messages.ts";

/**
 * Sends one message to the peer, within the caller's rate limit. `fetchedBytes`: the size of the values that travel
 * besides the request, if known. @throws PeerError
 */
export type Ask = (
  kind: MessageKind,
  fields: WireFields,
  fetchedBytes?: number,
) => Promise<WireFields>;

export function isTooLarge(error: unknown): boolean {
  if (!(error instanceof PeerError)) return false;
  return error.code === "too_large" || error.code === "answer_too_large";
}

/**
 * One node's record with all its values (large ones by name), sibling by sibling if they do not fit one response. Null
 * when the record changed meanwhile. @throws PeerError
 */
export async function readWhole(
  hasher: Hasher,
  node: NodeId,
  layoutVersion: number,
  key: Key,
  ask: Ask,
): Promise<ReadResponse | null> {
  const read = async (bodyBytesMax: number, sibling?: number): Promise<ReadResponse | null> => {
    const fields = encodeRead(layoutVersion, key, bodyBytesMax, null, sibling);
    try {
      return decodeReadResponse(hasher, await ask(READ, fields), node);
    } catch (error) {
      if (isTooLarge(error)) return null;
      throw error;
    }
  };
  const whole = await read(Number.MAX_SAFE_INTEGER);
  if (whole !== null) return whole;
  const first = await read(0);
  if (first === null || first.record === null) return first;
  const values: Sibling[] = [];
  for (const at of first.record.siblings.keys()) {
    const part = await read(Number.MAX_SAFE_INTEGER, at);
    values.push(...(part?.record?.siblings ?? []));
  }
  // That may have taken minutes, and a record so old could have been reaped everywhere. So read the head again.
  const last = await read(0);
  if (last === null || last.record === null) return last;
  const siblings: Sibling[] = [];
  for (const { dot } of last.record.siblings) {
    const found = values.find((value) => equalDots(value.dot, dot));
    if (found === undefined) return null;
    siblings.push(found);
  }
  return { ...last, record: { context: last.record.context, siblings } };
}
