/**
 * Stops a node that has skipped a release in a running cluster. It would refuse all its peers, and a rolling upgrade
 * would take them away one by one.
 *
 * Only the first start of a release checks. Once it has served, an old node that returns is refused, and stops nothing.
 * A member that is silent is not held against the node, so a cluster that was stopped starts on any later release.
 */
import { decode, encode } from "@msgpack/msgpack";
import type { NodeId } from "../../core/base/ids.ts";
import {
  CLUSTER_VERSION,
  firstReleaseOf,
  PREVIOUS_CLUSTER_VERSION,
} from "../../core/layout/cluster-version.ts";
import { idPrefix } from "../../core/text/node-names.ts";
import { DiskFullError } from "../../env/disk.ts";
import { sleep } from "../../env/worker.ts";
import { MEMBERSHIP_TICK_MS } from "../members/cluster-limits.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import { runsRelease } from "../members/version-gate.ts";
import { isSlowPeer, PeerError } from "../peers/wire/peer-channel.ts";
import type { ClusterOptions } from "./cluster-options.ts";
import type { LayoutStore } from "./layout-store.ts";

/** The cluster version of the newest release that has passed the check with this database. */
const SERVED = "layout/served-version";
/** How long a member that neither responds nor refuses the connection is asked again. It may just be slow. */
const PATIENCE_MS = 10_000;

export interface UpgradeCheckParts
  extends Pick<ClusterOptions, "env" | "meta" | "self" | "onClusterTooOld"> {
  readonly layouts: LayoutStore;
  /** Exchanges gossip with one member, and so judges it. @throws PeerError */
  readonly askMember: (node: NodeId) => Promise<unknown>;
  /** Whether the addresses of `--join` have been tried. They may lead to members that have moved. */
  readonly hasAskedSeeds: () => boolean;
}

export class UpgradeCheck {
  readonly #parts: UpgradeCheckParts;
  /** The node has a layout from an earlier start. Otherwise it gets one only from a node that is not too old. */
  readonly #hadLayout: boolean;
  #hasServed: boolean;
  #failure: string | null = null;
  /** A node that is too old, and has responded while this one had no layout. */
  #oldSeed: MemberEntry | null = null;
  #isStopped = false;

  constructor(parts: UpgradeCheckParts) {
    this.#parts = parts;
    this.#hadLayout = parts.layouts.known() !== undefined;
    const served = parts.meta.get(SERVED);
    this.#hasServed = served !== undefined && Number(decode(served)) >= CLUSTER_VERSION;
  }

  /** A cluster that has this release's version is not too old, whatever node returns to it. */
  get hasPassed(): boolean {
    const document = this.#parts.layouts.known()?.document;
    return this.#hasServed || document?.clusterVersion === CLUSTER_VERSION;
  }

  /** Why the node must neither get clients nor change the layout. Null if it may. */
  get obstacle(): string | null {
    if (this.#failure !== null) return this.#failure;
    return this.hasPassed || !this.#hadLayout ? null : "checking the other members' releases";
  }

  /** Asks the members, if this is the first start of the release. */
  async start(): Promise<void> {
    const { env, self, layouts } = this.#parts;
    if (this.hasPassed || !this.#hadLayout) return;
    const others = layouts.known()?.document.members.filter(({ id }) => id !== self) ?? [];
    const endMs = env.clock.monotonicMs() + PATIENCE_MS;
    if (others.length > 0) await Promise.all(others.map(({ id }) => this.#ask(id, endMs)));
    if (!this.#isStopped) this.#pass();
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #ask(node: NodeId, endMs: number): Promise<void> {
    const { env, askMember, hasAskedSeeds } = this.#parts;
    while (!this.#isStopped && this.#failure === null && env.clock.monotonicMs() < endMs) {
      const isAddressFinal = hasAskedSeeds();
      try {
        await askMember(node);
        return;
      } catch (error) {
        if (!(error instanceof PeerError)) throw error;
        if (isAddressFinal && !isSlowPeer(error)) return;
      }
      await sleep(env.clock, MEMBERSHIP_TICK_MS);
    }
  }

  /** Call when the node has adopted a layout. */
  noteLayout(): void {
    if (!this.#hadLayout) this.#pass();
  }

  noteTooOld(entry: MemberEntry): void {
    const known = this.#parts.layouts.known();
    if (known === undefined) this.#oldSeed = entry;
    else if (known.active.member(entry.id) !== undefined) this.#fail(entry);
  }

  /** Call when no address has welcomed this node. One old node among its seeds does not stop it if another has. */
  noteUnwelcome(): void {
    if (this.#oldSeed !== null) this.#fail(this.#oldSeed);
  }

  #pass(): void {
    if (this.hasPassed || this.#failure !== null) return;
    this.#hasServed = true;
    try {
      this.#parts.meta.set(SERVED, encode(CLUSTER_VERSION));
    } catch (error) {
      // The next start checks again.
      if (!(error instanceof DiskFullError)) throw error;
    }
  }

  #fail(old: MemberEntry): void {
    if (this.hasPassed || this.#failure !== null) return;
    const { env, onClusterTooOld } = this.#parts;
    const previous = firstReleaseOf(PREVIOUS_CLUSTER_VERSION);
    const reason =
      `Cannot run beside node ${idPrefix(old.id)} (${old.peerUrl}), which ${runsRelease(old)}. ` +
      `Upgrade every node to ${previous} first, or stop all nodes and start this version on each`;
    this.#failure = reason;
    env.logger.error("cluster-too-old", { node: old.id, reason });
    onClusterTooOld(reason);
  }
}
