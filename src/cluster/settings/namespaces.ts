/**
 * Creates and deletes namespaces, enables their transactions, reinstates their grants and closes them for a restore,
 * by deciding a new layout. That moves no data, so it is allowed at any time.
 */

import type { Grant } from "../../core/access/permit.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { DELETIONS_MAX } from "../../core/base/limits.ts";
import type { PartitionKeyRule } from "../../core/base/partition-key.ts";
import type { Steps } from "../../core/base/steps.ts";
import { deletionsNamed, withHeir, withoutUnusedDeletions } from "../../core/layout/deletions.ts";
import type { LayoutDocument, NamespaceEntry } from "../../core/layout/layout.ts";
import { withNamespaceInSteps, withoutNamespace } from "../../core/layout/layout-rules.ts";
import { checkKind, type NamespaceKind } from "../../core/layout/namespace-kind.ts";
import { closedText, withOrigin, withRestoring } from "../../core/layout/namespace-restore.ts";
import { withTransactions } from "../../core/layout/namespace-transactions.ts";
import { inTurns } from "../../env/worker.ts";
import { askVoters, unavailable } from "../layout/ask-voters.ts";
import type { Uses } from "../layout/consensus-parts.ts";
import { layoutBytes } from "../layout/layout-codec.ts";
import type { AdoptedLayout } from "../layout/layout-store.ts";
import { DECISION_TIMEOUT_MS } from "../members/cluster-limits.ts";
import type {
  CreateNamespaceOutcome,
  DeleteNamespaceOutcome,
  EnableTransactionsOutcome,
  RestoringOutcome,
} from "../members/membership.ts";
import { hasClusterVersion } from "../members/new-features.ts";
import { call, controlMessage } from "../peers/wire/control-message.ts";
import type { MessageContext } from "../peers/wire/peer-channel.ts";
import { nullable, ordinal, text, wireStruct } from "../peers/wire/wire-struct.ts";
import {
  decodeProposal,
  encodeProposal,
  type PolicyChoice,
  type Proposal,
} from "./proposal-codec.ts";
import { sendLayout } from "./settings-spread.ts";

/** `done`: the namespace was created, changed or deleted. */
interface Outcome {
  readonly status: (typeof STATUSES)[number];
  readonly reason: string;
}

/** Sent as ordinals. A voter responds with `members-too-old` to what must wait for an upgrade. */
const STATUSES = [
  "done",
  "exists",
  "conflict",
  "invalid",
  "unavailable",
  "not-found",
  "is-default",
  "other-kind",
  "members-too-old",
  "other-rule",
] as const;
const REASON_CHARACTERS_MAX = 1_000;

interface ProposeResponse extends Outcome {
  readonly layout: Uint8Array | null;
}

/** The other voters may have decided although the disk here is full. */
export const PROPOSE = controlMessage({
  id: 25,
  name: "propose",
  onDiskFull: "maybe-stored",
  request: { encode: encodeProposal, decode: decodeProposal },
  response: wireStruct<ProposeResponse>({
    status: ordinal(STATUSES),
    reason: text(REASON_CHARACTERS_MAX),
    layout: nullable(layoutBytes),
  }),
});

export type NamespacesParts = Uses<
  "env" | "channel" | "self" | "layouts" | "members" | "proposer" | "decisions" | "adoptLayout"
> & {
  /** Those of all tokens that are not revoked. Null if this node may lack some, or does not understand them. */
  readonly grants: () => readonly Grant[] | null;
};

export class Namespaces {
  readonly #parts: NamespacesParts;
  /** By the namespace's id. */
  readonly #enabling = new Map<number, Promise<EnableTransactionsOutcome>>();

  constructor(parts: NamespacesParts) {
    this.#parts = parts;
  }

  async create(
    name: string,
    policy: PolicyChoice,
    kind: NamespaceKind,
    rule: PartitionKeyRule | null,
    restore: string | undefined,
  ): Promise<CreateNamespaceOutcome> {
    const proposal = { act: "create", name, policy, kind, rule } as const;
    const { status, reason } = await this.#propose(
      restore === undefined ? proposal : { ...proposal, restore },
    );
    switch (status) {
      case "done":
        return { status: "created" };
      case "exists":
        return { status: "exists" };
      case "conflict":
      case "other-kind":
      case "other-rule":
      case "members-too-old":
      case "invalid":
        return { status, reason };
      default:
        return { status: "unavailable", reason };
    }
  }

  /** A namespace's first transactions may come in a burst, so they share one proposal. */
  enableTransactions(entry: NamespaceEntry): Promise<EnableTransactionsOutcome> {
    const outcome =
      this.#enabling.get(entry.id) ??
      this.#enableTransactions(entry).finally(() => this.#enabling.delete(entry.id));
    this.#enabling.set(entry.id, outcome);
    return outcome;
  }

  async #enableTransactions({ name, id }: NamespaceEntry): Promise<EnableTransactionsOutcome> {
    const proposal = { act: "enable-transactions", name, id } as const;
    const { status, reason } = await this.#propose(proposal);
    switch (status) {
      case "done":
      case "exists":
        return { status: "enabled" };
      case "not-found":
        return { status };
      case "members-too-old":
      case "invalid":
        return { status, reason };
      default:
        return { status: "unavailable", reason };
    }
  }

  async reinstateGrants(deletedId: number, { name, id }: NamespaceEntry): Promise<string | null> {
    const { status, reason } = await this.#propose({ act: "reinstate", name, id, deletedId });
    if (status === "done" || status === "exists") return null;
    return status === "not-found" ? "The voter has another layout than this node: retry" : reason;
  }

  /** See Membership.setOrigin. */
  async setOrigin({ name, id }: NamespaceEntry, origin: string): Promise<string | null> {
    const { status, reason } = await this.#propose({ act: "set-origin", name, id, origin });
    if (status === "done" || status === "exists") return null;
    return status === "not-found" ? "The voter has another layout than this node: retry" : reason;
  }

  /** See Membership.setRestoring. */
  async setRestoring(
    { name, id }: NamespaceEntry,
    restore: string,
    isClosed: boolean,
  ): Promise<RestoringOutcome> {
    const proposal = { act: isClosed ? "close" : "open", name, id, restore } as const;
    const { status, reason } = await this.#propose(proposal);
    switch (status) {
      case "done":
      case "exists":
        await this.#sendLayoutToAll();
        return { status: "set" };
      case "not-found":
        return { status };
      case "conflict":
      case "members-too-old":
        return { status, reason };
      default:
        return { status: "unavailable", reason };
    }
  }

  /** A decision is announced without waiting, but a restore goes on as if every node knew it. */
  async #sendLayoutToAll(): Promise<void> {
    const reachable = [...this.#parts.members.others()].filter(({ state }) => state !== "down");
    await Promise.all(reachable.map(({ entry }) => sendLayout(this.#parts, entry.id)));
  }

  /**
   * Deletes the namespace that has this name now. The proposal carries its id, so that a delayed proposal cannot delete
   * a newer namespace of the same name.
   */
  async delete(name: string): Promise<DeleteNamespaceOutcome> {
    const { layouts } = this.#parts;
    if (layouts.current() === undefined) return { unavailable: "This node has no layout yet" };
    const idNow = (): number | undefined =>
      layouts.known()?.document.namespaces.find((entry) => entry.name === name)?.id;
    const id = idNow();
    if (id === undefined) return "not-found";
    const { status, reason } = await this.#propose({ act: "delete", name, id });
    if (status === "done") return "deleted";
    if (status === "conflict") return "too-many";
    // It existed and is gone. This node may have asked two voters, and the first one deleted it after all.
    if (status === "not-found" && idNow() === undefined) return "deleted";
    // Otherwise the name has been reused since. Only the caller knows whether to delete that namespace too.
    return status === "is-default" ? status : { unavailable: reason };
  }

  /** Handles `propose`. @throws PeerError */
  async respond(proposal: Proposal, context: MessageContext): Promise<ProposeResponse> {
    const timeoutMs = Math.min(context.timeoutMs, DECISION_TIMEOUT_MS);
    const { env, layouts } = this.#parts;
    const deadlineMs = env.clock.monotonicMs() + timeoutMs;
    const outcome = await this.#decide(proposal, deadlineMs);
    return { ...outcome, layout: layouts.current()?.encoded ?? null };
  }

  /** A voter proposes directly. Any other node forwards to a voter. */
  #propose(proposal: Proposal): Promise<Outcome> {
    const deadlineMs = this.#parts.env.clock.monotonicMs() + DECISION_TIMEOUT_MS;
    return askVoters(this.#parts, {
      deadlineMs,
      decide: () => this.#decide(proposal, deadlineMs),
      ask: (voter, timeoutMs) => this.#forward(voter, proposal, timeoutMs),
    });
  }

  async #forward(voter: NodeId, proposal: Proposal, timeoutMs: number): Promise<Outcome> {
    const { channel, adoptLayout } = this.#parts;
    // After a timeout the caller asks the next voter. That is safe, because proposals are idempotent.
    const options = { timeoutMs, queue: "direct" } as const;
    const { layout, ...outcome } = await call(channel, voter, PROPOSE, proposal, options);
    if (layout !== null) await adoptLayout(voter, layout);
    return outcome;
  }

  #decide(proposal: Proposal, deadlineMs: number): Promise<Outcome> {
    const { env, layouts, proposer, decisions, grants } = this.#parts;
    return decisions.run(async () => {
      for (;;) {
        const current = layouts.current();
        if (current === undefined) return unavailable("This node has no layout yet");
        const step = await inTurns(env.clock, apply(proposal, current, grants));
        if (layouts.current() !== current) continue;
        if (!("document" in step)) return step;
        const decision = await proposer.decide(step.document, deadlineMs);
        if (decision === "chosen") return { status: "done", reason: "" };
        if (decision === "unavailable") return unavailable(proposer.whyUnavailable());
      }
    });
  }
}

function* apply(
  proposal: Proposal,
  current: AdoptedLayout,
  grants: NamespacesParts["grants"],
): Steps<Outcome | { readonly document: LayoutDocument }> {
  const { document, hash } = current;
  const isOfRestore = "restore" in proposal || "origin" in proposal;
  if (isOfRestore && !hasClusterVersion({ layout: () => current.active }, 9)) {
    return { status: "members-too-old", reason: "Closing a namespace needs cluster version 9" };
  }
  if (proposal.act !== "create") {
    const entry = document.namespaces.find(({ id }) => id === proposal.id);
    if (entry === undefined) return { status: "not-found", reason: "" };
    if (proposal.act === "enable-transactions") return applyTransactions(entry, current);
    if (proposal.act === "reinstate") return applyHeir(proposal.deletedId, entry, current);
    if (proposal.act === "set-origin") return applyOrigin(entry, proposal.origin, current);
    if ("restore" in proposal) return applyRestoring(entry, proposal, current);
  }
  const step =
    proposal.act === "create"
      ? yield* withNamespaceInSteps(
          document,
          proposal.name,
          proposal.policy,
          hash,
          proposal.kind,
          proposal.rule,
          proposal.restore,
        )
      : withoutNamespace(document, proposal.name, hash);
  if (step.status !== "next")
    return { status: step.status, reason: "reason" in step ? step.reason : "" };
  return proposal.act === "create"
    ? { document: step.document }
    : withRoom(step.document, grants());
}

/** Keeps the list of deletions within its limit. */
function withRoom(
  next: LayoutDocument,
  grants: readonly Grant[] | null,
): Outcome | { readonly document: LayoutDocument } {
  const document = grants === null ? next : withoutUnusedDeletions(next, grants);
  const isFull = (document.deletions?.length ?? 0) > DELETIONS_MAX;
  return isFull ? { status: "conflict", reason: "" } : { document };
}

function applyHeir(
  deletedId: number,
  heir: NamespaceEntry,
  { document, hash }: AdoptedLayout,
): Outcome | { readonly document: LayoutDocument } {
  const deletion = deletionsNamed(document, heir.name).find(({ id }) => id === deletedId);
  if (deletion === undefined) return { status: "not-found", reason: "" };
  if (deletion.heir === heir.id) return { status: "exists", reason: "" };
  return { document: withHeir(document, deletedId, heir.id, hash) };
}

function applyOrigin(
  entry: NamespaceEntry,
  origin: string,
  { document, hash }: AdoptedLayout,
): Outcome | { readonly document: LayoutDocument } {
  if (entry.origin === origin) return { status: "exists", reason: "" };
  return { document: withOrigin(document, entry.id, origin, hash) };
}

function applyTransactions(
  entry: NamespaceEntry,
  { document, hash }: AdoptedLayout,
): Outcome | { readonly document: LayoutDocument } {
  if (entry.transactions === true) return { status: "exists", reason: "" };
  const reason = checkKind({ ...entry, transactions: true });
  if (reason !== null) return { status: "invalid", reason };
  return { document: withTransactions(document, entry.id, hash) };
}

/** Only the restore that has closed a namespace opens it, so a delayed proposal cannot open it under a later one. */
function applyRestoring(
  entry: NamespaceEntry,
  { act, restore }: Extract<Proposal, { act: "close" | "open" }>,
  { document, hash }: AdoptedLayout,
): Outcome | { readonly document: LayoutDocument } {
  const present = entry.restoring ?? null;
  const wanted = act === "close" ? restore : null;
  if (present === wanted) return { status: "exists", reason: "" };
  if (present !== null && present !== restore) {
    return { status: "conflict", reason: closedText(entry.name) };
  }
  return { document: withRestoring(document, entry.id, wanted, hash) };
}
