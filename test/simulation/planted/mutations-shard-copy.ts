/** Bugs that each break one rule of docs/internals/rebalance.md for copying, rebuilding or handover. */
import type { Edit, Mutation } from "./mutation.ts";

/** A rebuilding node must consult each of these `sets`, an expression over the shard's `writes` and `reads`. */
function rebuildEndsBy(sets: string): Edit {
  return {
    file: "src/replication/replica/rebuild-state.ts",
    find: "const [present] = layout.owners(policy, partition).writes;",
    replace: `const { writes, reads } = layout.owners(policy, partition);
      const isOwn = (set) => set.includes(this.#self);
      const states = ${sets}.map((set) => this.#stateIn(layout, policy, partition, set));
      return states.includes("rebuilding") ? "rebuilding" : states[0];
    }
    #stateIn(layout, policy, partition, present) {`,
  };
}

/** The comparison in ring order would make up for any fault of a pass. */
const PASS_IS_PROOF: Edit = {
  file: "src/replication/transfer/bulk-pull.ts",
  find: "this.#left.delete(shard);",
  replace: "{ this.#left.delete(shard); shard.copiedFrom?.add(source); }",
};

export const SHARD_COPY_MUTATIONS: readonly Mutation[] = [
  {
    name: "ring: a pass skips the pages that were lost, and counts as a copy",
    rule: "A page counts once its rows are stored",
    checker: "rebuilding",
    schedule: "broken-pass",
    file: "src/replication/transfer/run-stream.ts",
    find: "if (!page?.start || compareNames(page.start, at) !== 0) continue;",
    replace: "if (page === null) continue;",
    also: [
      PASS_IS_PROOF,
      {
        file: "src/replication/transfer/run-stream.ts",
        find: "this.#stream = 1 +",
        replace: "this.#stream ||= 1 +",
      },
    ],
  },
  {
    name: "ring: a pass goes on at a source that has lost its disk, and counts as a copy",
    rule: "Sources are not rebuilding",
    checker: "rebuilding",
    schedule: "loss-in-mid-pass",
    file: "src/replication/transfer/bulk-pull.ts",
    find: "page.database !== pass.database",
    replace: "false",
    also: [
      PASS_IS_PROOF,
      {
        file: "src/replication/transfer/run-source.ts",
        find: "!may.countForAllShards",
        replace: "false",
      },
    ],
  },
  {
    name: "ring: a pass merges a row after its tombstone was reaped",
    rule: "A page expires like any message",
    schedule: "late-page",
    file: "src/replication/transfer/run-stream.ts",
    find: "monotonicMs() + r.lifeMs",
    replace: "monotonicMs() + 3_600_000",
  },
  {
    name: "ring: one current owner is enough to copy from",
    rule: "The sources intersect every majority",
    checker: "rebuilding",
    schedule: "poor-sources",
    file: "src/replication/rebalance/copier.ts",
    find: "return copiedFrom.size + own >= blockOf(current.length);",
    replace: "return copiedFrom.size + own >= 1;",
  },
  {
    name: "ring: owners that stay copy nothing",
    rule: "The sources intersect every majority",
    checker: "strict-reads",
    schedule: "stayer-lacks",
    file: "src/replication/rebalance/copier.ts",
    find: "return copiedFrom.size + own >= blockOf(current.length);",
    replace: "return own === 1 || copiedFrom.size >= blockOf(current.length);",
    also: [
      {
        file: "src/replication/rebalance/copier.ts",
        find: "if (keepsLastCopy(",
        replace: "if (false && keepsLastCopy(",
      },
    ],
  },
  {
    name: "ring: a copy from any round counts",
    rule: "Only copies of this round count",
    checker: "rebuilding",
    schedule: "second-try",
    file: "src/replication/rebalance/copier.ts",
    find: "if (this.#progress?.round === round.id) return this.#progress;",
    replace:
      "if (this.#progress?.round === round.id) return this.#progress;\nif (this.hasCopied) round = { ...round, next: {} };",
    also: [
      {
        file: "src/replication/rebalance/copier.ts",
        find: "newShards.haveCopied(round.id);",
        replace: "newShards.haveCopied(round.id); this.hasCopied ||= progress.shards > 0;",
      },
    ],
  },
  {
    name: "ring: an earlier copy between the same sets counts",
    rule: "Only copies of this round count",
    checker: "rebuilding",
    schedule: "second-try",
    file: "src/replication/rebalance/copier.ts",
    find: "    const progress = this.#progressOf(round);",
    replace:
      'const sets = JSON.stringify(this.#r.membership.layout().owners("default", 0).writes);\nconst progress = this.#progressOf(this.sets === sets ? { ...round, next: {} } : round);',
    also: [
      {
        file: "src/replication/rebalance/copier.ts",
        find: "newShards.haveCopied(round.id);",
        replace: "newShards.haveCopied(round.id); this.sets = sets;",
      },
    ],
  },
  {
    name: "ring: a source responds before it knows of the round",
    rule: "Only copies of this round count",
    checker: "strict-reads",
    schedule: "source-behind",
    file: "src/replication/data-guard.ts",
    find: "    return this.#r.refreshLayout(from).then(",
    replace:
      "if (held !== undefined && namespace === undefined) return null;\nreturn this.#r.refreshLayout(from).then(",
    // The source is asked for its reap horizons first.
    also: [
      {
        file: "src/replication/data-guard.ts",
        find: "if (own === version) return null;",
        replace: "if (own <= version) return null;",
      },
    ],
  },
  {
    name: "ring: a row that arrives with its body is not stored",
    rule: "A page counts once its rows are stored",
    checker: "rebuilding",
    schedule: "empty-newcomer",
    file: "src/replication/transfer/take-rows.ts",
    find: "const merged = r.replica.merge(key, record, head);",
    replace: "const merged = { sequence: 0, changed: true };",
  },
  {
    name: "ring: a rebuilding owner is a source",
    rule: "Sources are not rebuilding",
    checker: "rebuilding",
    schedule: "poor-sources",
    file: "src/replication/transfer/shard-source.ts",
    find: "r.may.showAsAll && r.may.countForShard({ layout, policy, partition });",
    replace: "r.may.showAsAll;",
  },
  {
    name: "ring: a rebuild consults only the read set",
    rule: "A rebuild consults the current owners",
    checker: "strict-reads",
    schedule: "loss-after-switch",
    ...rebuildEndsBy("[reads]"),
  },
  {
    name: "ring: a rebuild needs the node's own sets and the read set",
    rule: "A rebuild consults the current owners",
    checker: "liveness",
    schedule: "rebuild-beside-crash",
    ...rebuildEndsBy("[...writes.filter(isOwn), reads]"),
  },
  {
    name: "ring: a rebuild needs the node's own sets and the current owners",
    rule: "A rebuild consults the current owners",
    checker: "liveness",
    schedule: "rebuild-beside-crash",
    ...rebuildEndsBy("[...writes.filter(isOwn), writes[0]]"),
  },
  {
    name: "ring: rows are handed over as soon as reads have switched",
    rule: "Current owners keep their rows until the round ends",
    checker: "strict-reads",
    schedule: "loss-after-switch",
    file: "src/replication/rebalance/orphaned-rows.ts",
    find: "if (layout.owners(policy, partition).all.includes(r.self)) ownsAny = true;",
    replace:
      "const { reads, writes } = layout.owners(policy, partition);\nif (reads.includes(r.self) || writes.at(-1).includes(r.self)) ownsAny = true;",
    also: [
      {
        file: "src/replication/rebalance/orphaned-rows.ts",
        find: "needed, owners, holders: new Set()",
        replace:
          "needed, owners: { all: owners.writes.at(-1), writes: owners.writes.slice(-1) }, holders: new Set()",
      },
    ],
  },
  {
    name: "ring: orphaned rows are deleted without being sent",
    rule: "An orphaned row is deleted when its current owners hold it",
    checker: "custody",
    schedule: "only-copy",
    file: "src/replication/rebalance/orphaned-rows.ts",
    find: "r.store.remove(going)",
    replace: "r.store.remove(rows)",
  },
  {
    name: "ring: an owner confirms orphaned rows that it lacks",
    rule: "An orphaned row is deleted when its current owners hold it",
    checker: "custody",
    schedule: "only-copy",
    file: "src/replication/transfer/held-rows.ts",
    find: "lacking.push(index);",
    replace: "continue;",
  },
  {
    name: "ring: a row is deleted although its shard has returned",
    rule: "An orphaned row is deleted when its current owners hold it",
    checker: "rebuilding",
    schedule: "shard-returns",
    file: "src/replication/rebalance/orphaned-rows.ts",
    find: "    if (r.membership.layout()?.moved !== layout.moved) return;\n    const going",
    replace: "    const going",
  },
  {
    name: "ring: the reaper asks the owners only",
    rule: "Reaping checks for orphaned rows",
    checker: "reaping",
    schedule: "orphaned-value",
    file: "src/replication/reaping/reaper.ts",
    find: "const members = membersOf(layout, r.self);\n    const responses",
    replace:
      "const members = membersOf(layout, r.self).filter((node) => items.some(({ key }) => routeOf(layout, key).owners.all.includes(node)));\nconst responses",
  },
  {
    name: "ring: an orphaned row does not keep its key from being reaped",
    rule: "Reaping checks for orphaned rows",
    checker: "reaping",
    schedule: "orphaned-value",
    file: "src/replication/reaping/reap-judge.ts",
    find: 'if (!isOwner) return mayReturn(stored.record, item.stamp) ? "aside" : "agreed";',
    replace: 'if (!isOwner) return "agreed";',
  },
];
