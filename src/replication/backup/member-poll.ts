/** Asks all storage members for their part of one page of a backup, and judges what the silent ones may hold. */
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import { BACKUP_WINDOW_TIMEOUT_MS } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import { areCopiesOnDistinctMachines } from "../../core/layout/machines.ts";
import type { BackupGap } from "../../core/records/backup-entry.ts";
import { SqliteError } from "../../env/sqlite.ts";
import { exchange } from "../messages/ask.ts";
import type { DataMessage } from "../messages/declaration.ts";
import type { Needs } from "../replica/context.ts";
import { nearestFirst } from "../routing/route.ts";
import { type Completeness, shardName } from "./backup-messages.ts";

export type PollDeps = Needs<
  "adoptRefusal" | "channel" | "env" | "may" | "membership" | "peerTimes" | "region" | "self"
>;

type Suspects = Pick<BackupGap, "nodes" | "countsNodes">;

export class MemberPoll {
  readonly #r: PollDeps;
  readonly #layout: ActiveLayout;
  readonly storage: readonly NodeId[];
  /** Nodes that may hold more than they have shown, with the reason. */
  readonly problems = new Map<NodeId, string>();
  readonly #silent = new Set<NodeId>();
  readonly #lacking = new Map<NodeId, ReadonlySet<string>>();

  constructor(r: PollDeps, layout: ActiveLayout) {
    this.#r = r;
    this.#layout = layout;
    const storage = layout.document.members.filter(({ role }) => role === "storage");
    this.storage = nearestFirst(
      r,
      layout,
      storage.map(({ id }) => id),
    );
  }

  /** The members that have shown all they hold so far, nearest first. */
  get sound(): NodeId[] {
    return this.storage.filter((node) => !this.problems.has(node));
  }

  /** The members that may hold more of any shard than they have shown. */
  get incomplete(): NodeId[] {
    return this.storage.filter((node) => this.problems.has(node) || this.#lacking.has(node));
  }

  /** Asks each member that has responded to all earlier passes. `readHere` is this node's handler of the message. */
  async ask<Request, Response extends object>(
    message: DataMessage<Request, Response>,
    requestFor: (node: NodeId) => NoInfer<Request>,
    readHere: (request: Request) => Promise<NoInfer<Response>>,
    members: readonly NodeId[] = this.storage,
  ): Promise<ReadonlyMap<NodeId, Response>> {
    const asked = members.filter((node) => !this.#silent.has(node));
    const all = await Promise.all(
      asked.map((node) => this.#ask(node, message, requestFor(node), readHere)),
    );
    const responses = new Map<NodeId, Response>();
    for (const [index, node] of asked.entries()) {
      const response = all[index] ?? "";
      if (typeof response === "string") {
        this.problems.set(node, response);
        this.#silent.add(node);
        continue;
      }
      const { rebuilding, lacking = [] }: Partial<Completeness> = response;
      if (rebuilding === true) this.problems.set(node, "is recovering from lost or damaged data");
      if (lacking.length > 0) {
        this.#lacking.set(node, new Set([...(this.#lacking.get(node) ?? []), ...lacking]));
      }
      responses.set(node, response);
    }
    return responses;
  }

  /** The node's response, or what is wrong with the node. */
  async #ask<Request, Response>(
    node: NodeId,
    message: DataMessage<Request, Response>,
    request: Request,
    readHere: (request: Request) => Promise<Response>,
  ): Promise<Response | string> {
    const r = this.#r;
    try {
      if (node === r.self) return r.may.showRows ? await readHere(request) : "has just started";
      if (r.membership.liveness(node) === "down") return "is down";
      if (r.peerTimes.isSilent(node)) return "does not respond";
      const options = { timeoutMs: BACKUP_WINDOW_TIMEOUT_MS, queue: "direct" } as const;
      return await exchange(r, node, message, request, options);
    } catch (error) {
      if (error instanceof SqliteError && error.kind !== "other") return "cannot read its disk";
      if (!(error instanceof PeerError)) throw error;
      if (error.code === "stale_layout") r.adoptRefusal(error.detail);
      return error.outcome === "refused" ? `has refused (${error.code})` : "does not respond";
    }
  }

  /**
   * A write that was acknowledged at quorum is on as many machines as make a majority of its owners. With a sloppy
   * quorum these may be any machines, and on each of them any storage member. So a machine has shown all it holds only
   * if all its members have, and the write can be missing only if that many machines have not. One silent member on
   * each of two machines is therefore a gap, and a whole silent machine is none.
   *
   * Returns the members that have not shown all, or null if they are too few. `damaged`: nodes whose row of the key is
   * unreadable.
   */
  suspects(
    policy: string,
    partition: PartitionId,
    damaged: readonly NodeId[] = [],
  ): Suspects | null {
    const { reads, writes } = this.#layout.owners(policy, partition);
    const shard = shardName(policy, partition);
    const nodes = this.storage.flatMap((id) => {
      if (!reads.includes(id) && !this.#mayHoldOthers(id, policy)) return [];
      if (damaged.includes(id)) return [this.#suspect(id, "has a damaged row")];
      const isLacking = this.#lacking.get(id)?.has(shard) === true;
      const problem = this.problems.get(id) ?? (isLacking ? "lacks some of its shards" : null);
      return problem === null ? [] : [this.#suspect(id, problem)];
    });
    const quorum = majorityOf(reads.length);
    if (this.#machinesOf(nodes.map(({ id }) => id)) >= quorum) return { nodes };
    if (nodes.length < quorum || this.#areQuorumsOfMachines(writes)) return null;
    return { nodes, countsNodes: true };
  }

  #suspect(id: NodeId, problem: string): Suspects["nodes"][number] & { readonly id: NodeId } {
    const machine = this.#layout.member(id)?.machine;
    return machine === undefined ? { id, problem } : { id, problem, machine };
  }

  /**
   * Whether every quorum that a write to the shard may still rest on was one of machines. A write set with two owners
   * on one machine counts nodes, and so did every set before the labels. The labels are the layout's, because the
   * quorums were counted by those.
   */
  #areQuorumsOfMachines(writes: readonly (readonly NodeId[])[]): boolean {
    const isSpread = (set: readonly NodeId[]): boolean => this.#machinesOf(set) === set.length;
    return areCopiesOnDistinctMachines(this.#layout.document) && writes.every(isSpread);
  }

  #machinesOf(nodes: readonly NodeId[]): number {
    return new Set(nodes.map((node) => this.#layout.machineOf(node))).size;
  }

  /** What a member held that an operator has declared lost is lost to the cluster too. */
  #mayHoldOthers(node: NodeId, policy: string): boolean {
    if (this.#layout.lost.has(node)) return false;
    const placement = this.#layout.document.policies[policy];
    if (placement === undefined || "n" in placement) return true;
    return Object.hasOwn(placement.regions, this.#layout.regionOf(node) ?? "");
  }
}
