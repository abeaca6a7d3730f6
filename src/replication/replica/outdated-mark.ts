/**
 * The durable mark of a database that knows that a later state of its node has existed: in another process, or before a
 * rollback. That state may have acknowledged writes, which a rebuild fetches from the other owners.
 *
 * A shard without another owner, or whose other owners are all incomplete too, has no such source. It is a *gap*, as
 * after a restore: this node must not report its keys as absent. Nor does it take writes for them. They would split the
 * shard's history between two directories, and an operator could no longer return to the later one without loss. Only
 * the operator knows whether that one still exists, so gaps remain until they are accepted
 * (docs/internals/data-model.md#an-outdated-database-has-gaps).
 */
import { decode, encode } from "@msgpack/msgpack";
import type { OtherProcess } from "../../cluster/members/identity.ts";
import { type OutdatedReport, outdatedFields } from "../../cluster/members/member-report.ts";
import type { WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import { wireStruct } from "../../cluster/peers/wire/wire-struct.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { Shard } from "../../core/layout/shard-owners.ts";
import type { MetaStore } from "../../env/meta-store.ts";
import { ShardSet, shardSet, shardsOf } from "./shard-set.ts";

export const OUTDATED_META = "outdated";

interface Mark extends Pick<OutdatedReport, "otherPeerUrl" | "wasOtherOutdated"> {
  /** The shards whose rebuild has ended without any complete owner. */
  readonly unproven: ShardSet;
}

const MARK = wireStruct<Mark>({ ...outdatedFields, unproven: shardSet });
const NO_SHARDS = new ShardSet();

function readMark(meta: Pick<MetaStore, "get">): Mark | null {
  const stored = meta.get(OUTDATED_META);
  return stored === undefined ? null : MARK.decode(decode(stored) as WireFields);
}

/** Sole ownership is judged under each layout, because this node may have yet to hear of the newest. */
function gapsOf(mark: Mark | null, layout: ActiveLayout, self: NodeId): ShardSet {
  if (mark === null) return NO_SHARDS;
  const gaps = new ShardSet();
  for (const [policy, partition] of shardsOf(layout)) {
    const { writes, all } = layout.owners(policy, partition);
    if (!all.includes(self)) continue;
    const isSole = writes[0].every((owner) => owner === self || layout.lost.has(owner));
    if (isSole || mark.unproven.has(policy, partition))
      gaps.add(policy, partition, layout.partitions);
  }
  return gaps;
}

/** The gaps of a database that no node has open, such as a backup. */
export function outdatedGapsIn(
  meta: Pick<MetaStore, "get">,
  layout: ActiveLayout,
  self: NodeId,
): ShardSet {
  return gapsOf(readMark(meta), layout, self);
}

export class OutdatedMark {
  readonly #meta: MetaStore;
  readonly #self: NodeId;
  #mark: Mark | null;
  #cached: { readonly layout: ActiveLayout; readonly gaps: ShardSet } | null = null;

  constructor(meta: MetaStore, self: NodeId) {
    this.#meta = meta;
    this.#self = self;
    this.#mark = readMark(meta);
  }

  /** One comparison on the path of every healthy read and write. */
  get isSet(): boolean {
    return this.#mark !== null;
  }

  /** The mark says where the later state ran. */
  get namesOther(): boolean {
    return typeof this.#mark?.otherPeerUrl === "string";
  }

  /** The caller must not change the result. */
  gaps(layout: ActiveLayout | undefined): ShardSet {
    if (this.#mark === null || layout === undefined) return NO_SHARDS;
    if (this.#cached?.layout !== layout) {
      this.#cached = { layout, gaps: gapsOf(this.#mark, layout, this.#self) };
    }
    return this.#cached.gaps;
  }

  isGap(shard: Shard & { readonly layout: ActiveLayout }): boolean {
    return this.#mark !== null && this.gaps(shard.layout).has(shard.policy, shard.partition);
  }

  /** Undefined unless the mark is set. */
  report(layout: ActiveLayout | undefined): OutdatedReport | undefined {
    if (this.#mark === null) return undefined;
    const { otherPeerUrl, wasOtherOutdated } = this.#mark;
    const { count, partitions } = this.gaps(layout).list();
    return { otherPeerUrl, wasOtherOutdated, shards: count, policies: Object.keys(partitions) };
  }

  /**
   * `other` is null if no peer has told of it. Two directories that take turns mark each other, and the one that was
   * marked first is the older. So a mark from a complete process is not replaced by one from an outdated process.
   * @throws DiskFullError
   */
  set(other: OtherProcess | null): void {
    const before = this.#mark;
    const otherPeerUrl = other?.peerUrl ?? null;
    const wasOtherOutdated = other?.isOutdated === true;
    if (before !== null && otherPeerUrl === null) return;
    if (this.namesOther && wasOtherOutdated && before?.wasOtherOutdated === false) return;
    this.#store({ otherPeerUrl, wasOtherOutdated, unproven: before?.unproven ?? NO_SHARDS });
  }

  /** Keeps the mark only if the rebuild has left gaps. @throws DiskFullError */
  endRebuild(unproven: ShardSet): void {
    if (this.#mark === null) return;
    this.#store(unproven.isEmpty ? null : { ...this.#mark, unproven });
  }

  /** @throws DiskFullError */
  clear(): void {
    this.#store(null);
  }

  #store(mark: Mark | null): void {
    if (mark === null) this.#meta.delete(OUTDATED_META);
    else this.#meta.set(OUTDATED_META, encode(MARK.encode(mark)));
    this.#mark = mark;
    this.#cached = null;
  }
}
