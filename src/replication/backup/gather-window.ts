/**
 * Collects one window of the ring from all storage members, in two passes: first hints and orphaned rows, then the
 * owners' rows. A node drops a hint or an orphaned row only after a majority of the owners has it, so what the first
 * pass misses is there for the second (docs/decisions/0048-cluster-backups.md).
 */
import { PeerError } from "../../cluster/peers/peer-channel.ts";
import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import {
  BACKUP_NODE_BYTES_MIN,
  BACKUP_NODE_ROWS_MIN,
  BACKUP_PAGE_BYTES,
  BACKUP_PAGE_ROWS,
  BACKUP_WINDOW_TIMEOUT_MS,
} from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import type { BackupGap } from "../../core/records/backup-entry.ts";
import type { PositionCursor } from "../../env/disk.ts";
import { SqliteError } from "../../env/sqlite.ts";
import { exchange } from "../messages/ask.ts";
import type { Needs } from "../replica/context.ts";
import { nearestFirst } from "../routing/route.ts";
import {
  compareCursors,
  earlier,
  shardName,
  WINDOW,
  type WindowRequest,
  type WindowResponse,
  type WindowRow,
} from "./backup-messages.ts";
import { readWindow, type WindowDeps } from "./read-window.ts";

export type GatherDeps = WindowDeps & Needs<"adoptRefusal" | "channel" | "isSilent" | "region">;

/** The copies of one key, by node. */
export type Copies = readonly (WindowRow & { readonly node: NodeId })[];

export class Window {
  /** The last row that all responses cover. Null if they cover the whole window. */
  end: PositionCursor | null = null;
  /** The largest share of its limits that a response has used, in percent. */
  usedPercent = 0;
  readonly #r: GatherDeps;
  readonly #layout: ActiveLayout;
  readonly #storage: readonly NodeId[];
  /** Nodes that may hold more than they have shown, with the reason. */
  readonly #problems = new Map<NodeId, string>();
  readonly #silent = new Set<NodeId>();
  readonly #lacking = new Map<NodeId, ReadonlySet<string>>();
  readonly #rows: Copies[number][] = [];

  constructor(r: GatherDeps, layout: ActiveLayout) {
    this.#r = r;
    this.#layout = layout;
    const storage = layout.document.members.filter(({ role }) => role === "storage");
    this.#storage = nearestFirst(
      r,
      layout,
      storage.map(({ id }) => id),
    );
  }

  /** The result is valid only if this node's layout is still the same afterwards. */
  async gather(after: PositionCursor, to: number): Promise<void> {
    const { length } = this.#storage;
    const request = {
      layoutVersion: this.#layout.version,
      after,
      rowsMax: Math.max(BACKUP_NODE_ROWS_MIN, Math.ceil(BACKUP_PAGE_ROWS / length)),
      bytesMax: Math.max(BACKUP_NODE_BYTES_MIN, Math.ceil(BACKUP_PAGE_BYTES / length)),
    };
    await this.#pass({ ...request, to, owned: false, senders: [] });
    const senders = this.#storage.filter((node) => !this.#problems.has(node));
    const until = this.end === null ? to : Math.min(to, this.end.position + 1);
    await this.#pass({ ...request, to: until, owned: true, senders });
  }

  async #pass(request: WindowRequest): Promise<void> {
    const asked = this.#storage.filter((node) => !this.#silent.has(node));
    const responses = await Promise.all(asked.map((node) => this.#ask(node, request)));
    for (const [index, node] of asked.entries()) {
      const response = responses[index] ?? "";
      if (typeof response === "string") {
        this.#problems.set(node, response);
        this.#silent.add(node);
        continue;
      }
      if (response.rebuilding) this.#problems.set(node, "is recovering from lost or damaged data");
      this.#lacking.set(node, new Set(response.lacking));
      this.end = earlier(this.end, response.end);
      this.usedPercent = Math.max(this.usedPercent, response.usedPercent);
      for (const row of response.rows) this.#rows.push({ ...row, node });
    }
  }

  /** The node's response, or what is wrong with the node. */
  async #ask(node: NodeId, request: WindowRequest): Promise<WindowResponse | string> {
    const r = this.#r;
    try {
      if (node === r.self) {
        return r.may.showRows ? await readWindow(r, this.#layout, request) : "has just started";
      }
      if (r.membership.liveness(node) === "down") return "is down";
      if (r.isSilent(node)) return "does not respond";
      const options = { timeoutMs: BACKUP_WINDOW_TIMEOUT_MS, lane: "direct" } as const;
      return await exchange(r, node, WINDOW, request, options);
    } catch (error) {
      if (error instanceof SqliteError && error.kind !== "other") return "cannot read its disk";
      if (!(error instanceof PeerError)) throw error;
      if (error.code === "stale_layout") r.adoptRefusal(error.detail);
      if (error.code === "unknown_kind") return "runs a version without cluster backups";
      return error.outcome === "refused" ? `has refused (${error.code})` : "does not respond";
    }
  }

  /** The keys up to `end`, in ring order. */
  *keys(): Generator<Copies> {
    const { end } = this;
    const rows = this.#rows.filter((row) => end === null || compareCursors(row, end) <= 0);
    let copies: Copies[number][] = [];
    for (const row of rows.sort(compareCursors)) {
      if (copies[0] !== undefined && compareCursors(copies[0], row) !== 0) {
        yield copies;
        copies = [];
      }
      copies.push(row);
    }
    if (copies.length > 0) yield copies;
  }

  /**
   * A write that was acknowledged at quorum is on as many nodes as make a majority of its owners, and with a sloppy
   * quorum these may be any storage members. It can be missing only if that many nodes have not shown all they hold.
   * Returns those nodes, or null if they are too few. `damaged`: nodes whose row of the key is unreadable.
   */
  suspects(
    policy: string,
    partition: PartitionId,
    damaged: readonly NodeId[] = [],
  ): BackupGap["nodes"] | null {
    const { reads } = this.#layout.owners(policy, partition);
    const shard = shardName(policy, partition);
    const nodes = this.#storage.flatMap((id) => {
      if (!reads.includes(id) && !this.#mayHoldOthers(id, policy)) return [];
      if (damaged.includes(id)) return [{ id, problem: "has a damaged row" }];
      const isLacking = this.#lacking.get(id)?.has(shard) === true;
      const problem = this.#problems.get(id) ?? (isLacking ? "lacks some of its shards" : null);
      return problem === null ? [] : [{ id, problem }];
    });
    return nodes.length >= majorityOf(reads.length) ? nodes : null;
  }

  /** What a member held that an operator has declared lost is lost to the cluster too. */
  #mayHoldOthers(node: NodeId, policy: string): boolean {
    if (this.#layout.lost.has(node)) return false;
    const placement = this.#layout.document.policies[policy];
    if (placement === undefined || "n" in placement) return true;
    return Object.hasOwn(placement.regions, this.#layout.regionOf(node) ?? "");
  }
}
