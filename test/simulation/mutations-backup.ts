/** Bugs to plant in the pages of a cluster backup. */
import type { Mutation } from "./mutation.ts";

const GATHER = "src/replication/backup/gather-window.ts";
const READ = "src/replication/backup/read-window.ts";

export const BACKUP_MUTATIONS: readonly Mutation[] = [
  {
    name: "backup: hints are left out",
    schedule: "hints-only",
    file: READ,
    find: "...(request.owned ? [] : hintTables).map(",
    replace: "...[].map(",
  },
  {
    name: "backup: owners are read before hints",
    schedule: "handoff-meanwhile",
    file: GATHER,
    find: "await this.#pass({ ...request, to, owned: false, senders: [] });",
    replace: "await this.#pass({ ...request, to, owned: true, senders: this.#storage });",
    also: [{ file: GATHER, find: "to: until, owned: true,", replace: "to: until, owned: false," }],
  },
  {
    name: "backup: only owners count as missing",
    schedule: "quorum-apart",
    file: GATHER,
    find: "if (!reads.includes(id) && !this.#mayHoldOthers(id, policy)) return [];",
    replace: "if (!reads.includes(id)) return [];",
  },
  {
    name: "backup: a majority may be missing",
    schedule: "quorum-apart",
    file: GATHER,
    find: "return nodes.length >= majorityOf(reads.length) ? nodes : null;",
    replace: "return nodes.length > majorityOf(reads.length) ? nodes : null;",
  },
  {
    name: "backup: a deleted copy is skipped before the merge",
    schedule: "missed-delete",
    file: READ,
    find: "if (record !== undefined) rows.push({ ...cursor, record });",
    replace:
      "if (record !== undefined && !record?.siblings.every((one) => one.deleted)) rows.push({ ...cursor, record });",
  },
];
