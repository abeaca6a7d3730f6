/** Bugs to plant in the passes in key order that run beside writes. */
import type { Edit, Mutation } from "./mutation.ts";

const NEW_ROWS = "src/replication/backup/new-rows.ts";
const COUNT = "src/replication/backup/pass-count.ts";
const PULL = "src/replication/transfer/bulk-pull.ts";

const ENDLESS_BACKUP: Edit & Pick<Mutation, "also"> = {
  file: NEW_ROWS,
  find: "return isLater && isUsable(r, start);",
  replace: "return false;",
  also: [
    {
      file: "src/replication/backup/read-run.ts",
      find: "pass?.budget.isSpent === true",
      replace: "false",
    },
  ],
};

const ENDLESS_COPY: Edit = {
  file: PULL,
  find: "stream.untilSequence = counts.sequence;",
  replace: "",
};

const BOUNDED = { rule: "A pass is bounded by what existed when it began", checker: "liveness" };

export const PASS_MUTATIONS: readonly Mutation[] = [
  {
    name: "pass: a backup chases appends",
    ...BOUNDED,
    profile: "backup",
    ...ENDLESS_BACKUP,
  },
  {
    name: "pass: a rebalance chases appends",
    ...BOUNDED,
    schedule: "appends-outrun-rebalance",
    ...ENDLESS_COPY,
  },
  { name: "pass: a rebuild chases appends", ...BOUNDED, seed: 1, ...ENDLESS_COPY },
  {
    name: "pass: a backup skips an old key that was overwritten",
    checker: "backups",
    schedule: "overwrite-ahead-of-backup",
    file: NEW_ROWS,
    find: "context.every(",
    replace: "context.some(",
  },
  {
    name: "pass: a backup does not count the rows that it skips",
    checker: "backups",
    schedule: "create-in-repeated-page",
    file: "src/replication/backup/read-run.ts",
    find: "{ rows, next: last }",
    replace: "{ rows: [], next: last }",
  },
  {
    name: "pass: a row that is created in a repeated page is counted twice",
    checker: "backups",
    schedule: "create-in-repeated-page",
    file: COUNT,
    find: "if (isAfter(key, this.#pageStart)) this.#undoLog.push({ key, rows });",
    replace: "",
  },
];
