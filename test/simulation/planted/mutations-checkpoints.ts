/** Bugs in the checkpoints that run in the background. */
import type { Edit, Mutation } from "./mutation.ts";

const STEPS = "src/storage/sqlite/checkpoint-steps.ts";
const TRANSACTION = "src/storage/sqlite/write-transaction.ts";
const STATEMENT_LOG = "src/storage/space/statement-log.ts";
const SYNCS = "src/storage/rows/commit-syncs.ts";

/** The checkpoint ends once the zeros are in the page cache. */
const UNSYNCED_ERASURE: Edit = {
  file: STEPS,
  find: '    round.stage = "erased";\n',
  replace: "",
};

const LAST_STATEMENT_LEFT_OUT: Edit = {
  file: STATEMENT_LOG,
  find: "of this.#entries as Entry[])",
  replace: "of this.#entries.slice(0, -1))",
};

export const CHECKPOINT_MUTATIONS: readonly Mutation[] = [
  {
    name: "checkpoint: a commit before the header is erased",
    checkpoint: "steady",
    checker: "durable",
    ...UNSYNCED_ERASURE,
  },
  {
    name: "checkpoint: a statement is left out of the replay",
    checkpoint: "steady",
    checker: "durable",
    ...LAST_STATEMENT_LEFT_OUT,
    also: [{ file: STATEMENT_LOG, find: "if (replayed !== original)", replace: "if (false)" }],
  },
  {
    name: "checkpoint: a statement is left out of the replay, and the node notices",
    checkpoint: "steady",
    checker: "fail-stop",
    ...LAST_STATEMENT_LEFT_OUT,
  },
  {
    name: "checkpoint: the log is reset before the database is synced",
    checkpoint: "steady",
    checker: "durable",
    file: STEPS,
    find: "round.thread.run((error) =>",
    replace: "round.log.sync((error) =>",
    also: [
      {
        file: TRANSACTION,
        find: "checkpoint: () => parts.log.checkpoint(),",
        replace: `checkpoint: () => {
          parts.sync.beginUnsynced();
          const isCopied = parts.log.checkpoint();
          parts.sync.endUnsynced();
          return isCopied;
        },`,
      },
    ],
  },
  {
    name: "checkpoint: a replay may spill into the log",
    checkpoint: "transaction-beyond-cache",
    checker: "durable",
    file: TRANSACTION,
    find: "if (isReplayable) this.#setSpill(false);",
    replace: "",
  },
  {
    name: "checkpoint: synchronous=OFF outlasts its transaction",
    checkpoint: "always-cut-short",
    checker: "durable",
    file: TRANSACTION,
    find: "    this.#parts.sync.endUnsynced();\n",
    replace: "",
  },
  {
    name: "checkpoint: a forced commit does not sync the erased header",
    checkpoint: "forced-commit-while-erasing",
    checker: "durable",
    file: STEPS,
    find: "errorOf(() => round.log.syncNow())",
    replace: "null",
  },
  {
    name: "checkpoint: a failed worker is ignored",
    checkpoint: "failed-fsync-of-database",
    checker: "fail-stop",
    file: STEPS,
    find: 'if (error !== null && error.kind !== "full") throw error;',
    replace: "",
  },
  {
    name: "checkpoint: in a cluster, a commit before the header is erased",
    schedule: "failed-checkpoint",
    checker: "checkpoints",
    ...UNSYNCED_ERASURE,
  },
  {
    name: "checkpoint: in a cluster, the header is erased although a full disk has stopped the copy",
    schedule: "full-disk-in-checkpoint",
    checker: "checkpoints",
    file: STEPS,
    find: "if (this.#parts.checkpoint()) this.#eraseHeader(round);",
    replace: "this.#parts.checkpoint(); this.#eraseHeader(round);",
  },
  {
    name: "checkpoint: commits are not held back, and block",
    schedule: "power-cut-in-checkpoint",
    checker: "event-loop",
    file: SYNCS,
    find: "this.isCheckpointing ? 0 : ",
    replace: "",
  },
];
