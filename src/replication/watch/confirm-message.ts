/** The peer message `confirm`: a read of an owner's own row, whose response counts like an ack. */
import type { WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { Vote } from "../atomic/vote.ts";
import {
  allowsValues,
  decodeAck,
  decodeReadResponse,
  encodeAck,
  encodeReadResponse,
  type Known,
  type OwnerCount,
  READ,
  type ReadTerms,
} from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";

/** Its fields are those of `read`. */
export const CONFIRM = dataMessage({
  id: 78,
  name: "confirm",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  isRepeatable: true,
  isRead: () => true,
  layout: "key-owners",
  showsRows: true,
  asksForValues: allowsValues,
  request: READ.request,
  response: {
    encode: encodeHeldRow,
    decode: (fields, { owners, knownRecord }: OwnerCount & Known, hasher, node) =>
      decodeHeldRow(hasher, fields, { node, owners, known: knownRecord }),
  },
});

/** A durable row. Hints are left out, because they do not stay with the owner. */
export type HeldRow = Pick<Vote, "record" | "counts" | "generations">;

export function encodeHeldRow(row: HeldRow, terms: ReadTerms): WireFields {
  return [...encodeAck(row.generations), ...encodeReadResponse(row, terms)];
}

/** @throws PeerError refused `bad_message` */
export function decodeHeldRow(
  hasher: Hasher,
  fields: WireFields,
  asked: { readonly node: NodeId; readonly owners: number; readonly known: CausalRecord | null },
): HeldRow {
  const generations = decodeAck(fields, asked.owners);
  const { record, counts } = decodeReadResponse(hasher, fields.slice(1), asked.node, asked.known);
  return { record, counts, generations };
}
