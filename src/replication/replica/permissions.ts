/**
 * What this node may do with its rows while they may be incomplete. Each member is a column of the table in
 * docs/internals/data-model.md ("What a node may do while its rows are incomplete").
 */

import type { NamespaceId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { Shard } from "../../core/layout/shard-owners.ts";
import type { RecordStore } from "../../storage/contract/record-store.ts";
import type { NewShards } from "./new-shards.ts";
import type { RebuildState } from "./rebuild-state.ts";
import type { RestoreGaps } from "./restore-gaps.ts";

interface ShardInLayout extends Shard {
  readonly layout: ActiveLayout;
}

export class Permissions {
  readonly #rebuild: RebuildState;
  readonly #newShards: NewShards;
  readonly #gaps: RestoreGaps;
  readonly #layout: () => ActiveLayout | undefined;
  readonly #store: Pick<RecordStore, "isRestoring">;
  readonly #mayBeCopy: () => boolean;

  constructor(parts: {
    readonly rebuild: RebuildState;
    readonly newShards: NewShards;
    readonly gaps: RestoreGaps;
    readonly layout: () => ActiveLayout | undefined;
    readonly store: Pick<RecordStore, "isRestoring">;
    /** Peers have not yet confirmed that this database is no copy of another (recovery/copy-check.ts). */
    readonly mayBeCopy: () => boolean;
  }) {
    this.#rebuild = parts.rebuild;
    this.#newShards = parts.newShards;
    this.#gaps = parts.gaps;
    this.#layout = parts.layout;
    this.#store = parts.store;
    this.#mayBeCopy = parts.mayBeCopy;
  }

  /** Send rows in reads, scans, anti-entropy or handoff. An old copy could revive keys that were deleted and reaped. */
  get showRows(): boolean {
    return !this.#mayBeCopy();
  }

  /** Coordinate a put that another owner could. A copy would reuse dots of the other database. */
  get coordinate(): boolean {
    return !this.#mayBeCopy();
  }

  /**
   * Count towards a quorum for every shard: none is rebuilding or still to be copied. See countForRow for single rows.
   */
  get countForAllShards(): boolean {
    if (this.#gaps.any || this.#rebuild.outdated.isSet) return false;
    return !this.#rebuild.any && !this.#newShards.lacksAny(this.#layout());
  }

  /** Count to a quorum for the keys of this shard. */
  countForShard(shard: ShardInLayout): boolean {
    const { layout, policy, partition } = shard;
    if (this.#rebuild.outdated.isGap(shard)) return false;
    if (this.#gaps.isUnconfirmed(policy, partition)) return false;
    return (
      !this.#rebuild.of(layout, policy, partition) &&
      !this.#newShards.lacks(layout, layout.owners(policy, partition))
    );
  }

  /** Acknowledge a write to this shard as its owner. */
  acknowledge(shard: ShardInLayout): boolean {
    return !this.#rebuild.outdated.isGap(shard);
  }

  /** Count in scans of the shards for which it is read. Shards that it is still copying are not among them. */
  get countForScans(): boolean {
    return !this.#rebuild.any;
  }

  /** Count in scans of this namespace: none of its shards on this node may be a gap. */
  countForNamespace(namespace: number): boolean {
    const { outdated } = this.#rebuild;
    if (!this.#gaps.any && !outdated.isSet) return true;
    const layout = this.#layout();
    if (layout === undefined) return false;
    const scanned = layout.namespaceById(namespace as NamespaceId)?.policy;
    if (scanned !== undefined && outdated.gaps(layout).hasPolicy(scanned)) return false;
    for (const [policy] of this.#gaps.owned(layout)) if (policy === scanned) return false;
    return true;
  }

  /** No single row is rebuilding, so a scan need not check each. */
  get countForAllRows(): boolean {
    return !this.#rebuild.anyRow;
  }

  /** This key's row is not rebuilding on its own. */
  countForRow(key: Key): boolean {
    return !this.#rebuild.ofRow(key);
  }

  /** Present its rows as all that it has. False while a side table holds rows of a restored backup. */
  get showAsAll(): boolean {
    return !this.#rebuild.holdsApart;
  }

  /** Report a key's restored rows. False until every row of a restored backup has been processed. */
  get reportRestored(): boolean {
    return !this.#store.isRestoring;
  }
}
