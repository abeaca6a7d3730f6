/**
 * A shard's reap horizon is the highest stamp ever reaped in it. It is durable before any row is removed. All owners
 * keep it, and the higher value wins. After a restore, it distinguishes a row that was deleted and reaped since the
 * backup from a row that only the backup still has (core/records/restored.ts).
 */

import type { PartitionId } from "../../core/base/ids.ts";
import { decodeU64s, encodeU64s } from "../../core/encoding/big-endian.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { Stamp } from "../../core/records/version.ts";
import type { MetaStore, MetaValues } from "../../env/meta-store.ts";

/** The full name is `reap-horizon/PARTITION/POLICY`. The value is 8 bytes, big-endian. */
const META_PREFIX = "reap-horizon/";

export interface Horizon {
  readonly policy: string;
  readonly partition: PartitionId;
  readonly stamp: Stamp;
}

export class Horizons {
  readonly #meta: MetaStore;
  readonly #known = new Map<string, Horizon>();
  /** How many times horizons were raised since the process started. */
  #raises = 0;
  /** The layout and the value of `#raises` at the last complete exchange with all co-owners. */
  #shared: { readonly layout: ActiveLayout; readonly raises: number } | null = null;

  constructor(meta: MetaStore) {
    this.#meta = meta;
    for (const name of meta.names(META_PREFIX)) {
      const [number = "", ...policy] = name.slice(META_PREFIX.length).split("/");
      const partition = Number(number) as PartitionId;
      // An unreadable horizon counts as the maximum. At worst that keeps out a restored row that was safe to merge.
      const [stamp = Number.MAX_SAFE_INTEGER] = decodeU64s(meta.get(name), 1);
      this.#known.set(name, { policy: policy.join("/"), partition, stamp });
    }
  }

  /** 0 where nothing was reaped. */
  of(policy: string, partition: PartitionId): Stamp {
    return this.#known.get(nameOf(policy, partition))?.stamp ?? 0;
  }

  all(): readonly Horizon[] {
    return [...this.#known.values()];
  }

  get raises(): number {
    return this.#raises;
  }

  /** True if an exchange with all co-owners completed under this layout and no horizon has risen since. */
  areShared(layout: ActiveLayout): boolean {
    return this.#shared?.layout === layout && this.#shared.raises === this.#raises;
  }

  /** `raises` is the count at the time when the exchanged horizons were read. */
  noteShared(layout: ActiveLayout, raises: number): void {
    this.#shared = { layout, raises };
  }

  /** Raises the horizons durably, in one commit because each commit costs an fsync. @throws DiskFullError */
  raise(horizons: readonly Horizon[]): void {
    this.raiseWith(horizons, (values) => this.#meta.setAll(values));
  }

  /** Like `raise`, within the caller's commit. `commit` must make the values durable before it returns, or throw. */
  raiseWith<T>(horizons: readonly Horizon[], commit: (values: MetaValues) => T): T {
    const risen = new Map<string, Horizon>();
    for (const { policy, partition, stamp } of horizons) {
      const name = nameOf(policy, partition);
      const before = risen.get(name)?.stamp ?? this.of(policy, partition);
      if (stamp > before) risen.set(name, { policy, partition, stamp });
    }
    const done = commit(
      new Map([...risen].map(([name, { stamp }]) => [name, encodeU64s([stamp])])),
    );
    for (const [name, horizon] of risen) this.#known.set(name, horizon);
    if (risen.size > 0) this.#raises++;
    return done;
  }
}

function nameOf(policy: string, partition: PartitionId): string {
  return `${META_PREFIX}${partition}/${policy}`;
}
