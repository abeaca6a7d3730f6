/** The peer message `ring`: reports, proposals and notices of a rebalance. */
import { MEMBERS_MAX, POLICIES_MAX } from "../../core/base/limits.ts";
import type { Leaver } from "../../core/layout/layout.ts";
import type { TargetLayout } from "../../core/rebalance/target-layout.ts";
import {
  decodePolicy,
  encodeMember,
  encodePolicy,
  layoutBytes,
  readMember,
} from "../layout/layout-codec.ts";
import { readNodeId } from "../members/member-entry.ts";
import { controlMessage } from "../peers/wire/control-message.ts";
import type { WireFields } from "../peers/wire/peer-channel.ts";
import { asFields, readArray, readBoolean, readInt, readString } from "../peers/wire/wire-read.ts";
import { int, nullable, ordinal, text, wireStruct } from "../peers/wire/wire-struct.ts";
import { decodeReport, encodeReport, type RebalanceReport } from "./report.ts";

/** The first field of the message. */
export const REBALANCE_ACTS = { report: 0, target: 1, stop: 2, copyRate: 3, notice: 4 } as const;
const PLAN_ID_CHARACTERS_MAX = 64;
const POLICY_NAME_CHARACTERS_MAX = 63;

export type RebalanceProposal =
  | {
      /** Sets the target layout. The name must stay: the log event `ring-ordered` has shown it since 0.2.0. */
      readonly act: "wish";
      readonly targetLayout: TargetLayout;
      /** Apply only if the cluster has not changed since this plan. Null: apply unconditionally. */
      readonly planId: string | null;
    }
  | { readonly act: "stop" };

export type RingRequest =
  | RebalanceProposal
  | { readonly act: "report" }
  | { readonly act: "copyRate"; readonly bytesPerSecond: number }
  | { readonly act: "notice"; readonly version: number };

const STATUSES = ["ordered", "unchanged", "invalid", "moved-on", "unavailable"] as const;
export const REASON_CHARACTERS_MAX = 4_000;

/** A voter's response to a proposal. */
export interface Verdict {
  readonly status: (typeof STATUSES)[number];
  readonly reason: string;
  readonly layout: Uint8Array | null;
}

export const VERDICT = wireStruct<Verdict>({
  status: ordinal(STATUSES),
  reason: text(REASON_CHARACTERS_MAX),
  layout: nullable(layoutBytes),
});

/** Null for a copy rate or a notice. */
export type RingResponse = RebalanceReport | Verdict | null;

/** Sent only to members with MemberEntry.knowsRebalance. */
export const RING = controlMessage({
  id: 27,
  name: "ring",
  onDiskFull: "nothing-stored",
  request: { encode: encodeRequest, decode: decodeRequest },
  response: {
    encode: (response: RingResponse) => {
      if (response === null) return [];
      return "work" in response ? encodeReport(response) : VERDICT.encode(response);
    },
    decode: (fields, { act }) => {
      if (act === "report") return decodeReport(fields);
      return act === "wish" || act === "stop" ? VERDICT.decode(fields) : null;
    },
  },
});

function encodeRequest(request: RingRequest): WireFields {
  switch (request.act) {
    case "report":
      return [REBALANCE_ACTS.report];
    case "copyRate":
      return [REBALANCE_ACTS.copyRate, request.bytesPerSecond];
    case "notice":
      return [REBALANCE_ACTS.notice, request.version];
    default:
      return encodeProposal(request);
  }
}

/** @throws BadMessageError */
function decodeRequest(fields: WireFields): RingRequest {
  switch (readInt(fields, 0, "ring.act", 0, REBALANCE_ACTS.notice)) {
    case REBALANCE_ACTS.report:
      return { act: "report" };
    case REBALANCE_ACTS.stop:
      return { act: "stop" };
    case REBALANCE_ACTS.copyRate:
      return { act: "copyRate", bytesPerSecond: int(1).read(fields, 1, "ring.copyRate") };
    case REBALANCE_ACTS.notice:
      return { act: "notice", version: int(1).read(fields, 1, "ring.version") };
    default:
      return decodeTarget(fields);
  }
}

/** [1, members, leavers, stays, accepts fewer copies, plan id or null, accepts loss, [name, policy]...] or [2] */
function encodeProposal(proposal: RebalanceProposal): WireFields {
  if (proposal.act === "stop") return [REBALANCE_ACTS.stop];
  const { targetLayout, planId } = proposal;
  return [
    REBALANCE_ACTS.target,
    (targetLayout.members ?? []).map(encodeMember),
    (targetLayout.leaves ?? []).map(({ id, successor, isLost }) => [id, successor, isLost]),
    [...(targetLayout.stays ?? [])],
    targetLayout.acceptsFewerCopies === true,
    planId,
    targetLayout.acceptsLoss === true,
    Object.entries(targetLayout.policies ?? {}).map(([name, policy]) => [
      name,
      encodePolicy(policy),
    ]),
  ];
}

/** Every proposal comes from an operator, so a target always resumes a paused rebalance. @throws BadMessageError */
function decodeTarget(fields: WireFields): RebalanceProposal {
  return {
    act: "wish",
    targetLayout: {
      members: readArray(fields, 1, "ring.members", MEMBERS_MAX).map(readMember),
      leaves: readArray(fields, 2, "ring.leavers", MEMBERS_MAX).map((item): Leaver => {
        const leaver = asFields(item, "ring.leaver", 3);
        return {
          id: readNodeId(leaver, 0, "leaver.id"),
          successor: leaver[1] === null ? null : readNodeId(leaver, 1, "leaver.successor"),
          isLost: readBoolean(leaver, 2, "leaver.isLost"),
        };
      }),
      stays: readArray(fields, 3, "ring.stays", MEMBERS_MAX).map((_, index, nodes) =>
        readNodeId(nodes, index, "ring.stays"),
      ),
      acceptsFewerCopies: readBoolean(fields, 4, "ring.acceptsFewerCopies"),
      acceptsLoss: readBoolean(fields, 6, "ring.acceptsLoss"),
      policies: Object.fromEntries(
        readArray(fields, 7, "ring.policies", POLICIES_MAX).map((item) => {
          const pair = asFields(item, "ring.policy", 2);
          const name = readString(pair, 0, "policy.name", POLICY_NAME_CHARACTERS_MAX);
          return [name, decodePolicy(pair[1])];
        }),
      ),
      resumes: true,
    },
    planId: fields[5] === null ? null : readString(fields, 5, "ring.plan", PLAN_ID_CHARACTERS_MAX),
  };
}
