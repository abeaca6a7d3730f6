/** The proposer of single-decree Paxos. It gets the voters to decide the successor of the current layout. */

import { equalBytes, isBytes } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { MetaStore } from "../../env/meta-store.ts";
import { sleep } from "../../env/worker.ts";
import {
  BALLOT_BACKOFF_MAX_MS,
  BALLOT_BACKOFF_MS,
  VOTER_REQUEST,
} from "../members/cluster-limits.ts";
import { type ControlMessage, call } from "../peers/wire/control-message.ts";
import { PeerError } from "../peers/wire/peer-channel.ts";
import {
  ACCEPT,
  type AcceptedValue,
  type Acceptor,
  type Ballot,
  compareBallots,
  decodeBallot,
  PREPARE,
} from "./acceptor.ts";
import type { ClusterOptions } from "./cluster-options.ts";
import { DECIDED, encodeLayout } from "./layout-codec.ts";
import type { AdoptedLayout, LayoutStore } from "./layout-store.ts";

/** Sends one phase's request to a voter. @throws PeerError; DiskFullError from this node's own vote */
type AskVoter<T> = (voter: NodeId) => Promise<VoterResponse<T>>;

export interface ProposerParts extends Pick<ClusterOptions, "env" | "channel" | "self"> {
  readonly layouts: LayoutStore;
  readonly acceptor: Acceptor;
  readonly meta: Pick<MetaStore, "whenDurable">;
  /** Sends a decided document to all known nodes. Gossip covers those that it does not reach. */
  readonly announce: (adopted: AdoptedLayout) => void;
}

/**
 * `chosen`: the given document was decided. `other`: another was, of the same or a later version. `unavailable`: the
 * outcome is unknown.
 */
export type Decision = "chosen" | "other" | "unavailable";

type Attempt =
  | { readonly status: "decided"; readonly value: Uint8Array }
  | { readonly status: "outbid"; readonly round: number }
  /** `nothing`: nothing was proposed, and nothing can have been decided. */
  | { readonly status: "overtaken" | "no-majority" | "nothing" };

export class LayoutProposer {
  readonly #parts: ProposerParts;
  #stopped = false;
  /** The highest round that this node has seen. The next attempt begins above it. */
  #round = 0;
  /** Voters whose disk was full at the last request, with their error messages. */
  readonly #full = new Map<NodeId, string>();

  constructor(parts: ProposerParts) {
    this.#parts = parts;
  }

  /** Why a decision was `unavailable`, for the operator. */
  whyUnavailable(): string {
    const full = [...this.#full].map(([node, said]) => `node ${node} (${said})`).join(", ");
    return `No majority of voters responded${full === "" ? "" : `: the disk is full on ${full}`}`;
  }

  /** Running decisions end as `unavailable` at their next backoff. */
  stop(): void {
    this.#stopped = true;
  }

  /**
   * Runs ballots until some document of `next`'s version is decided, or the monotonic deadline passes. After
   * `unavailable`, another proposer may still get `next` decided. REQUIRES: `next` follows the current document.
   */
  decide(next: LayoutDocument, deadlineMs: number): Promise<Decision> {
    return this.#runBallots(next.version, encodeLayout(next), deadlineMs);
  }

  /**
   * Checks that this node is not behind, for responses that depend on the current document. Returns `chosen` if a
   * majority of the voters knows no later document, and `other` if there is one.
   */
  confirm({ document }: AdoptedLayout, deadlineMs: number): Promise<Decision> {
    return this.#runBallots(document.version + 1, null, deadlineMs);
  }

  /** With `own` null, proposes nothing and only completes the proposals of others. */
  async #runBallots(
    version: number,
    own: Uint8Array | null,
    deadlineMs: number,
  ): Promise<Decision> {
    const { env, layouts, announce } = this.#parts;
    for (let losses = 0; ; losses++) {
      const current = layouts.current();
      // Decisions are queued. The caller may have timed out meanwhile and asked another voter.
      const isLate = env.clock.monotonicMs() >= deadlineMs;
      if (current === undefined || isLate) return "unavailable";
      if (current.document.version + 1 !== version) return "other";
      const attempt = await this.#attempt(current, own);
      if (attempt.status === "decided") {
        if (!this.#adopt(attempt.value)) return "unavailable";
        const decided = layouts.current();
        if (decided !== undefined) announce(decided);
        return own !== null && equalBytes(attempt.value, own) ? "chosen" : "other";
      }
      if (attempt.status === "nothing") return "chosen";
      if (attempt.status === "outbid") this.#round = Math.max(this.#round, attempt.round);
      if (layouts.version >= version) return "other";
      const backoffMs = BALLOT_BACKOFF_MS * (1 << Math.min(losses, 8));
      const pauseMs = 1 + env.random.below(Math.min(BALLOT_BACKOFF_MAX_MS, backoffMs));
      if (this.#stopped || env.clock.monotonicMs() + pauseMs >= deadlineMs) return "unavailable";
      await sleep(env.clock, pauseMs);
    }
  }

  /** False if the disk is full: the document is decided, but this node cannot store it, so must not report it. */
  #adopt(value: Uint8Array): boolean {
    const { env, layouts } = this.#parts;
    try {
      layouts.adoptEncoded(value);
      return true;
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      env.logger.error("layout-not-adopted", { reason: error.message });
      return false;
    }
  }

  async #attempt(current: AdoptedLayout, own: Uint8Array | null): Promise<Attempt> {
    const { env, self, acceptor } = this.#parts;
    this.#round++;
    const ballot: Ballot = { round: this.#round, node: self, nonce: env.random.below(2 ** 32) };
    const { version, generation } = current.document;
    const question = { version: version + 1, generation, parent: current.hash, ballot };
    const promises = await this.#majority(current, (voter) =>
      this.#call(voter, PREPARE, question, () => acceptor.prepare(question)),
    );
    if (promises.status !== "responded") return promises;
    let best: AcceptedValue | null = null;
    for (const accepted of promises.responses) {
      if (accepted === null) continue;
      if (best === null || compareBallots(accepted.ballot, best.ballot) > 0) best = accepted;
    }
    // An accepted value may be decided already. If so it has the highest ballot, and no other may be proposed.
    const value = best?.value ?? own;
    if (value === null) return { status: "nothing" };
    const proposal = { ...question, value };
    const accepts = await this.#majority(current, (voter) =>
      this.#call(voter, ACCEPT, proposal, () => acceptor.accept(proposal)),
    );
    return accepts.status === "responded" ? { status: "decided", value } : accepts;
  }

  /** Asks all voters at once. Resolves as soon as the outcome is certain. */
  #majority<T>(current: AdoptedLayout, askVoter: AskVoter<T>): Promise<Phase<T>> {
    const { voters } = current.document;
    const needed = Math.floor(voters.length / 2) + 1;
    return new Promise((resolve) => {
      const responses: T[] = [];
      let silent = 0;
      let highest = 0;
      for (const voter of voters) {
        void this.#ask(current, voter, askVoter).then((response) => {
          if (response.status === "responded") responses.push(response.value);
          else silent++;
          if (response.status === "overtaken") resolve({ status: "overtaken" });
          if (response.status === "outbid") highest = Math.max(highest, response.round);
          if (responses.length >= needed) resolve({ status: "responded", responses });
          if (silent <= voters.length - needed) return;
          resolve(highest > 0 ? { status: "outbid", round: highest } : { status: "no-majority" });
        });
      }
    });
  }

  async #ask<T>(
    current: AdoptedLayout,
    voter: NodeId,
    askVoter: AskVoter<T>,
  ): Promise<VoterResponse<T>> {
    const { layouts } = this.#parts;
    try {
      const response = await askVoter(voter);
      this.#full.delete(voter);
      return response;
    } catch (error) {
      const isFull = error instanceof PeerError && error.code === "disk_full";
      if (isFull || error instanceof DiskFullError) this.#full.set(voter, error.message);
      else this.#full.delete(voter);
      // Send the current layout to a voter that is behind, then retry once.
      const refused = error instanceof PeerError ? error : undefined;
      if (refused?.code === "behind") return this.#askAfterCatchUp(current, voter, askVoter);
      return this.#readRefusal(error, () => {
        const detail = refused?.detail;
        return isBytes(detail) && layouts.adoptEncoded(detail);
      });
    }
  }

  async #askAfterCatchUp<T>(
    current: AdoptedLayout,
    voter: NodeId,
    askVoter: AskVoter<T>,
  ): Promise<VoterResponse<T>> {
    try {
      const { channel } = this.#parts;
      await call(channel, voter, DECIDED, { layout: current.encoded, members: [] }, VOTER_REQUEST);
      return await askVoter(voter);
    } catch (error) {
      return this.#readRefusal(error, () => false);
    }
  }

  #readRefusal(error: unknown, adoptDetail: () => boolean): VoterResponse<never> {
    const { env } = this.#parts;
    try {
      if (!(error instanceof PeerError)) throw error;
      if (error.code === "stale_layout" && adoptDetail()) return { status: "overtaken" };
      if (error.code === "promised") {
        return { status: "outbid", round: decodeBallot(error.detail).round };
      }
    } catch (fault) {
      env.logger.error("elector-answer-unreadable", { error: String(fault) });
      return { status: "silent" };
    }
    env.logger.debug("elector-silent", { error: String(error) });
    return { status: "silent" };
  }

  /** This node's own vote needs no message, but follows the same rules and is equally durable. @throws PeerError */
  async #call<Request, T>(
    voter: NodeId,
    message: ControlMessage<Request, T>,
    request: Request,
    voteHere: () => T,
  ): Promise<VoterResponse<T>> {
    const { self, channel, meta } = this.#parts;
    if (voter !== self) {
      const value = await call(channel, voter, message, request, VOTER_REQUEST);
      return { status: "responded", value };
    }
    const value = voteHere();
    const isDurable = await (meta.whenDurable(VOTER_REQUEST.timeoutMs) ?? true);
    return isDurable ? { status: "responded", value } : { status: "silent" };
  }
}

/** A majority's responses in one phase of a ballot, or why there was no majority. */
type Phase<T> =
  | { readonly status: "responded"; readonly responses: readonly T[] }
  | Exclude<Attempt, { status: "decided" | "nothing" }>;

type VoterResponse<T> =
  | { readonly status: "responded"; readonly value: T }
  | { readonly status: "outbid"; readonly round: number }
  | { readonly status: "overtaken" | "silent" };
