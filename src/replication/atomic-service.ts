/** Handles the peer messages for atomic keys. */
import {
  type MessageContext,
  type MessageHandlers,
  PeerError,
  type WireFields,
} from "../cluster/peers/peer-channel.ts";
import { FORWARDS_REMEMBERED_MAX } from "../core/base/limits.ts";
import { RecentMap } from "../core/base/recent-map.ts";
import type { AtomicKeys } from "./atomic/atomic-keys.ts";
import { decodePass, encodePassOutcome, PASS } from "./atomic/pass-message.ts";
import { castVote, durableVote, showRow, type Voter } from "./atomic/vote.ts";
import { decodeVoteMessage, encodeVote, VOTE, type VoteMessage } from "./atomic/vote-message.ts";
import { type DataGuard, notFormed, notReady, tooOld } from "./data-guard.ts";
import { deadlineOf, HOP_SHARE } from "./messages/travel-time.ts";
import type { Needs } from "./replica/context.ts";

type Deps = Voter & Needs<"env" | "membership">;

export class AtomicService {
  readonly #r: Deps;
  readonly #keys: AtomicKeys;
  readonly #guard: DataGuard;
  /** The ids of recent passes. */
  readonly #passes = new RecentMap<true>(2 * FORWARDS_REMEMBERED_MAX);

  constructor(r: Deps, keys: AtomicKeys, guard: DataGuard) {
    this.#r = r;
    this.#keys = keys;
    this.#guard = guard;
  }

  handlers(): MessageHandlers {
    const { hasher } = this.#r.env;
    return [
      [VOTE, (fields, context) => this.#vote(decodeVoteMessage(hasher, fields, context), context)],
      [PASS, (fields, context) => this.#pass(fields, context)],
    ];
  }

  #vote(message: VoteMessage, context: MessageContext): WireFields | Promise<WireFields> {
    const r = this.#r;
    const { layoutVersion, key, proposal } = message;
    const fetching = this.#guard.admit(layoutVersion, context.from, key.namespace);
    if (fetching !== null) {
      return fetching.then(() => {
        if (r.env.clock.monotonicMs() > context.diesMs) throw tooOld();
        return this.#vote(message, context);
      });
    }
    // An old copy of the database may have forgotten promises.
    this.#guard.refuseIfCopy();
    const route = this.#guard.owner(key);
    if (proposal !== null && r.membership.refusesWrites()) throw notFormed();
    r.counters[proposal === null ? "replicaReads" : "replicaWrites"]++;
    const vote =
      proposal === null
        ? showRow(r, key, route)
        : durableVote(r, castVote(r, key, route, proposal));
    if (vote instanceof Promise) return vote.then((durable) => encodeVote(durable, message));
    return encodeVote(vote, message);
  }

  async #pass(fields: WireFields, context: MessageContext): Promise<WireFields> {
    const { clock, hasher } = this.#r.env;
    const message = decodePass(hasher, fields);
    const { layoutVersion, key, id, operation, isBulk, hops } = message;
    // Any other refusal of a second copy would tell the sender that the first had no effect.
    if (this.#passes.get(id) !== undefined) {
      throw new PeerError("refused", "duplicate", "This operation was already passed to this node");
    }
    this.#passes.set(id, true);
    const deadlineMs = deadlineOf(context, clock.monotonicMs(), this.#r.lifeMs);
    if (deadlineMs === null) throw tooOld();
    const fetching = this.#guard.admit(layoutVersion, context.from, key.namespace);
    if (fetching !== null) await fetching;
    this.#guard.refuseIfCopy();
    this.#guard.owner(key);
    if (!message.insists && !this.#keys.isFit) throw notReady("another owner should write");
    const timeoutMs = (deadlineMs - clock.monotonicMs()) * HOP_SHARE;
    return encodePassOutcome(await this.#keys.run({ key, operation, timeoutMs, isBulk, hops }));
  }
}
