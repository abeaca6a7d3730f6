/** The peer message `ring`: reports, proposals and notices of a rebalance. */
import { MEMBERS_MAX, POLICIES_MAX } from "../../core/base/limits.ts";
import { POLICY_NAME_CHARACTERS_MAX } from "../../core/layout/placement-policy.ts";
import type { TargetLayout } from "../../core/rebalance/target-layout.ts";
import { leavers } from "../layout/change-codec.ts";
import { layoutBytes, layoutMembers, placementPolicy } from "../layout/layout-codec.ts";
import { controlMessage } from "../peers/wire/control-message.ts";
import type { WireFields } from "../peers/wire/peer-channel.ts";
import { readInt } from "../peers/wire/wire-read.ts";
import {
  boolean,
  type Decoded,
  entries,
  int,
  list,
  nodeId,
  nullable,
  ordinal,
  text,
  wireStruct,
} from "../peers/wire/wire-struct.ts";
import { decodeReport, encodeReport, type RebalanceReport } from "./report.ts";

/** The first field of the message. */
export const REBALANCE_ACTS = { report: 0, target: 1, stop: 2, copyRate: 3, notice: 4 } as const;
const PLAN_ID_CHARACTERS_MAX = 64;

export type RebalanceProposal =
  | {
      /** Sets the target layout. The name must stay: the log event `ring-ordered` shows it. */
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
export type Verdict = Decoded<typeof VERDICT>;

export const VERDICT = wireStruct({
  status: ordinal(STATUSES),
  reason: text(REASON_CHARACTERS_MAX),
  layout: nullable(layoutBytes),
});

/** Null for a copy rate or a notice. */
export type RingResponse = RebalanceReport | Verdict | null;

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

const TARGET = wireStruct({
  members: layoutMembers,
  leaves: leavers(nodeId),
  stays: list(nodeId, MEMBERS_MAX),
  acceptsFewerCopies: boolean,
  planId: nullable(text(PLAN_ID_CHARACTERS_MAX)),
  acceptsLoss: boolean,
  policies: entries(text(POLICY_NAME_CHARACTERS_MAX), placementPolicy, POLICIES_MAX),
});

function encodeProposal(proposal: RebalanceProposal): WireFields {
  if (proposal.act === "stop") return [REBALANCE_ACTS.stop];
  const { targetLayout, planId } = proposal;
  const { members = [], leaves = [], stays = [] } = targetLayout;
  const { acceptsFewerCopies = false, acceptsLoss = false } = targetLayout;
  const policies = Object.entries(targetLayout.policies ?? {});
  const target = { members, leaves, stays, acceptsFewerCopies, planId, acceptsLoss, policies };
  return [REBALANCE_ACTS.target, ...TARGET.encode(target)];
}

/** Every proposal comes from an operator, so a target always resumes a paused rebalance. @throws BadMessageError */
function decodeTarget(fields: WireFields): RebalanceProposal {
  const { planId, policies, ...target } = TARGET.decode(fields.slice(1));
  const targetLayout = { ...target, policies: Object.fromEntries(policies), resumes: true };
  return { act: "wish", targetLayout, planId };
}
