/** Bugs in the fsyncs that run in the background. */
import type { Mutation } from "./mutation.ts";

const BATCH = "src/storage/rows/commit-batch.ts";
const SYNCS = "src/storage/rows/commit-syncs.ts";
const LOG = "src/storage/sqlite/log-file.ts";
const META = "src/storage/rows/meta-rows.ts";

export const SYNC_MUTATIONS: readonly Mutation[] = [
  {
    name: "fsync: a write is acknowledged when it is committed",
    file: BATCH,
    find: "if (isSynced) this.#syncs.allDurable();",
    replace: "this.#syncs.allDurable(); this.#disk.background?.sync(() => undefined);",
  },
  {
    name: "fsync: a write is acknowledged when its fsync begins",
    file: SYNCS,
    find: "    this.#startedMs = startedMs;\n",
    replace: "    this.#startedMs = startedMs;\n    this.#release(this.#unsynced.length);\n",
    seed: 2,
  },
  {
    name: "fsync: it also covers the commits that came after it began",
    file: SYNCS,
    find: "this.#release(this.#unsynced.indexOf(newest) + 1);",
    replace: "this.#release(this.#unsynced.length);",
    seed: 2,
  },
  {
    name: "fsync: a committed row is shown before it is durable",
    file: BATCH,
    find: "return sequence <= this.#syncs.durable && !this.isRolledBack(sequence);",
    replace: "return sequence <= this.#committed && !this.isRolledBack(sequence);",
    seed: 2,
  },
  {
    name: "fsync: a waiter that comes after the commit does not wait",
    file: BATCH,
    find: "if (synced !== null) return synced;",
    replace: "if (synced !== null) return DURABLE;",
    seed: 2,
  },
  {
    name: "fsync: a full disk also takes back the commits that are being synced",
    schedule: "full-disk-during-fsync",
    hangs: true,
    file: BATCH,
    find: "Math.max(this.#committed, this.#rolledBack.newest)",
    replace: "Math.max(this.#syncs.durable, this.#rolledBack.newest)",
  },
  {
    name: "fsync: any number of commits may be unsynced",
    file: SYNCS,
    schedule: "vote-behind-full-log",
    find: "UNSYNCED_COMMITS_MAX - this.#unsynced.length;",
    replace: "UNSYNCED_COMMITS_MAX;",
  },
  {
    name: "fsync: a database reports a sequence to its peers before it is durable",
    schedule: "hung-fsync",
    file: "src/replication/recovery/copy-check.ts",
    find: "await store.whenDurable(now.sequence);",
    replace: "if (store.isOpen(now.sequence)) await store.whenDurable(now.sequence);",
  },
  {
    name: "fsync: a put waits for its own disk beyond its deadline",
    schedule: "hung-fsync",
    file: "src/replication/put/put-path.ts",
    find: "await this.#r.sweeper.until(deadlineMs, store.whenDurable(sequence));",
    replace: "await store.whenDurable(sequence);",
  },
  {
    name: "fsync: a row counts as unchanged while it waits for the disk",
    schedule: "hung-fsync-of-tombstone",
    file: "src/replication/reaping/quiet-tracker.ts",
    find: "this.#store.lastDurable()",
    replace: "this.#store.lastSequence()",
  },
  {
    name: "fsync: a vote leaves when it is committed",
    schedule: "hung-fsync-of-vote",
    file: "src/replication/atomic/vote.ts",
    find: "if (r.store.isDurable(sequence)) return vote;",
    replace: "if (!r.store.isOpen(sequence)) return vote;",
  },
  {
    name: "fsync: a watch gets a position that is not durable",
    schedule: "hung-fsync-of-source",
    file: "src/replication/replica/rows.ts",
    find: "if (r.store.isDurable(sequence)) return found;",
    replace: "if (!r.store.isOpen(sequence)) return found;",
  },
  {
    name: "fsync: a list shows a row that is not durable",
    schedule: "hung-fsync",
    file: "src/replication/list/scan-local.ts",
    find: "if (!r.store.isDurable(slice.sequence) &&",
    replace: "if (r.store.isOpen(slice.sequence) &&",
  },
  {
    name: "fsync: the blocking and the background one share a descriptor",
    schedule: "failed-fsync-of-two",
    file: LOG,
    find: "blocking = open();",
    replace: "blocking = background;",
  },
  {
    name: "fsync: a start only syncs the log that it finds",
    schedule: "restart-after-failed-fsync",
    file: LOG,
    find: "files.rewrite(log);",
    replace: "files.sync(log);",
  },
  {
    name: "fsync: a response does not wait for the promise that it tells of",
    schedule: "hung-fsync-of-voter",
    file: "src/cluster/peers/server/peer-server.ts",
    find: "waits ? withBarrier(handler, barrier) : handler",
    replace: "handler",
  },
  {
    name: "fsync: a proposer counts its own vote before it is durable",
    file: "src/cluster/layout/proposer.ts",
    find: "await (meta.whenDurable(VOTER_REQUEST.timeoutMs) ?? true)",
    replace: "true",
  },
  {
    name: "fsync: a promise in the open transaction is not waited for",
    schedule: "vote-behind-full-log",
    file: META,
    find: "    batch.includeNextCommit();\n",
    replace: "",
  },
  {
    name: "fsync: a promise that a full disk rolled back is not written again",
    schedule: "vote-behind-full-log",
    file: META,
    find: "if (this.#pending.size > 0) this.#write(this.#pending);",
    replace: "",
  },
  {
    name: "fsync: a meta change blocks when the log has no place for it",
    schedule: "vote-behind-full-log",
    file: META,
    find: "    if (batch.mayCommitAlone) {\n",
    replace: "    if (true) {\n",
  },
  {
    name: "fsync: a checkpoint does not wait for the one that is under way",
    file: BATCH,
    find: "if (this.#syncs.isBusy || this.#syncs.isCheckpointing) return false;",
    replace: "if (this.#syncs.isCheckpointing) return false;",
    seed: 8,
  },
  {
    name: "fsync: a removal blocks when the log has no place for it",
    file: BATCH,
    find: "while (!this.mayCommitAlone) await this.#syncs.whenProgress();",
    replace: "",
    seed: 30,
  },
];
