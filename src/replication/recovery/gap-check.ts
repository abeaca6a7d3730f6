/**
 * After a whole-cluster restore, asks every storage member what its backup held. A shard that no backup held is a gap.
 * Its owners do not count towards reads until an operator accepts the loss (replica/restore-gaps.ts).
 */

import { type ControlMessage, call, serve } from "../../cluster/peers/wire/control-message.ts";
import { type MessageHandlers, PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import { REQUEST_TIMEOUT_DEFAULT_MS } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { ShardList } from "../../core/layout/shard-list.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { Worker } from "../../env/worker.ts";
import type { Needs } from "../replica/context.ts";
import { hintUsage } from "../replica/hint-rows.ts";
import { ShardSet, shardsOf } from "../replica/shard-set.ts";
import { ACCEPT_GAPS, HOLDINGS, type HoldingsReport } from "./gap-messages.ts";

type Deps = Needs<"channel" | "env" | "gaps" | "membership" | "rebuild" | "self" | "store">;
type Reports = ReadonlyMap<NodeId, HoldingsReport>;

const POLL_MS = 500;
const IDLE_MS = 5_000;
/** How often the log repeats that there are gaps. */
const COMPLAINT_MS = 60_000;
const GAPS_ADVICE =
  "no restored backup holds these shards, so reads of their keys fail. Restore the cluster from other backups, or " +
  "continue without that data: gyre cluster accept-gaps (docs/operations/troubleshooting.md#gaps)";

/** The state of a whole-cluster restore, for operators. */
export interface RestoreView {
  /** `checking`: some shards may still turn out to be gaps, or to be complete. */
  readonly state: "complete" | "checking" | "gaps";
  /** Members that have not reported on their backups, or are still handing rows to the owners. */
  readonly waitsFor: readonly NodeId[];
  readonly gaps: ShardList;
  /** The namespaces that have keys in the gaps. */
  readonly namespaces: readonly string[];
}

export class GapCheck implements Worker {
  readonly name = "gap-check";
  readonly #r: Deps;
  readonly #mayHaveOrphans: () => boolean;
  #hasCompared = false;
  #complainAtMs = 0;

  constructor(r: Deps, mayHaveOrphans: () => boolean) {
    this.#r = r;
    this.#mayHaveOrphans = mayHaveOrphans;
  }

  handlers(): MessageHandlers {
    return [serve(HOLDINGS, () => this.#report()), serve(ACCEPT_GAPS, () => this.#acceptHere())];
  }

  view(): RestoreView {
    const { gaps, membership } = this.#r;
    const list = gaps.shards.list();
    const settled = gaps.shards.isEmpty ? "complete" : "gaps";
    return {
      state: gaps.isChecking ? "checking" : settled,
      waitsFor: gaps.waitsFor,
      gaps: list,
      namespaces: (membership.layout()?.document.namespaces ?? [])
        .filter(({ policy }) => gaps.shards.hasPolicy(policy))
        .map(({ name }) => name),
    };
  }

  async step(): Promise<number> {
    const { gaps, membership, self } = this.#r;
    if (!gaps.isChecking && gaps.shards.isEmpty) return IDLE_MS;
    const layout = membership.layout();
    const own = layout?.member(self);
    if (layout === undefined || own === undefined) return POLL_MS;
    try {
      // A gateway owns nothing, and is not told when the gaps are accepted.
      if (own.role !== "storage") gaps.update(new ShardSet());
      else if (gaps.isChecking) await this.#check(layout);
      else this.#forgetDeleted(layout);
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
    }
    this.#complain();
    return gaps.isChecking ? POLL_MS : IDLE_MS;
  }

  /** Tells every storage member to accept the gaps. Returns why some did not, or null. It can be repeated. */
  async accept(): Promise<string | null> {
    const { membership, self } = this.#r;
    const layout = membership.layout();
    if (layout === undefined) return "This node has no layout yet";
    const failures = await Promise.all(
      membersOf(layout).map(async (node) => {
        try {
          if (node === self) this.#acceptHere();
          else await this.#send(node, ACCEPT_GAPS);
          return [];
        } catch (error) {
          if (!(error instanceof PeerError || error instanceof DiskFullError)) throw error;
          return [`${node} (${error.message})`];
        }
      }),
    );
    const failed = failures.flat();
    if (failed.length === 0) return null;
    return `These nodes have not accepted the gaps: ${failed.join(", ")}. See \`gyre status\`, and try again`;
  }

  /** @throws PeerError, DiskFullError */
  #acceptHere(): void {
    const { gaps, env } = this.#r;
    if (gaps.isChecking) throw new PeerError("refused", "not_ready", "Still comparing the backups");
    this.#acceptOutdated();
    if (gaps.shards.isEmpty) return;
    const shards = gaps.shards.toString();
    gaps.update(new ShardSet());
    env.logger.warn("restore-gaps-accepted", { shards });
  }

  /** The same command ends the gaps of an outdated database (replica/outdated-mark.ts). @throws as #acceptHere */
  #acceptOutdated(): void {
    const { env, membership, rebuild } = this.#r;
    if (!rebuild.outdated.isSet) return;
    const layout = membership.layout();
    if (layout === undefined) throw new PeerError("refused", "not_ready", "No layout yet");
    const gaps = rebuild.outdated.gaps(layout);
    // A rebuild that is still under way may find some, of which the operator has not been told.
    if (gaps.isEmpty) return;
    rebuild.outdated.clear();
    env.logger.warn("outdated-gaps-accepted", { shards: gaps.toString() });
  }

  /** @throws PeerError */
  #report(): HoldingsReport {
    const { gaps, membership, rebuild, store } = this.#r;
    const layout = membership.layout();
    if (layout === undefined) throw new PeerError("refused", "not_ready", "No layout yet");
    const hasHandedOver =
      !rebuild.holdsApart && hintUsage(store).count === 0 && !this.#mayHaveOrphans();
    return { moved: layout.moved, lacking: gaps.lacking, hasHandedOver };
  }

  /** @throws DiskFullError */
  async #check(layout: ActiveLayout): Promise<void> {
    const { gaps, membership, rebuild, self } = this.#r;
    const reports = new Map<NodeId, HoldingsReport>();
    const members = membersOf(layout);
    await Promise.all(
      members.map(async (node) => {
        const report = await this.#ask(node);
        // A member with other owners in its layout has handed its rows to the wrong nodes, or knows a newer layout.
        if (report?.moved === layout.moved) reports.set(node, report);
      }),
    );
    gaps.waitsFor = members.filter((node) => !reports.has(node));
    if (gaps.waitsFor.length > 0 || membership.layout() !== layout) return;
    // The rebuild may have ended under the backup's own layout, in which this node had other shards.
    if (!this.#hasCompared && needsCoOwners(layout, reports, self)) rebuild.begin();
    const wasConfirmed = (policy: string, partition: PartitionId): boolean =>
      this.#hasCompared && !gaps.isUnconfirmed(policy, partition);
    const found = compareBackups(layout, reports, wasConfirmed);
    gaps.update(found.gaps, found.unconfirmed);
    gaps.waitsFor = found.waitsFor;
    this.#hasCompared = true;
  }

  /** Null if the member does not respond. */
  async #ask(node: NodeId): Promise<HoldingsReport | null> {
    try {
      return node === this.#r.self ? this.#report() : await this.#send(node, HOLDINGS);
    } catch (error) {
      if (error instanceof PeerError) return null;
      throw error;
    }
  }

  /** @throws PeerError */
  #send<T>(node: NodeId, message: ControlMessage<void, T>): Promise<T> {
    const options = { timeoutMs: REQUEST_TIMEOUT_DEFAULT_MS, queue: "direct" } as const;
    return call(this.#r.channel, node, message, undefined, options);
  }

  /** A policy is deleted with its last namespace, and its gaps with it. @throws DiskFullError */
  #forgetDeleted(layout: ActiveLayout): void {
    const { gaps } = this.#r;
    const left = new ShardSet();
    for (const [policy, partition] of shardsOf(layout)) {
      if (gaps.shards.has(policy, partition)) left.add(policy, partition, layout.partitions);
    }
    if (!left.equals(gaps.shards)) gaps.update(left);
  }

  #complain(): void {
    const { env, gaps } = this.#r;
    const nowMs = env.clock.monotonicMs();
    if (gaps.shards.isEmpty || nowMs < this.#complainAtMs) return;
    this.#complainAtMs = nowMs + COMPLAINT_MS;
    env.logger.error("restore-gaps", {
      shards: gaps.shards.toString(),
      namespaces: this.view().namespaces.join(" "),
      advice: GAPS_ADVICE,
    });
  }
}

function membersOf({ document, lost }: ActiveLayout): readonly NodeId[] {
  const storage = document.members.filter(({ id, role }) => role === "storage" && !lost.has(id));
  return storage.map(({ id }) => id);
}

function holds(reports: Reports, node: NodeId, policy: string, partition: PartitionId): boolean {
  return reports.get(node)?.lacking?.has(policy, partition) === false;
}

/** Whether the node owns a shard that its own backup lacked and that of a co-owner held. */
function needsCoOwners(layout: ActiveLayout, reports: Reports, self: NodeId): boolean {
  return [...shardsOf(layout)].some(([policy, partition]) => {
    const [present] = layout.owners(policy, partition).writes;
    const holders = present.filter((node) => holds(reports, node, policy, partition));
    return present.includes(self) && holders.length > 0 && !holders.includes(self);
  });
}

/**
 * A shard is confirmed if a current owner's backup held it, since the others rebuild from that owner. If only former
 * owners held it, it is confirmed once one of them has handed over its rows. A future owner hands over nothing, and so
 * does not count.
 */
function compareBackups(
  layout: ActiveLayout,
  reports: Reports,
  wasConfirmed: (policy: string, partition: PartitionId) => boolean,
): { readonly gaps: ShardSet; readonly unconfirmed: ShardSet; readonly waitsFor: NodeId[] } {
  const gaps = new ShardSet();
  const unconfirmed = new ShardSet();
  const waitsFor = new Set<NodeId>();
  for (const [policy, partition] of shardsOf(layout)) {
    const { writes, all } = layout.owners(policy, partition);
    const isHolder = (node: NodeId): boolean => holds(reports, node, policy, partition);
    if (wasConfirmed(policy, partition) || writes[0].some(isHolder)) continue;
    const former = [...reports.keys()].filter((node) => !all.includes(node) && isHolder(node));
    if (former.some((node) => reports.get(node)?.hasHandedOver === true)) continue;
    unconfirmed.add(policy, partition, layout.partitions);
    if (former.length === 0) gaps.add(policy, partition, layout.partitions);
    for (const node of former) waitsFor.add(node);
  }
  return { gaps, unconfirmed, waitsFor: [...waitsFor].sort() };
}
