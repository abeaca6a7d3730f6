/** What a node may ask a voter to decide about a namespace, and its fields in the message `propose`. */
import { PARTITION_KEY_DEPTH_MAX, type PartitionKeyRule } from "../../core/base/partition-key.ts";
import type { PlacementPolicy } from "../../core/layout/layout.ts";
import type { NamespaceKind } from "../../core/layout/namespace-kind.ts";
import { ORIGIN_CHARACTERS_MAX, RESTORE_ID } from "../../core/layout/namespace-restore.ts";
import { decodePolicy, encodeKind, encodePolicy, readKind } from "../layout/layout-codec.ts";
import type { WireFields, WireValue } from "../peers/wire/peer-channel.ts";
import { asFields, badField, readInt, readString } from "../peers/wire/wire-read.ts";

export type PolicyChoice = { readonly name: string } | PlacementPolicy;

export type Proposal =
  | {
      readonly act: "create";
      readonly name: string;
      readonly policy: PolicyChoice;
      readonly kind: NamespaceKind;
      readonly rule: PartitionKeyRule | null;
      /** The id of the restore for which it is closed from the start. */
      readonly restore?: string;
    }
  | {
      readonly act: "close" | "open";
      readonly name: string;
      readonly id: number;
      readonly restore: string;
    }
  | {
      readonly act: "set-origin";
      readonly name: string;
      readonly id: number;
      readonly origin: string;
    }
  | { readonly act: "delete" | "enable-transactions"; readonly name: string; readonly id: number }
  | {
      readonly act: "reinstate";
      readonly name: string;
      readonly id: number;
      readonly deletedId: number;
    };

const NAME_CHARACTERS_MAX = 63;
const CREATE = 0;
const DELETE = 1;
/** A new property needs an act of its own: a voter that does not know it must refuse it, not ignore it. */
const CREATE_WITH_KIND = 2;
const CREATE_WITH_RULE = 3;
const ENABLE_TRANSACTIONS = 4;
/** It names a deletion, so it is never sent below cluster version 9. */
const REINSTATE = 5;
const CREATE_CLOSED = 6;
const CLOSE = 7;
const OPEN = 8;
const SET_ORIGIN = 9;
const BY_NAME = 0;
const BY_CONTENT = 1;

export function encodeProposal(proposal: Proposal): WireFields {
  if (proposal.act === "reinstate")
    return [REINSTATE, proposal.name, proposal.id, proposal.deletedId];
  if (proposal.act === "set-origin")
    return [SET_ORIGIN, proposal.name, proposal.id, proposal.origin];
  if (proposal.act !== "create" && "restore" in proposal) {
    return [proposal.act === "close" ? CLOSE : OPEN, proposal.name, proposal.id, proposal.restore];
  }
  if (proposal.act !== "create") {
    return [proposal.act === "delete" ? DELETE : ENABLE_TRANSACTIONS, proposal.name, proposal.id];
  }
  const { restore, ...open } = proposal;
  const { name, policy, kind, rule } = open;
  if (restore !== undefined) return [CREATE_CLOSED, restore, ...encodeProposal(open)];
  const choice: WireValue =
    "name" in policy ? [BY_NAME, policy.name] : [BY_CONTENT, encodePolicy(policy)];
  if (rule !== null) {
    return [CREATE_WITH_RULE, name, choice, rule.delimiter, rule.depth, ...encodeKind(kind)];
  }
  return [kind.kind === undefined ? CREATE : CREATE_WITH_KIND, name, choice, ...encodeKind(kind)];
}

/** @throws BadMessageError */
export function decodeProposal(fields: WireFields): Proposal {
  const act = readInt(fields, 0, "propose.act", CREATE, SET_ORIGIN);
  if (act === CREATE_CLOSED) {
    const creation = fields[2] === CREATE_CLOSED ? null : decodeProposal(fields.slice(2));
    if (creation?.act !== "create") throw badField("propose.act", "a creation");
    return { ...creation, restore: readRestore(fields, 1) };
  }
  const name = readString(fields, 1, "propose.name", NAME_CHARACTERS_MAX);
  if (act === SET_ORIGIN) {
    const id = readInt(fields, 2, "propose.id", 1, 0xffff_ffff);
    const origin = readString(fields, 3, "propose.origin", ORIGIN_CHARACTERS_MAX);
    return { act: "set-origin", name, id, origin };
  }
  if (act === CLOSE || act === OPEN) {
    const id = readInt(fields, 2, "propose.id", 1, 0xffff_ffff);
    return { act: act === CLOSE ? "close" : "open", name, id, restore: readRestore(fields, 3) };
  }
  if (act === DELETE || act === ENABLE_TRANSACTIONS || act === REINSTATE) {
    const id = readInt(fields, 2, "propose.id", 1, 0xffff_ffff);
    if (act === REINSTATE) {
      const deletedId = readInt(fields, 3, "propose.deletedId", 1, 0xffff_ffff);
      return { act: "reinstate", name, id, deletedId };
    }
    return { act: act === DELETE ? "delete" : "enable-transactions", name, id };
  }
  const choice = asFields(fields[2], "propose.policy", 2);
  if (choice.length !== 2) throw badField("propose.policy", "two fields");
  const policy =
    readInt(choice, 0, "propose.policy", BY_NAME, BY_CONTENT) === BY_NAME
      ? { name: readString(choice, 1, "policy.name", NAME_CHARACTERS_MAX) }
      : decodePolicy(choice[1]);
  const create = { act: "create", name, policy } as const;
  if (act !== CREATE_WITH_RULE) {
    return { ...create, kind: act === CREATE ? {} : readKind(fields, 3), rule: null };
  }
  const rule = {
    delimiter: readString(fields, 3, "propose.delimiter", 1),
    depth: readInt(fields, 4, "propose.depth", 1, PARTITION_KEY_DEPTH_MAX),
  };
  return { ...create, kind: readKind(fields, 5), rule };
}

function readRestore(fields: WireFields, at: number): string {
  const restore = readString(fields, at, "propose.restore", 32);
  if (!RESTORE_ID.test(restore)) throw badField("propose.restore", "32 hex digits");
  return restore;
}
