/**
 * The acceptor of single-decree Paxos (Lamport 2001, "Paxos Made Simple"), with one decree per layout version. Promises
 * and accepted values are durable before it responds, and are kept until it adopts the decided layout.
 */
import { decode, encode } from "@msgpack/msgpack";
import { isBytes } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Env } from "../../env/env.ts";
import type { MetaStore } from "../../env/meta-store.ts";
import { controlMessage } from "../peers/wire/control-message.ts";
import { PeerError, type WireValue } from "../peers/wire/peer-channel.ts";
import { NONCE_MAX } from "../peers/wire/probe-message.ts";
import { asFields, BadMessageError, readInt } from "../peers/wire/wire-read.ts";
import {
  type Decoded,
  int,
  nodeId,
  noFields,
  nullable,
  struct,
  text,
  wireStruct,
} from "../peers/wire/wire-struct.ts";
import type { ClusterOptions } from "./cluster-options.ts";
import { decodeLayout, layoutBytes } from "./layout-codec.ts";
import { type AdoptedLayout, type LayoutStore, storeWithLayout } from "./layout-store.ts";

/**
 * Ballots are ordered by round, then node, then nonce. The nonce is random for each attempt, so a proposer that lost
 * its disk, and with it its last round number, does not use one ballot for two values.
 */
export type Ballot = Decoded<typeof ballotField>;

export function compareBallots(a: Ballot, b: Ballot): number {
  if (a.round !== b.round) return a.round - b.round;
  if (a.node !== b.node) return a.node < b.node ? -1 : 1;
  return a.nonce - b.nonce;
}

const BALLOT = { round: int(1, 2 ** 48), node: nodeId, nonce: int(0, NONCE_MAX) };
const ballotField = struct(BALLOT, 3, "ballot.");

/** @throws BadMessageError */
export function decodeBallot(value: WireValue | undefined): Ballot {
  return ballotField.read([value ?? null], 0, "ballot");
}

export interface AcceptedValue {
  readonly ballot: Ballot;
  readonly value: Uint8Array;
}

interface AcceptorState {
  readonly version: number;
  readonly promised: Ballot;
  readonly accepted: AcceptedValue | null;
}

interface PrepareRequest {
  readonly version: number;
  readonly generation: number;
  /** The hash of the layout before that version. */
  readonly parent: string;
  readonly ballot: Ballot;
}

type AcceptRequest = Decoded<typeof ACCEPT.request>;

const PREPARE_FIELDS = {
  version: int(2),
  generation: int(0, 0xffff_ffff),
  parent: text(64),
  ballot: ballotField,
};

export const PREPARE = controlMessage({
  id: 21,
  name: "prepare",
  onDiskFull: "nothing-stored",
  request: wireStruct<PrepareRequest>(PREPARE_FIELDS),
  response: {
    encode: (accepted: AcceptedValue | null) =>
      accepted === null ? [null, null] : [ballotField.write(accepted.ballot), accepted.value],
    decode: (fields) => {
      const value = nullable(layoutBytes).read(fields, 1, "value");
      return value && { ballot: decodeBallot(fields[0]), value };
    },
  },
});

export const ACCEPT = controlMessage({
  id: 22,
  name: "accept",
  onDiskFull: "nothing-stored",
  request: wireStruct({ ...PREPARE_FIELDS, value: layoutBytes }),
  response: noFields,
});

const STATE = "paxos/acceptor";

export class Acceptor {
  readonly #env: Env;
  readonly #meta: MetaStore;
  readonly #layouts: LayoutStore;
  readonly #self: NodeId;
  readonly #mayVote: () => boolean;
  #state: AcceptorState | undefined;
  #acceptedAtMs: number;

  constructor(
    { env, meta, self, mayVote }: Pick<ClusterOptions, "env" | "meta" | "self" | "mayVote">,
    layouts: LayoutStore,
  ) {
    this.#env = env;
    this.#meta = meta;
    this.#layouts = layouts;
    this.#self = self;
    this.#mayVote = mayVote;
    const stored = meta.get(STATE);
    this.#state = stored === undefined ? undefined : decodeState(stored);
    this.#acceptedAtMs = env.clock.monotonicMs();
  }

  /**
   * Handles `prepare`. Returns what this node had accepted when it promised.
   * @throws PeerError `promised`, with the promised ballot, if that is higher; also as #checkVote.
   */
  prepare(request: PrepareRequest): AcceptedValue | null {
    const { version, ballot } = request;
    this.#checkVote(request);
    const state = this.#at(version);
    // A retransmitted ballot gets the same response.
    if (state !== undefined && compareBallots(ballot, state.promised) < 0) throw outbid(state);
    const accepted = state?.accepted ?? null;
    const next = { version, promised: ballot, accepted };
    this.#meta.set(STATE, encodeState(next));
    this.#state = next;
    return accepted;
  }

  /**
   * Handles `accept`. @throws as `prepare`; BadMessageError for an illegal successor, so that a faulty proposer cannot
   * get one decided.
   */
  accept(request: AcceptRequest): void {
    const { version, ballot, value } = request;
    this.#checkVote(request);
    const state = this.#at(version);
    if (state !== undefined && compareBallots(ballot, state.promised) < 0) throw outbid(state);

    const document = decodeLayout(value);
    const fault = this.#layouts.faultAsNext(document);
    if (fault !== null) throw new BadMessageError(`Cannot accept layout: ${fault}`);
    const next = { version, promised: ballot, accepted: { ballot, value } };
    // This node may have to finish the decision, which a release that cannot read the value could never do.
    storeWithLayout(this.#meta, STATE, encodeState(next), document);
    this.#state = next;
    this.#acceptedAtMs = this.#env.clock.monotonicMs();
  }

  /** The next version, if this node has accepted a value for it; else 0. */
  acceptedVersion(): number {
    const next = this.#layouts.version + 1;
    return this.#at(next)?.accepted ? next : 0;
  }

  /** Time since this node accepted a value whose outcome it does not know yet; 0 if there is none. */
  undecidedForMs(): number {
    if (this.acceptedVersion() === 0) return 0;
    return this.#env.clock.monotonicMs() - this.#acceptedAtMs;
  }

  /** @throws PeerError if this node may not vote on that version. */
  #checkVote({ version, generation, parent }: PrepareRequest): void {
    const current = this.#layouts.current();
    if (current === undefined) throw refusal("not_ready", "This node has no layout yet");
    const { document } = current;
    if (generation < document.generation) throw staleLayout(current);
    if (generation > document.generation) throw refusal("behind", "A newer generation");
    if (version <= document.version) throw staleLayout(current);
    if (version > document.version + 1) throw refusal("behind", `Has ${document.version}`);
    if (parent !== current.hash) throw refusal("fork", "Another document of this version");
    if (!document.voters.includes(this.#self)) throw refusal("not_elector", "Has no vote");
    if (this.#layouts.abstainsThrough >= version) throw refusal("abstains", "May have forgotten");
    if (!this.#mayVote()) throw refusal("not_ready", "May have been set back");
  }

  #at(version: number): AcceptorState | undefined {
    return this.#state?.version === version ? this.#state : undefined;
  }
}

export function refusal(code: string, message: string, detail: WireValue = null): PeerError {
  return new PeerError("refused", code, message, { detail });
}

/** Refuses a message sent under an older layout. Carries the current one, so the sender can adopt it at once. */
export function staleLayout(current: AdoptedLayout): PeerError {
  return refusal("stale_layout", "Another layout version", current.encoded);
}

/** @throws PeerError unless this node acts on exactly this layout version. */
export function requireVersion(layouts: LayoutStore, version: number): void {
  const current = layouts.current();
  if (current === undefined) throw refusal("not_ready", "This node has no layout yet");
  if (version < current.document.version) throw staleLayout(current);
  if (version > current.document.version) throw refusal("behind", "Has an older layout");
}

function outbid(state: AcceptorState): PeerError {
  return refusal("promised", "A higher ballot was promised", ballotField.write(state.promised));
}

function encodeState(state: AcceptorState): Uint8Array {
  const { version, promised, accepted } = state;
  return encode([
    version,
    ballotField.write(promised),
    accepted === null ? null : ballotField.write(accepted.ballot),
    accepted === null ? null : accepted.value,
  ]);
}

function decodeState(bytes: Uint8Array): AcceptorState {
  const fields = asFields(decode(bytes) as WireValue, "acceptor", 4);
  const value = fields[3];
  return {
    version: readInt(fields, 0, "acceptor.version", 1, Number.MAX_SAFE_INTEGER),
    promised: decodeBallot(fields[1]),
    accepted: isBytes(value) ? { ballot: decodeBallot(fields[2]), value: value.slice() } : null,
  };
}
