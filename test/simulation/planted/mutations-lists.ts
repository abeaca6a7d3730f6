/** Bugs in the quotas and continuations of lists, and in lists within a partition key. */
import type { Mutation } from "./mutation.ts";

const COUNT = "src/replication/list/count.ts";
const GATHER = "src/replication/list/gather-scans.ts";
const LIST = "src/replication/list/list.ts";
const PAGE = "src/replication/list/list-page.ts";
const ROWS = "src/replication/replica/dead-rows.ts";
const RUNS = "src/replication/replica/dead-runs.ts";

export const LIST_MUTATIONS: readonly Mutation[] = [
  {
    name: "lists: the merge goes on past a node that ran out",
    schedule: "continued-lists",
    file: PAGE,
    find: " && !scans.some(hasRunOut)",
    replace: "",
  },
  {
    name: "lists: a node that ran out counts for its shards without being continued",
    schedule: "continued-lists",
    file: GATHER,
    find: "earlier.filter((scan) => !hasRunOut(scan));",
    replace: "earlier.map((scan) => (hasRunOut(scan) ? { ...scan, more: false } : scan));",
  },
  {
    name: "lists: a continuation repeats the last key",
    schedule: "continued-lists",
    file: LIST,
    find: "start: keyAfter(lastKey)",
    replace: "start: lastKey",
  },
  {
    name: "lists: a reversed list continues upwards",
    schedule: "continued-lists",
    file: LIST,
    find: "return request.reverse ? {",
    replace: "return false ? {",
  },
  {
    name: "lists: a continuation loses the unmerged rows of the other nodes",
    schedule: "continued-lists",
    file: GATHER,
    find: "earlier.filter((scan) => !hasRunOut(scan));",
    replace:
      "earlier.filter((scan) => !hasRunOut(scan)).map((scan) => ({ ...scan, rows: [], consumed: 0, more: false }));",
  },
  {
    name: "lists: a node whose continuation failed still counts",
    schedule: "continued-lists",
    file: "src/replication/list/gather-cover.ts",
    find: "if (response === null || response.rebuilding) this.#giveUp(node);",
    replace:
      "if (response === null && this.#request.preferred?.has(node)) this.#accept({ node, rows: [], more: false, consumed: 0 });\n" +
      "else if (response === null || response.rebuilding) this.#giveUp(node);",
  },
  {
    name: "lists: the cached quorums of one level serve another",
    schedule: "continued-lists",
    file: "src/replication/list/list-cover.ts",
    find: "byName.get(name) ??",
    replace: 'byName.get("one " + policy) ?? byName.get(name) ??',
  },
  {
    name: "lists: a list within a partition key asks the owners of another shard",
    schedule: "narrow-lists",
    file: LIST,
    find: "policy: request.namespace.policy, partition,",
    replace: "policy: request.namespace.policy, partition: partition === null ? null : 0,",
  },
  {
    name: "dead runs: a value counts although another owner has left out its delete",
    schedule: "lists-over-dead-runs",
    file: PAGE,
    find: "if (isDisputed(merged, owners, holders, nowMs)) {",
    replace: "if (false) {",
  },
  {
    name: "dead runs: a scan does not declare the known run that it skips",
    schedule: "lists-over-dead-runs",
    file: ROWS,
    find: "new Set(runs.length > 0 ? [0] : [])",
    replace: "new Set()",
  },
  {
    name: "dead runs: a write leaves its key in the run",
    schedule: "lists-over-dead-runs",
    file: RUNS,
    find: "after === null || this.exclude(key)",
    replace: "true",
  },
  {
    name: "dead runs: a value that will expire counts as expired",
    schedule: "lists-over-expired-runs",
    file: ROWS,
    find: "if (fromMs > 0 && fromMs > atMs - DEAD_RUN_EXPIRED_MIN_MS) return NEVER;",
    replace: "",
  },
  {
    name: "dead runs: a run holds for a coordinator whose clock is behind",
    schedule: "lists-over-expired-runs",
    file: RUNS,
    find: "if (run.deadFromMs > atMs) {",
    replace: "if (false) {",
  },
  {
    name: "dead runs: a row with an intent is skipped",
    profile: "transactions",
    file: ROWS,
    find: "(isPending(record) || awaitsBallot(record))",
    replace: "awaitsBallot(record)",
  },
  {
    name: "dead runs: an unreadable row is skipped",
    file: ROWS,
    find: 'if (row.state !== "record" || !r.store',
    replace: 'if (row.state !== "record") return 0;\nif (!r.store',
    seed: 12,
  },
  {
    name: "counts: one owner's tally decides a shard",
    schedule: "counts",
    file: COUNT,
    find: "!shown.every((one) => areEqual(one, shown[0]))",
    replace: "false",
  },
  {
    name: "counts: a shard that one owner has no value in is agreed",
    schedule: "counts",
    file: COUNT,
    find: "if (a === undefined || b === undefined) return a === b;",
    replace: "if (a === undefined || b === undefined) return true;",
  },
  {
    name: "counts: the agreed shards are lost beside a merged one",
    schedule: "counts",
    file: COUNT,
    find: "count: agreed + listed.count",
    replace: "count: listed.count",
  },
  {
    name: "counts: the merge also counts the agreed shards",
    schedule: "counts",
    file: COUNT,
    find: "isMost ? undefined : maskOf(disputed, scope.layout.partitions)",
    replace: "undefined",
  },
  {
    name: "counts: a tally lets no key expire",
    schedule: "counts",
    file: "src/replication/list/gather-tallies.ts",
    find: "atMs: Math.floor(r.clock.nowForExpiryMs(request.session?.newestStamp))",
    replace: "atMs: 1",
  },
];
