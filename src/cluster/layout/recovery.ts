/**
 * Recovers the layout of a node whose database may have forgotten promises. Such a node has a new actor id under its
 * old node id. It serves nothing until it has found the newest layout, and does not vote on the next one. In a model,
 * voters that had forgotten their promises and still voted forked the layout in 103 of 20,000 schedules.
 */

import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import { VOTER_REQUEST } from "../members/cluster-limits.ts";
import { type MemberEntry, memberEntry } from "../members/member-entry.ts";
import { call, controlMessage } from "../peers/wire/control-message.ts";
import { PeerError } from "../peers/wire/peer-channel.ts";
import {
  boolean,
  count,
  type Decoded,
  int,
  nullable,
  optional,
  ordinal,
  wireStruct,
} from "../peers/wire/wire-struct.ts";
import { refusal } from "./acceptor.ts";
import type { Uses } from "./consensus-parts.ts";
import { layoutBytes } from "./layout-codec.ts";
import type { AdoptedLayout } from "./layout-store.ts";

export interface RecoveryParts
  extends Uses<
    "env" | "channel" | "self" | "layouts" | "members" | "acceptor" | "adoptLayout" | "takeSettings"
  > {
  /** True once a member has responded since the start, or if this node has no seeds. */
  readonly mayBeAlone: () => boolean;
  /** The addresses of other nodes that this node was started with. */
  readonly seeds: () => readonly string[];
}

interface WitnessReport {
  /** A document newer than the requester's; null if none. */
  readonly document: Uint8Array | null;
  /** The version for which the peer has accepted a document that is not known to be decided; 0 for none. */
  readonly accepted: number;
  /**
   * The peer vowed not to freeze under the requester's version. If the requester is the sole voter, this only means
   * that the peer knows of no newcomers: it is not frozen and has had no layout notice.
   */
  readonly vows: boolean;
  /** The peer's entry for a recovering requester; null if it has none. */
  readonly former?: MemberEntry | null | undefined;
}

type LayoutRequest = Decoded<typeof LAYOUT.request>;

export const LAYOUT = controlMessage({
  id: 19,
  name: "layout",
  onDiskFull: "nothing-stored",
  skipsBarrier: "request",
  request: wireStruct({
    generation: int(0, 0xffff_ffff),
    version: count,
    purpose: ordinal(["fetch", "recover"]),
  }),
  response: wireStruct<WitnessReport>({
    document: nullable(layoutBytes),
    accepted: count,
    vows: boolean,
    former: optional(nullable(memberEntry)),
  }),
});

export class Recovery {
  readonly #parts: RecoveryParts;
  /** Storage members that have responded since the start and have no newer document. */
  readonly #reunited = new Set<NodeId>();
  #lacksNewest = false;

  constructor(parts: RecoveryParts) {
    this.#parts = parts;
  }

  /**
   * Handles `layout`.
   *
   * A recovering node needs witnesses that have forgotten nothing. But a newer document is decided no matter who sends
   * it, so a recovering node also serves fetches. Otherwise it would deadlock with a freshly restored cluster.
   * @throws PeerError
   */
  respond({ generation, version, purpose }: LayoutRequest, from: NodeId): WitnessReport {
    const { layouts, members, acceptor } = this.#parts;

    const current = purpose === "fetch" ? layouts.known() : layouts.current();
    if (current === undefined) throw refusal("not_ready", "This node has no layout yet");
    const { document } = current;
    const theirsIsOlder =
      document.generation > generation ||
      (document.generation === generation && document.version > version);
    if (theirsIsOlder) return { document: current.encoded, accepted: 0, vows: false };
    if (layouts.isBehind(generation, version)) throw refusal("behind", `Has ${document.version}`);
    if (purpose === "recover" && layouts.abstainsThrough > document.version) {
      throw refusal("abstains", "This node has forgotten promises itself");
    }
    const accepted = acceptor.acceptedVersion();
    if (purpose === "fetch") return { document: null, accepted, vows: false };
    const former = members.get(from)?.entry ?? null;
    return { document: null, accepted, vows: this.#vows(current, from), former };
  }

  /**
   * Vows not to freeze if both nodes are storage members, since only those freeze and can forget a freeze. A sole voter
   * needs no vow, because nothing can be decided without it.
   */
  #vows({ active }: AdoptedLayout, from: NodeId): boolean {
    const { env, layouts, self } = this.#parts;
    if ([self, from].some((node) => active.member(node)?.role !== "storage")) return false;
    if (isSoleVoter(active.document, from)) {
      return !layouts.frozen && !layouts.expectsSuccessor;
    }
    try {
      return layouts.vowUnfrozen();
    } catch (error) {
      env.logger.debug("recovery-no-vow", { error: String(error) });
      return false;
    }
  }

  /** Asks one peer for a newer document, and adopts it. @throws PeerError */
  async fetchFrom(node: NodeId): Promise<void> {
    const { document } = await this.#ask(node, "fetch");
    if (document !== null) await this.#parts.adoptLayout(node, document);
  }

  /**
   * For a restored cluster: asks the remaining storage members for a newer document, and returns those that have still
   * not responded. Once all have, the known document is the newest and this node votes again. It does not wait for
   * members that an operator has declared lost.
   */
  async reunite(): Promise<readonly NodeId[]> {
    const { env, layouts, self } = this.#parts;
    const missing = (): NodeId[] =>
      (layouts.known()?.document.members ?? [])
        .filter(({ id, role }) => role === "storage" && id !== self && !this.#reunited.has(id))
        .map(({ id }) => id);
    const ask = async (node: NodeId): Promise<void> => {
      try {
        await this.fetchFrom(node);
      } catch (error) {
        const isOlder = hasCode(error, "behind");
        if (!isOlder) return env.logger.debug("not-reunited", { node, error: String(error) });
      }
      this.#reunited.add(node);
    };
    await Promise.all(missing().map(ask));
    const left = missing().filter((id) => layouts.known()?.active.lost.has(id) !== true);
    if (left.length === 0) layouts.endRecovery(0);
    return left;
  }

  /** True if this node was the sole voter and may have decided a document that the witnesses do not know. */
  get lacksNewest(): boolean {
    return this.#lacksNewest;
  }

  /**
   * Makes one attempt to recover. True if the known document is certainly the newest. This node then acts on it, and a
   * durable mark keeps it from voting on the next one.
   */
  async attempt(): Promise<boolean> {
    const { env, layouts, self, mayBeAlone } = this.#parts;
    const known = layouts.known();
    if (known === undefined) return false;
    const { document } = known;
    const { witnesses, needed } = witnessesFor(document, self);
    // A very early backup may list no other member. This node must not take itself for the whole cluster just because
    // the others are down.
    if (needed === 0 && !mayBeAlone()) return false;
    const responses = await Promise.all(witnesses.map((node) => this.#askWitness(node, known)));
    // A response brought a newer document. Only its voters can tell whether there is a still newer one.
    if (layouts.known() !== known) return false;
    const reports = responses.filter((response) => response !== null && response !== "recovering");
    const recovering = witnesses.filter((_, at) => responses[at] === "recovering");
    if (reports.some(({ accepted }) => accepted > 0)) return false;
    if (reports.length + recovering.length < needed) return false;
    // The same holds for an early backup that lists only this machine.
    if (recovering.length > 0 && reports.length === 0 && this.#hasSeedBesides(recovering)) {
      return false;
    }
    const { version } = document;
    const alone = isSoleVoter(document, self);
    this.#lacksNewest = alone && !isNewest(document, reports, recovering);
    if (this.#lacksNewest) return false;
    const isStorage = known.active.member(self)?.role === "storage";
    // This node may also have forgotten a freeze. So it accepts no write under this version, unless another storage
    // member has vowed not to freeze under it, which rules out any change that needs all of them frozen.
    if (isStorage && !alone && !reports.some(({ vows }) => vows)) layouts.freeze(version);
    // A sole voter does not abstain: it can have promised nothing to others, and nothing can be decided without it. Nor
    // does a gateway, which has no vote. Only storage members finish a version that they abstain from, so a gateway
    // would abstain forever and could never be a witness for a recovering sole voter.
    layouts.endRecovery(alone || !isStorage ? 0 : version + 1);
    env.logger.warn("layout-recovered", { version, abstainsThrough: layouts.abstainsThrough });
    return true;
  }

  /**
   * Asks one witness. Null if it does not respond, or has a newer document, which is then adopted. Also fetches
   * namespace settings: without them a strict namespace would be served with the defaults.
   *
   * The members of a machine lose their databases together, and then the others wait for the sole voter. So it does
   * not wait for them in turn: one that is recovering and has nothing newer has forgotten as much as the voter has.
   */
  async #askWitness(
    node: NodeId,
    { document, active }: AdoptedLayout,
  ): Promise<WitnessReport | "recovering" | null> {
    const { env, layouts, takeSettings, self } = this.#parts;
    try {
      const report = await this.#ask(node, "recover");
      if (report.document !== null) {
        layouts.adoptEncoded(report.document);
        return null;
      }
      await takeSettings(node);
      return report;
    } catch (error) {
      env.logger.debug("recovery-no-testimony", { node, error: String(error) });
      const isOnOwnMachine = active.machineOf(node) === active.machineOf(self);
      const waitsForThis =
        isOnOwnMachine && isSoleVoter(document, self) && hasCode(error, "not_ready");
      return waitsForThis && (await this.#hasNothingNewer(node)) ? "recovering" : null;
    }
  }

  /** Adopts the node's document if it is newer after all. */
  async #hasNothingNewer(node: NodeId): Promise<boolean> {
    try {
      await this.fetchFrom(node);
      return true;
    } catch (error) {
      return hasCode(error, "behind") || hasCode(error, "not_ready");
    }
  }

  #hasSeedBesides(nodes: readonly NodeId[]): boolean {
    const { members, seeds } = this.#parts;
    const urls = nodes.map((node) => members.get(node)?.entry.peerUrl);
    return seeds().some((seed) => !urls.includes(seed));
  }

  async #ask(node: NodeId, purpose: LayoutRequest["purpose"]): Promise<WitnessReport> {
    const { env, channel, layouts, members } = this.#parts;
    const question = { generation: layouts.generation, version: layouts.version, purpose };
    const report = await call(channel, node, LAYOUT, question, VOTER_REQUEST);
    // After a restore, the peer may remember a higher incarnation of this node than the backup has. This node must
    // exceed it before it serves, or it would mistake the remembered entry for a process that superseded it.
    if (report.former) members.merge(report.former, env.clock.monotonicMs());
    return report;
  }
}

function hasCode(error: unknown, code: string): boolean {
  return error instanceof PeerError && error.code === code;
}

function isSoleVoter({ voters }: LayoutDocument, node: NodeId): boolean {
  return voters.length === 1 && voters[0] === node;
}

/**
 * Whether a document whose sole voter lost its database is the newest that can have accepted a write. The voter may
 * have decided others that no witness knows. But a formed cluster admits a storage member only after all existing ones
 * froze or were notified (rebalance/layout-notice.ts), so one witness that knows of no newcomer proves that none was
 * admitted. An unformed cluster does not freeze, and may have formed without the witnesses.
 */
function isNewest(
  document: LayoutDocument,
  reports: readonly WitnessReport[],
  recovering: readonly NodeId[],
): boolean {
  const storage = document.members.filter(
    ({ id, role }) => role === "storage" && !recovering.includes(id),
  );
  return storage.length === 1 || (document.formed && reports.some(({ vows }) => vows));
}

/**
 * The witnesses to ask, and how many must respond: a majority of the voters, not counting the requester. If the
 * requester is the sole voter, every other member must confirm that it knows nothing newer.
 */
function witnessesFor(
  document: LayoutDocument,
  self: NodeId,
): { witnesses: readonly NodeId[]; needed: number } {
  const voters = document.voters.filter((node) => node !== self);
  if (voters.length > 0) {
    return { witnesses: voters, needed: Math.floor(document.voters.length / 2) + 1 };
  }
  // An operator has declared these nodes lost.
  const lost = new Set<NodeId>();
  for (const { id, isLost } of document.change?.leaving ?? []) if (isLost) lost.add(id);
  const others = document.members.map((m) => m.id).filter((id) => id !== self && !lost.has(id));
  return { witnesses: others, needed: others.length };
}
