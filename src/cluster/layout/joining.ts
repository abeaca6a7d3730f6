/**
 * How a node finds its cluster. It never creates one here: nodes that share a `--join` list would each create their
 * own. founding.ts does that safely for nodes that share a `--founders` list.
 */

import { type ClusterId, type NodeId, parseClusterId } from "../../core/base/ids.ts";
import { DiskFullError } from "../../env/disk.ts";
import {
  JOIN_ADDRESSES_MAX,
  JOIN_REASON_CHARACTERS_MAX,
  JOIN_REFUSED_RETRY_MS,
  JOIN_RETRY_MAX_MS,
  JOIN_RETRY_MS,
  JOIN_TIMEOUT_MS,
  KNOWN_MEMBERS_MAX,
} from "../members/cluster-limits.ts";
import { type MemberEntry, memberEntry } from "../members/member-entry.ts";
import type { Member } from "../members/member-list.ts";
import { WRONG_CLUSTER_ADVICE } from "../members/peer-rejections.ts";
import { PEER_TOO_OLD, type VersionGate } from "../members/version-gate.ts";
import { LogLimiter } from "../peers/auth/log-limiter.ts";
import { controlMessage } from "../peers/wire/control-message.ts";
import { PeerError } from "../peers/wire/peer-channel.ts";
import { BadMessageError } from "../peers/wire/wire-read.ts";
import {
  boolean,
  count,
  list,
  nullable,
  parsed,
  single,
  text,
  wireStruct,
} from "../peers/wire/wire-struct.ts";
import { refusal } from "./acceptor.ts";
import type { Uses } from "./consensus-parts.ts";
import { WAITS_FOR_MORE, type Waiting } from "./join-admission.ts";
import { JoinOutlook, type Outlook } from "./join-outlook.ts";
import { layoutBytes } from "./layout-codec.ts";

interface Welcome {
  readonly clusterId: ClusterId;
  readonly layout: Uint8Array | null;
  /** The first is the responder's. */
  readonly entries: readonly MemberEntry[];
  /** The time until the cluster admits the node, if it will. */
  readonly waitMs: number | null;
  /** Why the node must wait. */
  readonly reason: string | null;
  /** See Waiting. */
  readonly isCleared: boolean;
}

export const JOIN = controlMessage({
  id: 18,
  name: "join",
  onDiskFull: "nothing-stored",
  request: single("member", memberEntry),
  response: wireStruct<Welcome>({
    clusterId: parsed(32, parseClusterId),
    layout: nullable(layoutBytes),
    entries: list(memberEntry, KNOWN_MEMBERS_MAX + 1),
    waitMs: nullable(count),
    reason: nullable(text(JOIN_REASON_CHARACTERS_MAX)),
    isCleared: boolean,
  }),
});

/** Refusals that need an operator. They are logged as errors and retried slowly. */
const FINAL_REFUSALS = new Set([
  "cluster_holds_data",
  "removed",
  "wrong_cluster",
  "unauthorized",
  "wrong_option",
  PEER_TOO_OLD,
]);
/** Final refusals by a peer of this node's own cluster. PeerRejections tracks the others. */
const MEMBER_REFUSALS = new Set(["cluster_holds_data", "removed"]);
/** Grace period before logging that no cluster was found: the nodes of a new cluster start seconds apart. */
const SEARCH_QUIET_MS = 5_000;

export interface JoiningParts
  extends Uses<"env" | "channel" | "layouts" | "members" | "adoptLayout"> {
  /** Addresses to ask, excluding this node's own. */
  readonly seeds: () => readonly string[];
  /** This node's entry; `bump` increments its counter first, so that peers treat it as new. */
  readonly own: (bump: boolean) => MemberEntry;
  readonly clusterId: () => ClusterId | undefined;
  readonly onClusterId: (clusterId: ClusterId) => void;
  readonly hasFounders: boolean;
  readonly gate: VersionGate;
  /** Whether this release has yet to pass its first check (upgrade-check.ts). */
  readonly isUnchecked: () => boolean;
  /** See Gossip. @throws PeerError */
  readonly checkRelease: (url: string) => Promise<void>;
  /** Called after a round of requests in which no address has welcomed this node. */
  readonly onUnwelcome: () => void;
  /** When the cluster admits a joining node, or why it does not. Undefined if there is nothing to report. */
  readonly waitOf: (node: NodeId) => Waiting | undefined;
}

type Outcome = "welcome" | "refused" | "unanswered";

function outlookOf(
  url: string,
  { layout, waitMs, reason, isCleared }: Welcome,
  isMember: boolean,
): Outlook {
  if (layout === null) return { kind: "unanswered", reason: `${url} (recovering its layout)` };
  if (!isMember) return { kind: "unanswered", reason: `${url} (not a member yet)` };
  if (waitMs === null && reason !== null) return { kind: "blocked", reason };
  return { kind: isCleared ? "cleared" : "unknown" };
}

export class Joining {
  readonly outlook: JoinOutlook;
  readonly #parts: JoiningParts;
  readonly #logLimiter: LogLimiter;
  #nextSeed = 0;
  #nextTryMs = 0;
  #retryMs = JOIN_RETRY_MS;
  #greeted = false;
  #hasAsked = false;
  #refusal: string | null = null;
  readonly #startedMs: number;
  /** The reason of the last failure, by address. */
  readonly #reasons = new Map<string, string>();

  constructor(parts: JoiningParts) {
    this.#parts = parts;
    this.#logLimiter = new LogLimiter(parts.env.clock);
    this.outlook = new JoinOutlook(parts.env.clock);
    this.#startedMs = parts.env.clock.monotonicMs();
  }

  get seeds(): readonly string[] {
    return this.#parts.seeds();
  }

  /** Asks again soon, however long this node has waited. Call when a cluster is about to appear. */
  hurry(): void {
    this.#nextTryMs = 0;
    this.#retryMs = JOIN_RETRY_MS;
  }

  /** This process has created the cluster, so it has none to find. */
  noteCreated(): void {
    this.#greeted = true;
  }

  /**
   * The addresses that have not admitted this node, each with the reason. Null during the grace period, after a
   * welcome, and after a final refusal, which is logged in more detail.
   */
  failedAddresses(): string | null {
    const searchedMs = this.#parts.env.clock.monotonicMs() - this.#startedMs;
    if (this.isDone || searchedMs < SEARCH_QUIET_MS) return null;
    if ([...this.#reasons.values()].some((code) => FINAL_REFUSALS.has(code))) return null;
    return [...this.#reasons].map(([url, reason]) => `${url} (${reason})`).join(", ");
  }

  /**
   * Why the cluster refuses this node. Null unless a member has refused it, and none has welcomed it since the start.
   */
  get refusal(): string | null {
    return this.#greeted ? null : this.#refusal;
  }

  /** True once a member has responded since the start, or if there are no seeds. */
  get isDone(): boolean {
    return this.#greeted || this.seeds.length === 0;
  }

  /** True once the seeds have been asked, whether or not any responded. */
  get hasAsked(): boolean {
    return this.#hasAsked || this.isDone;
  }

  /**
   * Whether some member is believed down. It may have a new address, and so may every node that it knows. If a cluster
   * restarts in two halves with new addresses, only the `--join` list reconnects them.
   */
  #isAnyMissing(): boolean {
    const { layouts, members, own } = this.#parts;
    const self = own(false).id;
    const present = layouts.known()?.document.members ?? [];
    return present.some(({ id }) => id !== self && !this.#isUp(members.get(id)));
  }

  /** A node that hears from nobody suspects nobody. It must still call, or the founders may start over. */
  #isUp(member: Member | undefined): boolean {
    return member?.state === "up" && !(this.#parts.hasFounders && member.isUnanswered);
  }

  /**
   * Asks the addresses when a retry is due, until this node is a member, has had a response and sees all members up. It
   * asks in parallel: in a new cluster most seeds still wait for the creator, and finding it serially would be slow.
   */
  async step(isMember: boolean): Promise<void> {
    const { env } = this.#parts;
    if (env.clock.monotonicMs() < this.#nextTryMs) return;
    const isSettled = isMember && this.isDone;
    if (isSettled && (this.seeds.length === 0 || !this.#isAnyMissing())) return;
    const urls = this.#round(isSettled);
    if (urls.length === 0) return;
    const outcome = await this.#askAll(urls);
    this.#hasAsked = true;
    if (outcome !== "welcome") this.#parts.onUnwelcome();
    const delayMs = this.#delayAfter(outcome);
    this.#nextTryMs = env.clock.monotonicMs() + delayMs + env.random.below(JOIN_RETRY_MS);
  }

  /** The addresses for this round. Known members can admit this node too, but their addresses may be stale. */
  #round(isSettled: boolean): string[] {
    const { members } = this.#parts;
    const { seeds } = this;
    const known = [...members.others()]
      .filter((m) => (isSettled ? this.#isUp(m) : m.state === "up"))
      .map((m) => m.entry.peerUrl);
    // Gossip already talks to the members that are up.
    const urls = isSettled
      ? seeds.filter((url) => !known.includes(url))
      : [...new Set([...seeds, ...known])];
    if (urls.length <= JOIN_ADDRESSES_MAX) return urls;
    const first = this.#nextSeed % urls.length;
    this.#nextSeed = first + JOIN_ADDRESSES_MAX;
    return [...urls, ...urls].slice(first, first + JOIN_ADDRESSES_MAX);
  }

  /** Resolves at the first welcome, or when all requests have failed. */
  #askAll(urls: readonly string[]): Promise<Outcome> {
    return new Promise((resolve, reject) => {
      let open = urls.length;
      let isRefused = true;
      for (const url of urls) {
        this.#ask(url).then((outcome) => {
          open--;
          if (outcome !== "refused") isRefused = false;
          if (outcome === "welcome") resolve(outcome);
          else if (open === 0) resolve(isRefused ? "refused" : "unanswered");
        }, reject);
      }
    });
  }

  #delayAfter(outcome: Outcome): number {
    if (outcome === "refused") return JOIN_REFUSED_RETRY_MS;
    if (outcome === "welcome") {
      this.#greeted = true;
      this.#retryMs = JOIN_RETRY_MS;
      return JOIN_RETRY_MAX_MS;
    }
    const delayMs = this.#retryMs;
    this.#retryMs = Math.min(JOIN_RETRY_MAX_MS, Math.ceil((this.#retryMs * 5) / 4));
    return delayMs;
  }

  async #ask(url: string, mayRepeat = this.#parts.hasFounders): Promise<Outcome> {
    const { env, channel, own, layouts, isUnchecked } = this.#parts;
    try {
      if (isUnchecked()) await this.#checkRelease(url);
      const entry = own(true);
      const response = await channel.sendTo(url, JOIN, JOIN.request.encode(entry), JOIN_TIMEOUT_MS);
      const welcome = JOIN.response.decode(response, entry);
      await this.#welcome(welcome);
      const responder = welcome.entries[0] && layouts.known()?.active.member(welcome.entries[0].id);
      this.outlook.note(url, outlookOf(url, welcome, responder !== undefined));
      return "welcome";
    } catch (error) {
      // The cluster accepted this node, but the disk has no space for the layout yet.
      if (error instanceof DiskFullError) {
        this.outlook.note(url, {
          kind: "blocked",
          reason: "Its disk is too full to store the layout. Free some space",
        });
        return "welcome";
      }
      if (!(error instanceof PeerError)) throw error;
      const { code, message } = error;
      // The session may have been with a founder that has lost its disk. The new one does not wait for another round.
      if (code === "unauthenticated_answer" && mayRepeat) return await this.#ask(url, false);
      const isFinal = FINAL_REFUSALS.has(code);
      this.#reasons.set(url, code);
      if (MEMBER_REFUSALS.has(code)) {
        this.#refusal = `${url} refuses this node: ${message}`;
        this.outlook.note(url, { kind: "blocked", reason: this.#refusal });
      } else
        this.outlook.note(url, {
          kind: "unanswered",
          reason: `${url} (${isFinal ? message : code})`,
        });
      if (this.#logLimiter.allow(`${url} ${code}`)) {
        const advice = code === "wrong_cluster" ? { advice: WRONG_CLUSTER_ADVICE } : {};
        if (isFinal) env.logger.error("join-refused", { url, code, reason: message, ...advice });
        else env.logger.info("join-unanswered", { url, code, reason: message });
      }
      return isFinal ? "refused" : "unanswered";
    }
  }

  /** @throws PeerError if the node at `url` must not be sent `join` */
  async #checkRelease(url: string): Promise<void> {
    const { checkRelease, clusterId } = this.#parts;
    try {
      await checkRelease(url);
    } catch (error) {
      // A founder that has lost its disk refuses gossip. Only a member's `join` keeps it from creating a second
      // cluster.
      const isInNoCluster = error instanceof PeerError && error.code === "not_ready";
      if (!isInNoCluster || clusterId() === undefined) throw error;
    }
  }

  async #welcome(response: Welcome): Promise<void> {
    const { env, members, clusterId, onClusterId, adoptLayout } = this.#parts;
    const { clusterId: theirs, layout: document, entries } = response;
    const mine = clusterId();
    if (mine !== undefined && mine !== theirs) {
      throw new PeerError("refused", "wrong_cluster", `This node belongs to cluster ${mine}`);
    }
    const [responder] = entries;
    if (responder !== undefined) this.#parts.gate.checkResponse(responder.id, entries);
    if (mine === undefined) onClusterId(theirs);
    const nowMs = env.clock.monotonicMs();
    for (const entry of entries) members.merge(entry, nowMs);
    this.#logWait(response);
    if (document !== null && responder !== undefined) await adoptLayout(responder.id, document);
  }

  #logWait({ waitMs, reason }: Welcome): void {
    const { logger } = this.#parts.env;
    if (waitMs !== null) {
      const fields = { inMs: waitMs, reason: reason ?? WAITS_FOR_MORE };
      if (this.#logLimiter.allow("waits")) logger.info("waits-to-join", fields);
    } else if (reason !== null && this.#logLimiter.allow(reason)) {
      logger.warn("join-blocked", { reason });
    }
  }

  /** Handles `join`. Members also send it after a restart, to learn the current addresses. @throws PeerError */
  respond(entry: MemberEntry, from: NodeId): Welcome {
    const { env, layouts, members, own, clusterId, waitOf } = this.#parts;
    if (entry.id !== from) throw new BadMessageError("Cannot join for another node");
    // A node may appear in its own `--join` list under another name. A different nonce means another process with this
    // node's id, which members.merge detects below.
    const isItself = entry.id === own(false).id && entry.nonce === own(false).nonce;
    if (isItself) throw refusal("not_ready", "This node has asked itself");
    const id = clusterId();
    const known = layouts.known();
    if (id === undefined || known === undefined) {
      throw refusal("not_ready", "This node is in no cluster yet");
    }
    this.#parts.gate.checkRequest(from, [entry]);
    const isMember = known.active.member(entry.id) !== undefined;
    if (known.document.removed.includes(entry.id)) {
      const advice = "give it an empty data directory";
      throw refusal("removed", `Node ${entry.id} was removed and cannot come back: ${advice}`);
    }
    members.merge(entry, env.clock.monotonicMs());
    const entries = [own(false), ...[...members.others()].map((member) => member.entry)];
    const wait = isMember ? undefined : waitOf(entry.id);
    const reason = wait?.reason.slice(0, JOIN_REASON_CHARACTERS_MAX) ?? null;
    const layout = layouts.current()?.encoded ?? null;
    const { takenInMs: waitMs = null, isCleared = false } = wait ?? {};
    return { clusterId: id, layout, entries, waitMs, reason, isCleared };
  }
}
