/**
 * `held` asks whether an owner's row covers a hint (docs/internals/protocol/data-messages.md). A read would not do: it
 * includes the hints that the owner keeps for others, and does not identify the database that responds.
 */

import { wireStruct } from "../../cluster/peers/wire/wire-struct.ts";
import { encodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import {
  addressed,
  decodeAck,
  encodeAck,
  type OwnerCount,
  readHead,
} from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";

export interface Held {
  /** As in an ack, or null if the record is not held. */
  readonly generations: readonly number[] | null;
}

export const HELD = dataMessage({
  id: 8,
  name: "held",
  onDiskFull: "nothing-stored",
  isRepeatable: true,
  layout: "key-owners",
  // The sender drops its hint if this node has the record, but the rows of a copied database are about to be set apart.
  showsRows: true,
  // Only the head is sent: an owner that covers the dots has had their values.
  request: addressed(
    wireStruct<{ readonly record: CausalRecord }>({
      record: { read: readHead, write: encodeHead },
    }),
  ),

  response: {
    encode: ({ generations }: Held) => (generations === null ? [null] : encodeAck(generations)),
    decode: (fields, { owners }: OwnerCount) => ({
      generations: fields[0] === null ? null : decodeAck(fields, owners),
    }),
  },
  keysIn: ({ key }) => [key],
});
