/** Push-pull exchange of the member list, the layout version, and digests of the settings and access tokens. */
import type { NodeId } from "../../core/base/ids.ts";
import { call, controlMessage } from "../peers/wire/control-message.ts";
import { LIVELINESS } from "../peers/wire/probe-message.ts";
import {
  appended,
  bytes,
  count,
  int,
  list,
  nodeId,
  nullable,
  optional,
  struct,
  unusedNumber,
  wireStruct,
} from "../peers/wire/wire-struct.ts";
import {
  ACCESS_DIGEST_BYTES,
  DEAD_CALL_ONE_IN,
  FULL_DIGEST_INTERVAL_MS,
  GOSSIP_FANOUT,
  GOSSIP_RECENT_ENTRIES,
  GOSSIP_TIMEOUT_MS,
  KNOWN_MEMBERS_MAX,
  PROMPT_RESPONSE_MS,
  SETTINGS_DIGEST_BYTES,
} from "./cluster-limits.ts";
import { compressed, type Entries, GossipCompression } from "./gossip-compression.ts";
import type { LinkMonitor } from "./link-monitor.ts";
import {
  compareLiveliness,
  type Liveliness,
  type MemberEntry,
  memberEntry,
} from "./member-entry.ts";
import { draw, type Member, type MemberParts } from "./member-list.ts";
import type { Reachability } from "./reachability.ts";
import type { Suspicion } from "./suspicion.ts";
import type { VersionGate } from "./version-gate.ts";

/** How current a node's state is. Part of every gossip message. */
export interface Freshness {
  readonly generation: number;
  readonly version: number;
  readonly settingsDigest: Uint8Array;
  /** Null only from a node that is too old, whose message must be read so that it can be told. */
  readonly accessDigest: Uint8Array | null;
}

interface Heartbeat extends Liveliness {
  readonly id: NodeId;
}

/** What requests and responses share. */
interface News extends Freshness, Entries {
  readonly suspects: readonly Heartbeat[];
  readonly wallMs: number;
}

interface GossipRequest extends News {
  /** The heartbeats of all known members. Null asks only for recent entries. */
  readonly digest: readonly Heartbeat[] | null;
}

interface GossipResponse extends News {
  /** The members whose heartbeats in the digest are newer than the responder's. */
  readonly wanted: readonly NodeId[];
}

const heartbeat = struct<Heartbeat>({ id: nodeId, ...LIVELINESS }, 4);
const accessDigest = appended<Uint8Array | null>(bytes(ACCESS_DIGEST_BYTES), null);
const COMMON = {
  generation: int(0, 0xffff_ffff),
  version: count,
  settingsDigest: bytes(SETTINGS_DIGEST_BYTES),
  entries: list(memberEntry, KNOWN_MEMBERS_MAX + 1),
  suspects: list(heartbeat, KNOWN_MEMBERS_MAX),
};

export const GOSSIP = controlMessage({
  id: 16,
  name: "gossip",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  isRepeatable: true,
  // Heartbeats, clock samples and news of layouts and tokens must not wait for the peer's disk.
  isRead: () => true,
  request: wireStruct<GossipRequest>({
    ...COMMON,
    digest: appended(nullable(list(heartbeat, KNOWN_MEMBERS_MAX + 1)), null),
    wallMs: unusedNumber,
    accessDigest,
    compressed: optional(compressed),
  }),
  response: wireStruct<GossipResponse>({
    ...COMMON,
    wanted: list(nodeId, KNOWN_MEMBERS_MAX),
    wallMs: count,
    accessDigest,
    compressed: optional(compressed),
  }),
});

export interface GossipParts extends MemberParts {
  readonly suspicion: Suspicion;
  readonly reachability: Reachability;
  readonly links: LinkMonitor;
  readonly gate: VersionGate;
  /** The ClockMonitor, which samples the clocks of the peers from their responses. */
  readonly clocks: {
    wallMs(): number;
    observe(peer: NodeId, wallMs: number, sentMs: number): void;
  };
  readonly self: NodeId;
  /** That of this process. */
  readonly nonce: number;
  readonly intervalMs: number;
  /** This node's entry; `bump` increments its counter first. */
  readonly own: (bump: boolean) => MemberEntry;
  readonly freshness: () => Freshness;
  /** Called with a peer's freshness. `asked`: this node started the exchange. */
  readonly onFreshness: (from: NodeId, theirs: Freshness, asked: boolean) => void;
}

export class Gossip {
  /** How many responses, and requests of peers, have arrived promptly. See ProbeBudget. */
  promptExchanges = 0;
  readonly #parts: GossipParts;
  readonly #compression: GossipCompression;
  readonly #calling = new Set<NodeId>();
  #nextFullMs = 0;
  #rounds = 0;
  #lastGoodRound = 0;

  constructor(parts: GossipParts) {
    this.#parts = parts;
    this.#compression = new GossipCompression(parts.env.crypto, parts.nonce);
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

  /** Handles `gossip`: merges the push and returns the pull. @throws PeerError if the sender is too old */
  respond(request: GossipRequest, from: NodeId, ageMs: number): GossipResponse {
    // A node whose own requests are all dropped is not overloaded, and has to find its cut links.
    if (ageMs <= PROMPT_RESPONSE_MS / 2) this.promptExchanges++;
    if (request.compressed?.hasMissed) this.#parts.links.noteMissed(from);
    const { entries, respond } = this.#compression.onRequest(from, request);
    // The request of `checkRelease` has no entry. Its sender may be the upgrade of a process that was refused.
    const isReleaseCheck = request.entries.length === 0 && request.compressed === undefined;
    if (!isReleaseCheck) this.#parts.gate.checkRequest(from, entries);
    const response = this.#respond({ ...request, entries }, from);
    return { ...response, ...respond(response.entries) };
  }

  #respond(request: GossipRequest, from: NodeId): GossipResponse {
    const { own, members } = this.#parts;
    this.#merge(request, from, false);
    if (request.digest === null) {
      // Do not echo the entries that just arrived.
      const pushed = new Set(request.entries);
      const recent = members.recent(GOSSIP_RECENT_ENTRIES).filter((e) => !pushed.has(e));
      return { ...this.#news([own(false), ...recent]), wanted: [] };
    }
    const digest = new Map(request.digest.map((theirs) => [theirs.id, theirs]));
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
    return { ...this.#news(newer), wanted };
  }

  /** Fetches one member's freshness, outside the rounds. Whole entries keep that to one request. @throws PeerError */
  async ask(node: NodeId): Promise<Freshness> {
    const request = { ...this.#news([this.#parts.own(false)]), digest: null };
    const sentMs = this.#parts.env.clock.monotonicMs();
    const response = await this.#send(node, request);
    this.#parts.gate.checkResponse(node, response.entries);
    this.#parts.clocks.observe(node, response.wallMs, sentMs);
    this.#merge(response, node, true);
    return freshnessOf(response);
  }

  /**
   * Judges the node at `url` without showing it this node's entry. A cluster that is too old would otherwise admit a
   * node that is about to exit. @throws PeerError
   */
  async checkRelease(url: string): Promise<void> {
    const { channel, gate } = this.#parts;
    const request = { ...this.#news([]), digest: null };
    const fields = GOSSIP.request.encode(request);
    const response = await channel.sendTo(url, GOSSIP, fields, GOSSIP_TIMEOUT_MS);
    const [responder] = GOSSIP.response.decode(response, request).entries;
    if (responder !== undefined) gate.checkResponse(responder.id, [responder]);
  }

  /** Announces a shutdown, so that peers need not detect it by timeout. */
  async farewell(entry: MemberEntry, to?: readonly Member[]): Promise<void> {
    const message = { ...this.#news([entry]), digest: null };
    const sends = (to ?? this.#targets()).map((target) => this.#send(target.entry.id, message));
    await Promise.allSettled(sends);
  }

  async #exchange(target: Member, full: boolean): Promise<void> {
    const { env, own, members, suspicion, reachability, links, clocks } = this.#parts;
    const to = target.entry.id;
    const round = this.#rounds;
    const startedMs = env.clock.monotonicMs();
    this.#calling.add(to);
    try {
      const entries = full ? [own(false)] : [own(false), ...members.recent(GOSSIP_RECENT_ENTRIES)];
      const message = { ...this.#news(entries), digest: full ? this.#digest() : null };
      const { wanted } = await this.#sendCompressed(target, message, (response, sentMs) => {
        clocks.observe(to, response.wallMs, sentMs);
        reachability.note(to, true);
        this.#merge(response, to, true);
        links.note(target, true);
      });
      if (env.clock.monotonicMs() - startedMs <= PROMPT_RESPONSE_MS) this.promptExchanges++;
      if (this.#lastGoodRound < round) {
        this.#lastGoodRound = round;
        suspicion.goodRound();
      }
      if (full) await this.#sendWanted(target, wanted);
    } catch (error) {
      reachability.note(to, false, error);
      links.note(target, false);
      this.#parts.gate.noteFailure(to, error);
      env.logger.debug("gossip-failed", { node: to, error: String(error) });
    } finally {
      this.#calling.delete(to);
    }
  }

  async #sendWanted(target: Member, wanted: readonly NodeId[]): Promise<void> {
    const entries = wanted.flatMap((id) => this.#parts.members.get(id)?.entry ?? []);
    if (entries.length === 0) return;
    await this.#sendCompressed(target, { ...this.#news(entries), digest: null });
  }

  /**
   * Repeats the exchange once, with whole entries, if either side could not expand a heartbeat. `take` gets each
   * response as it arrives, so that the rest of the first one does not wait. Returns the last.
   *
   * After a lost request it starts with the repeat. That tells the peer, whose response may have been too large.
   */
  async #sendCompressed(
    target: Member,
    message: GossipRequest,
    take?: (response: GossipResponse, sentMs: number) => void,
  ): Promise<GossipResponse> {
    const to = target.entry.id;
    for (let isRepeat = this.#parts.links.takeLoss(target); ; isRepeat = true) {
      const pushed = this.#compression.request(target.entry, message.entries, isRepeat);
      const request = { ...message, ...pushed };
      const sentMs = this.#parts.env.clock.monotonicMs();
      const received = await this.#send(to, request);
      const { entries, isComplete } = this.#compression.onResponse(to, request, received);
      this.#parts.gate.checkResponse(to, entries);
      const response = { ...received, entries };
      take?.(response, sentMs);
      if (isComplete || isRepeat) return response;
    }
  }

  #send(to: NodeId, message: GossipRequest): Promise<GossipResponse> {
    const options = { timeoutMs: GOSSIP_TIMEOUT_MS, queue: "batch" } as const;
    return call(this.#parts.channel, to, GOSSIP, message, options);
  }

  #news(entries: readonly MemberEntry[]): News {
    const { env, freshness, suspicion } = this.#parts;
    const wallMs = Math.max(0, Math.floor(env.clock.wallMs()));
    return { ...freshness(), entries, suspects: suspicion.accusations(), wallMs };
  }

  #merge(news: News, from: NodeId, asked: boolean): void {
    const { env, members, suspicion, onFreshness } = this.#parts;
    const nowMs = env.clock.monotonicMs();
    for (const entry of news.entries) members.merge(entry, nowMs);
    for (const suspect of news.suspects) suspicion.onAccusation(suspect.id, suspect, nowMs);
    onFreshness(from, freshnessOf(news), asked);
  }

  #digest(): readonly Heartbeat[] {
    const { own, members } = this.#parts;
    return [own(false), ...Array.from(members.others(), ({ entry }) => entry)];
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
    const targets = draw(env, far, 1);
    targets.push(...draw(env, near.concat(far), GOSSIP_FANOUT - targets.length));
    // If no member is up, always try one that is down.
    const callDown = targets.length === 0 || env.random.below(DEAD_CALL_ONE_IN) === 0;
    if (callDown) targets.push(...draw(env, down, 1));
    return targets;
  }
}

function freshnessOf({ generation, version, settingsDigest, accessDigest }: News): Freshness {
  return { generation, version, settingsDigest, accessDigest };
}
