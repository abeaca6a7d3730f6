/**
 * An owner that has lost a write which a majority acknowledged must not count towards any quorum until it has the write
 * again. A read that counts it is stale only if it also misses every node that has the write, which is rare. So this
 * checker queries each such owner directly, for as long as it lacks something.
 */

import type { Hasher } from "../../../src/core/base/hasher.ts";
import { parseNamespaceId } from "../../../src/core/base/ids.ts";
import { type Key, makeKey } from "../../../src/core/base/key.ts";
import { covers } from "../../../src/core/records/context.ts";
import { decodeHead } from "../../../src/core/records/record-codec.ts";
import type { Context, Dot } from "../../../src/core/records/version.ts";
import type { ReadResponse } from "../../../src/replication/messages/data-messages.ts";
import type { KeyState } from "../key-state.ts";
import type { Ledger } from "../ledger.ts";
import { isAsked } from "../ring/owner-sets.ts";
import type { SimNode } from "../sim-node.ts";
import type { Report } from "./report.ts";

/** Returns undefined if the node is down. */
type OwnResponse = (node: number, key: Key) => ReadResponse | Promise<ReadResponse> | undefined;

interface Loss {
  readonly node: number;
  readonly key: KeyState;
  /** By write id: the dots of lost writes that a majority of the owners had acknowledged. */
  readonly dots: ReadonlyMap<number, Dot>;
}

export class Losses {
  readonly #ledger: Ledger;
  readonly #nodes: readonly SimNode[];
  readonly #hasher: Hasher;
  readonly #ownResponse: OwnResponse;
  readonly #report: Report;
  /** By `node/key`. */
  readonly #losses = new Map<string, Loss>();

  constructor(parts: {
    readonly ledger: Ledger;
    readonly nodes: readonly SimNode[];
    readonly hasher: Hasher;
    readonly ownResponse: OwnResponse;
    readonly report: Report;
  }) {
    this.#ledger = parts.ledger;
    this.#nodes = parts.nodes;
    this.#hasher = parts.hasher;
    this.#ownResponse = parts.ownResponse;
    this.#report = parts.report;
  }

  /** Called before the owner's copies of these keys are damaged. */
  lose(node: number, keys: readonly KeyState[]): void {
    for (const key of keys) {
      if (!key.owners.includes(node)) continue;
      const copyId = `${node}/${key.name}`;
      const dots = new Map(this.#losses.get(copyId)?.dots);
      const row = this.#nodes[node]?.rowOf(key);
      if (row !== undefined && !this.#ledger.rotten.has(copyId)) {
        strongDots(key, decodeHead(row.head).context, dots);
      }
      if (dots.size > 0) this.#losses.set(copyId, { node, key, dots });
    }
  }

  /** A new owner lacks every write that a majority had acknowledged, until it has copied the shard. */
  join(node: number, key: KeyState): void {
    const dots = new Map<number, Dot>();
    for (const { id } of key.strong) {
      const [mint, ...others] = key.mintsOf.get(id) ?? [];
      if (mint !== undefined && others.length === 0) dots.set(id, mint.dot);
    }
    if (dots.size > 0) this.#losses.set(`${node}/${key.name}`, { node, key, dots });
  }

  /** May be called between any two turns of the nodes' event loops. */
  judge(): void {
    for (const [copyId, { node, key, dots }] of this.#losses) {
      if (!key.owners.includes(node)) {
        this.#losses.delete(copyId);
        continue;
      }
      // A new owner is not asked before its shard is switched.
      if (!isAsked(key, node)) continue;
      const context = this.#counted(node, key);
      if (context === null) continue;
      this.#losses.delete(copyId);
      for (const [op, dot] of dots) {
        if (covers(context, dot) || this.#ledger.mayBeReaped(key, op)) continue;
        if (key.weakOwners.has(node)) {
          this.#ledger.excused.add("undetectable loss, plain key", op);
          continue;
        }
        this.#report(
          "rebuilding",
          `node ${node} has lost op ${op} of ${key.name}, which a majority had acknowledged, and counts without it`,
        );
      }
    }
  }

  /** True if every other owner of the node's keys counts in reads, so that none needs this node to rebuild. */
  isSureWithout(node: number): boolean {
    return [...this.#ledger.keys.values()]
      .filter((key) => key.owners.includes(node))
      .every((key) =>
        key.owners.every((owner) => owner === node || this.#counted(owner, key) !== null),
      );
  }

  /** True if the node runs, and its copy of the key counts in quorums. */
  isCounting(node: number, key: KeyState): boolean {
    return this.#counted(node, key) !== null;
  }

  /** The context of the owner's own read response. Null if it does not count or is not available yet. */
  #counted(index: number, key: KeyState): Context | null {
    // Reading a corrupt row would reveal the damage and trigger its repair early.
    if (this.#ledger.rotten.has(`${index}/${key.name}`)) return null;
    const coreKey = makeKey(this.#hasher, parseNamespaceId(key.namespace), key.name);
    const response = this.#ownResponse(index, coreKey);
    if (response === undefined) return null;
    if (response instanceof Promise) {
      // It waits for a commit, which may never come.
      response.catch(() => undefined);
      return null;
    }
    return response.counts ? (response.record?.context ?? []) : null;
  }
}

/** Skips writes that were executed twice: the acks may have been for the other dot. */
function strongDots(key: KeyState, context: Context, dots: Map<number, Dot>): void {
  for (const { id } of key.strong) {
    const [mint, ...others] = key.mintsOf.get(id) ?? [];
    if (mint === undefined || others.length > 0 || !covers(context, mint.dot)) continue;
    dots.set(id, mint.dot);
  }
}
