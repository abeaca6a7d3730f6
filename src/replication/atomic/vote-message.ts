/** The peer message vote (docs/internals/protocol/atomic-messages.md). */
import type { WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import { readBoolean, readBytes, readInt } from "../../cluster/peers/wire/wire-read.ts";

import type { Hasher } from "../../core/base/hasher.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { isPending } from "../../core/intents/pending-rows.ts";
import { dataOf } from "../../core/records/atomic-columns.ts";
import { encodeBody, encodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import {
  type Addressed,
  decodeAck,
  decodeAddress,
  decodeWireRecord,
  decodeWrite,
  type OwnerCount,
} from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";
import type { Proposal, Vote } from "./vote.ts";

export const VOTE = dataMessage({
  id: 70,
  name: "vote",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  isRepeatable: true,
  isRead: (fields) => fields[3] === null,
  layout: "key-owners",
  // An old copy of the database may also have forgotten promises.
  showsRows: true,
  expires: true,
  asksForValues: () => true,
  request: {
    encode: ({ layoutVersion, key, proposal, knownBallot }: VoteMessage) =>
      encodeVoteMessage(layoutVersion, key, proposal, knownBallot),
    decode: decodeVoteMessage,
  },
  response: {
    encode: encodeVote,
    decode: (fields, { owners }: OwnerCount, hasher, from) =>
      decodeVote(hasher, fields, from, owners),
  },
  keysIn: ({ key }) => [key],
});

const NUMBER_MAX = Number.MAX_SAFE_INTEGER;

export interface VoteMessage extends Addressed {
  readonly proposal: Proposal | null;
  /** The asker has the state of this ballot, and wants the row if it has another. Null: it never wants the row. */
  readonly knownBallot: number | null;
}

export function encodeVoteMessage(
  layoutVersion: number,
  { namespace, text }: Key,
  proposal: Proposal | null,
  knownBallot: number | null,
): WireFields {
  if (proposal === null) return [layoutVersion, namespace, text, null, null, knownBallot];
  const { record, head, needsReserve } = proposal;
  const fields = [layoutVersion, namespace, text, head, encodeBody(record), knownBallot];
  return needsReserve ? [...fields, true] : fields;
}

/** @throws PeerError refused `bad_message` */
function decodeVoteMessage(fields: WireFields, hasher: Hasher, from: NodeId): VoteMessage {
  const knownBallot = fields[5] === null ? null : readInt(fields, 5, "knownBallot", 0, NUMBER_MAX);
  const proposal = fields[3] === null ? null : decodeWrite(hasher, fields, from);
  const { layoutVersion, key } = proposal ?? decodeAddress(hasher, fields);
  if (proposal !== null && fields[6] !== undefined && readBoolean(fields, 6, "needsReserve")) {
    return { layoutVersion, key, proposal: { ...proposal, needsReserve: true }, knownBallot };
  }
  return { layoutVersion, key, proposal, knownBallot };
}

export function encodeVote(
  vote: Vote,
  { proposal, knownBallot }: Pick<VoteMessage, "proposal" | "knownBallot">,
): WireFields {
  const { before, ballot, promise, counts, generations, record } = vote;
  const fields = [generations, before, ballot, promise, counts];
  const isWanted = knownBallot !== null && ballot !== knownBallot && ballot > 0;
  if (record === null || !isWanted) return fields;
  // A get has no use for the receipts, which can be much larger than the value. It must see an intent or
  // a decision, which share their column.
  const shown = proposal === null && !isPending(record) ? dataOf(record) : record;
  return [...fields, encodeHead(shown), encodeBody(shown)];
}

/** @throws PeerError refused `bad_message` */
export function decodeVote(hasher: Hasher, fields: WireFields, from: NodeId, owners: number): Vote {
  return {
    generations: decodeAck(fields, owners),
    before: readInt(fields, 1, "before", 0, NUMBER_MAX),
    ballot: readInt(fields, 2, "ballot", 0, NUMBER_MAX),
    promise: readInt(fields, 3, "promise", 0, NUMBER_MAX),
    counts: readBoolean(fields, 4, "counts"),
    record: fields[5] === undefined ? null : decodeRow(hasher, fields, from),
  };
}

function decodeRow(hasher: Hasher, fields: WireFields, from: NodeId): CausalRecord {
  const head = readBytes(fields, 5, "head", NUMBER_MAX);
  return decodeWireRecord(hasher, head, readBytes(fields, 6, "body", NUMBER_MAX), from);
}
