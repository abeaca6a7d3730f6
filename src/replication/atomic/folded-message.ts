/** The peer message foldedWrite (docs/internals/protocol/atomic-messages.md). Its response is that of a vote. */
import { PeerError, type WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import { badField, readInt } from "../../cluster/peers/wire/wire-read.ts";
import { ballotOf, termOf } from "../../core/atomic/columns.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { encodeBody } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import {
  type Addressed,
  decodeAck,
  decodeWrite,
  type OwnerCount,
} from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";
import type { Route } from "../routing/route.ts";
import { confirmsPremise, FOLD_OWNERS, type Premise } from "./folded-write.ts";
import { type CastVote, castOn, type Proposal, type Vote, type Voter } from "./vote.ts";
import { decodeVote, encodeVote } from "./vote-message.ts";

export interface FoldedMessage extends Addressed {
  readonly proposal: Proposal;
  readonly premise: Premise;
}

export const FOLDED_WRITE = dataMessage({
  id: 72,
  name: "foldedWrite",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  // A second copy is refused, since the first has raised the promise.
  isRepeatable: true,
  layout: "key-owners",
  showsRows: true,
  expires: true,
  request: { encode: encodeFoldedMessage, decode: decodeFoldedMessage },
  response: {
    encode: (vote: Vote, { proposal }) => encodeVote(vote, { proposal, knownBallot: null }),
    decode: (fields, { owners }: OwnerCount, hasher, from) =>
      decodeVote(hasher, fields, from, owners),
  },
  keysIn: ({ key }) => [key],
});

export function encodeFoldedMessage(message: FoldedMessage): WireFields {
  const { layoutVersion, key, proposal, premise } = message;
  const write = [
    layoutVersion,
    key.namespace,
    key.text,
    proposal.head,
    encodeBody(proposal.record),
  ];
  return [...write, premise.ballot, premise.generations];
}

/** @throws PeerError refused `bad_message` */
function decodeFoldedMessage(fields: WireFields, hasher: Hasher, from: NodeId): FoldedMessage {
  const { layoutVersion, key, record, head } = decodeWrite(hasher, fields, from);
  const ballot = readInt(fields, 5, "baseBallot", 0, Number.MAX_SAFE_INTEGER);
  checkBaseBallot(ballot, record);
  const generations = decodeAck(fields.slice(6), FOLD_OWNERS);
  return { layoutVersion, key, proposal: { record, head }, premise: { ballot, generations } };
}

/** @throws PeerError refused `bad_message` */
export function checkBaseBallot(ballot: number, record: CausalRecord): void {
  if (termOf(ballot) >= termOf(ballotOf(record))) {
    throw badField("baseBallot", "a ballot of an earlier term than the record's");
  }
}

/**
 * A peer's step. A refusal stores nothing, not even the promise, so that it disturbs no rival.
 * @throws PeerError refused `premise_failed`, DiskFullError
 */
export function acceptFolded(
  r: Voter,
  route: Route,
  { key, proposal, premise }: Omit<FoldedMessage, "layoutVersion">,
  from: NodeId,
): CastVote {
  // A commit that fails takes rows back, so it must not come between the check and the merge.
  r.store.settle();
  const stored = r.store.read(key);
  const shown = castOn(r, key, route, stored, null).vote;
  const term = termOf(ballotOf(proposal.record));
  if (!confirmsPremise(r, route, shown, { from, term, premise }))
    throw premiseFailed(shown.promise);
  r.counters.replicaWrites++;
  return castOn(r, key, route, stored, proposal);
}

const PREMISE_FAILED = "premise_failed";

/** `promise`: that of the refusing owner's row. */
export function premiseFailed(promise: number): PeerError {
  const message = "This owner needs a prepare round before the write";
  return new PeerError("refused", PREMISE_FAILED, message, { detail: promise });
}

/** The promise that such a refusal names. Null for any other error. */
export function refusingPromise(error: unknown): number | null {
  if (!(error instanceof PeerError) || error.code !== PREMISE_FAILED) return null;
  const { detail } = error;
  return typeof detail === "number" && Number.isSafeInteger(detail) ? detail : 0;
}
