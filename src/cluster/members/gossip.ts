/** Push-pull exchange of the member list, the layout version, and digests of the settings and access tokens. */
import type { NodeId } from "../../core/base/ids.ts";
import type { Env } from "../../env/env.ts";
import {
  messageKind,
  type PeerChannel,
  type WireFields,
  type WireValue,
} from "../peers/peer-channel.ts";
import { asFields, readArray, readBytes, readInt } from "../peers/wire-read.ts";
import type { ClockMonitor } from "./clock-monitor.ts";
import {
  ACCESS_DIGEST_BYTES,
  DEAD_CALL_ONE_IN,
  FULL_DIGEST_INTERVAL_MS,
  GOSSIP_FANOUT,
  GOSSIP_RECENT_ENTRIES,
  GOSSIP_TIMEOUT_MS,
  KNOWN_MEMBERS_MAX,
  SETTINGS_DIGEST_BYTES,
} from "./cluster-limits.ts";
import {
  compareLiveliness,
  decodeEntry,
  encodeEntry,
  type Liveliness,
  type MemberEntry,
  readLiveliness,
  readNodeId,
} from "./member-entry.ts";
import type { Member, MemberList } from "./member-list.ts";
import type { Reachability } from "./reachability.ts";
import type { Suspicion } from "./suspicion.ts";

export const GOSSIP = messageKind(16, "gossip", "nothing-stored");

/** How current a node's state is. Part of every gossip message. */
export interface Freshness {
  readonly generation: number;
  readonly version: number;
  readonly settingsDigest: Uint8Array;
  /** Null from a version without access tokens. */
  readonly accessDigest: Uint8Array | null;
}

const WALL_MS_MAX = Number.MAX_SAFE_INTEGER;

export interface GossipParts {
  readonly env: Env;
  readonly channel: PeerChannel;
  readonly members: MemberList;
  readonly suspicion: Suspicion;
  readonly reachability: Reachability;
  readonly clocks: ClockMonitor;
  readonly self: NodeId;
  readonly intervalMs: number;
  /** This node's entry; `bump` increments its counter first. */
  readonly own: (bump: boolean) => MemberEntry;
  readonly freshness: () => Freshness;
  /** Called with a peer's freshness. `asked`: this node started the exchange. */
  readonly onFreshness: (from: NodeId, theirs: Freshness, asked: boolean) => void;
}

export class Gossip {
  readonly #parts: GossipParts;
  readonly #calling = new Set<NodeId>();
  #nextFullMs = 0;
  #rounds = 0;
  #lastGoodRound = 0;

  constructor(parts: GossipParts) {
    this.#parts = parts;
  }

  /** Starts one round of exchanges without waiting, so that a slow peer does not delay the others. */
  round(): number {
    const { env, own, clocks, intervalMs } = this.#parts;
    own(true);
    // An idle node that hears no peer must also notice a jump of its clock when it happens, not at the next request.
    clocks.wallMs();
    this.#rounds++;
    const nowMs = env.clock.monotonicMs();
    const full = nowMs >= this.#nextFullMs;
    if (full) this.#nextFullMs = nowMs + FULL_DIGEST_INTERVAL_MS;
    let first = true;
    for (const target of this.#targets()) {
      void this.#exchange(target, full && first);
      first = false;
    }
    return intervalMs;
  }

  /** Handles `gossip`: merges the push and returns the pull. @throws BadMessageError */
  respond(fields: WireFields, from: NodeId): WireFields {
    const { freshness, own, members } = this.#parts;
    const pushed = this.#merge(fields, from, false);
    if (fields[5] === null || fields[5] === undefined) {
      // Do not echo the entries that just arrived.
      const news = members.recent(GOSSIP_RECENT_ENTRIES).filter((e) => !pushed.has(e));
      return this.#message(freshness(), [own(false), ...news], []);
    }
    const digest = this.#readDigest(fields);
    const newer: MemberEntry[] = [own(false)];
    const wanted: NodeId[] = [];
    for (const member of members.others()) {
      const theirs = digest.get(member.entry.id);
      if (theirs === undefined || compareLiveliness(member.entry, theirs) > 0) {
        newer.push(member.entry);
      }
    }
    for (const [id, theirs] of digest) {
      if (id === this.#parts.self) continue;
      const known = members.get(id);
      if (known === undefined || compareLiveliness(theirs, known.entry) > 0) wanted.push(id);
    }
    return this.#message(freshness(), newer, wanted);
  }

  /** Fetches one member's freshness, outside the rounds. @throws PeerError */
  async ask(node: NodeId): Promise<Freshness> {
    const { own, freshness } = this.#parts;
    const response = await this.#sendAndSample(
      node,
      this.#message(freshness(), [own(false)], null),
    );
    this.#merge(response, node, true);
    return readFreshness(response);
  }

  /** Announces a shutdown, so that peers need not detect it by timeout. */
  async farewell(entry: MemberEntry, to?: readonly Member[]): Promise<void> {
    const message = this.#message(this.#parts.freshness(), [entry], null);
    const sends = (to ?? this.#targets()).map((target) => this.#send(target.entry.id, message));
    await Promise.allSettled(sends);
  }

  async #exchange(target: Member, full: boolean): Promise<void> {
    const { env, own, members, freshness, suspicion, reachability } = this.#parts;
    const to = target.entry.id;
    const round = this.#rounds;
    this.#calling.add(to);
    try {
      const entries = full ? [own(false)] : [own(false), ...members.recent(GOSSIP_RECENT_ENTRIES)];
      const message = this.#message(freshness(), entries, full ? this.#digest() : null);
      const response = await this.#sendAndSample(to, message);
      reachability.note(to, true);
      this.#merge(response, to, true);
      if (this.#lastGoodRound < round) {
        this.#lastGoodRound = round;
        suspicion.goodRound();
      }
      if (full) await this.#sendWanted(to, response);
    } catch (error) {
      reachability.note(to, false, error);
      env.logger.debug("gossip-failed", { node: to, error: String(error) });
    } finally {
      this.#calling.delete(to);
    }
  }

  async #sendWanted(to: NodeId, response: WireFields): Promise<void> {
    const { members, freshness } = this.#parts;
    const wanted = readArray(response, 5, "gossip.wanted", KNOWN_MEMBERS_MAX);
    const entries: MemberEntry[] = [];
    for (let i = 0; i < wanted.length; i++) {
      const member = members.get(readNodeId(wanted, i, "gossip.wanted"));
      if (member !== undefined) entries.push(member.entry);
    }
    if (entries.length > 0) await this.#send(to, this.#message(freshness(), entries, null));
  }

  /** Each response carries the peer's wall clock. */
  async #sendAndSample(to: NodeId, message: WireFields): Promise<WireFields> {
    const { env, clocks } = this.#parts;
    const sentMs = env.clock.monotonicMs();
    const response = await this.#send(to, message);
    clocks.observe(to, readInt(response, 6, "gossip.wallMs", 0, WALL_MS_MAX), sentMs);
    return response;
  }

  #send(to: NodeId, message: WireFields): Promise<WireFields> {
    const options = { timeoutMs: GOSSIP_TIMEOUT_MS, lane: "batch" } as const;
    return this.#parts.channel.send(to, GOSSIP, message, options);
  }

  #message(fresh: Freshness, entries: readonly MemberEntry[], last: WireValue): WireFields {
    return [
      fresh.generation,
      fresh.version,
      fresh.settingsDigest,
      entries.map(encodeEntry),
      this.#parts.suspicion.accusations(),
      last,
      Math.max(0, Math.floor(this.#parts.env.clock.wallMs())),
      // Released nodes ignore this and any later field.
      fresh.accessDigest,
    ];
  }

  /** Merges the first five fields, which requests and responses share. Returns the received entries. */
  #merge(fields: WireFields, from: NodeId, asked: boolean): Set<MemberEntry> {
    const { env, members, suspicion, onFreshness } = this.#parts;
    const theirs = readFreshness(fields);
    // Decode everything first, so that a bad message changes nothing.
    const entries = readArray(fields, 3, "gossip.entries", KNOWN_MEMBERS_MAX + 1).map(decodeEntry);
    const accusations = readArray(fields, 4, "gossip.suspects", KNOWN_MEMBERS_MAX).map((item) => {
      const accusation = asFields(item, "gossip.suspect", 4);
      return { id: readNodeId(accusation, 0, "suspect.id"), at: readLiveliness(accusation, 1) };
    });
    const nowMs = env.clock.monotonicMs();
    for (const entry of entries) members.merge(entry, nowMs);
    for (const accusation of accusations)
      suspicion.onAccusation(accusation.id, accusation.at, nowMs);
    onFreshness(from, theirs, asked);
    return new Set(entries);
  }

  #digest(): WireFields {
    const own = this.#parts.own(false);
    const digest: WireFields[] = [[own.id, own.incarnation, own.nonce, own.counter]];
    for (const { entry } of this.#parts.members.others()) {
      digest.push([entry.id, entry.incarnation, entry.nonce, entry.counter]);
    }
    return digest;
  }

  #readDigest(fields: WireFields): Map<NodeId, Liveliness> {
    const digest = new Map<NodeId, Liveliness>();
    for (const item of readArray(fields, 5, "gossip.digest", KNOWN_MEMBERS_MAX + 1)) {
      const triple = asFields(item, "gossip.digest", 4);
      digest.set(readNodeId(triple, 0, "digest.id"), readLiveliness(triple, 1));
    }
    return digest;
  }

  /** Three random members, one from another region if possible, and occasionally one that is believed down. */
  #targets(): Member[] {
    const { env, own, members } = this.#parts;
    const region = own(false).region;
    const near: Member[] = [];
    const far: Member[] = [];
    const down: Member[] = [];
    for (const member of members.others()) {
      if (this.#calling.has(member.entry.id)) continue;
      if (member.state === "down") down.push(member);
      else if (member.entry.region === region) near.push(member);
      else far.push(member);
    }
    const targets: Member[] = [];
    const take = (from: Member[]): void => {
      const [taken] = from.splice(env.random.below(from.length), 1);
      if (taken !== undefined) targets.push(taken);
    };
    if (far.length > 0) take(far);
    const rest = near.concat(far);
    while (targets.length < GOSSIP_FANOUT && rest.length > 0) take(rest);
    // If no member is up, always try one that is down.
    const callDown = targets.length === 0 || env.random.below(DEAD_CALL_ONE_IN) === 0;
    if (callDown && down.length > 0) take(down);
    return targets;
  }
}

/** @throws BadMessageError */
function readFreshness(fields: WireFields): Freshness {
  return {
    generation: readInt(fields, 0, "gossip.generation", 0, 0xffff_ffff),
    version: readInt(fields, 1, "gossip.version", 0, Number.MAX_SAFE_INTEGER),
    settingsDigest: readBytes(fields, 2, "gossip.settings", SETTINGS_DIGEST_BYTES).slice(),
    accessDigest:
      fields.length > 7 ? readBytes(fields, 7, "gossip.access", ACCESS_DIGEST_BYTES).slice() : null,
  };
}
