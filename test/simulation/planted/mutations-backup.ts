/** Bugs to plant in the pages of a cluster backup. */
import type { Mutation } from "./mutation.ts";

const GATHER = "src/replication/backup/gather-page.ts";
const CHANGES = "src/replication/backup/read-changes.ts";
const INCREMENT = "src/replication/backup/increment-page.ts";
const POINT = "src/cli/repository/take-point.ts";
const POLL = "src/replication/backup/member-poll.ts";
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
    find: "await pass({ to, owned: false, senders: [] });",
    replace: "await pass({ to, owned: true, senders: poll.sound });",
    also: [{ file: GATHER, find: "to: until, owned: true,", replace: "to: until, owned: false," }],
  },
  {
    name: "backup: only owners count as missing",
    schedule: "quorum-apart",
    file: POLL,
    find: "if (!reads.includes(id) && !this.#mayHoldOthers(id, policy)) return [];",
    replace: "if (!reads.includes(id)) return [];",
  },
  {
    name: "backup: a majority may be missing",
    schedule: "quorum-apart",
    file: POLL,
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
  {
    name: "increment: positions are taken last",
    schedule: "increment-write-meanwhile",
    file: POINT,
    find: "advance(before, start, incomplete)",
    replace: "advance(before, await source.positions(), incomplete)",
  },
  {
    name: "increment: hints are not named",
    schedule: "increment-hints",
    file: CHANGES,
    find: "request.owned ? null : await scanHints(r, request, found)",
    replace: "null",
  },
  {
    name: "increment: hints are not read",
    schedule: "increment-hints",
    file: CHANGES,
    find: "owned ? [] : sideRowsIfHints(r.store, key)",
    replace: "[]",
  },
  {
    name: "increment: orphaned rows are not named",
    schedule: "increment-orphan",
    file: CHANGES,
    find: "?.includes(r.self) === owned",
    replace: "?.includes(r.self) && owned",
  },
  {
    name: "increment: owners name their keys before the hints",
    schedule: "increment-handoff-naming",
    file: INCREMENT,
    find: "NAMING_PASSES = [false, true]",
    replace: "NAMING_PASSES = [true, false]",
  },
  {
    name: "increment: owners are read before the hints",
    schedule: "increment-handoff-reading",
    file: INCREMENT,
    find: "READING_PASSES = [false, true]",
    replace: "READING_PASSES = [true, false]",
  },
  {
    name: "increment: only the changed rows are read",
    schedule: "increment-late-row",
    file: INCREMENT,
    find: "for (const response of responses.values()) {",
    replace:
      "for (const [node, response] of responses) { if (owned && response.names.length > 0) (poll.namers ??= []).push(node);",
    also: [
      {
        file: INCREMENT,
        find: "gathered.add(responses);",
        replace: "gathered.add([...responses].filter(([node]) => poll.namers?.includes(node)));",
      },
    ],
  },
  {
    name: "increment: deletions are left out",
    schedule: "increment-delete",
    file: INCREMENT,
    find: ", ...deletions(r, covered, merged.entries)]",
    replace: "]",
  },
  {
    name: "increment: the position of a silent member advances",
    schedule: "increment-silent-member",
    file: POINT,
    find: "now !== null && !incomplete.has(node)",
    replace: "now !== null",
  },
  {
    name: "increment: a silent member keeps a recent position",
    schedule: "increment-hidden-row",
    file: POINT,
    find: "was !== null && start.fromMs - was.atMs > start.writeLifeMs",
    replace: "was !== null",
  },
  {
    name: "increment: a new database needs no full point",
    schedule: "increment-lost-disk",
    file: POINT,
    find: "if (replaced === undefined) return null;",
    replace: "return null;",
  },
  {
    name: "increment: other members need no full point",
    schedule: "increment-lost-member",
    file: POINT,
    find: 'return "the storage nodes have changed";',
    replace: "",
  },
  {
    name: "increment: the parent may be of any age",
    schedule: "increment-reaped",
    file: POINT,
    find: "now.toMs - parent.startedAtMs > now.graceMs / 3",
    replace: "false",
  },
  {
    name: "increment: the parent's age is checked only at the start",
    schedule: "increment-reaped-meanwhile",
    file: POINT,
    find: "if (whyNot !== null) return await takePoint(source, whyNot);",
    replace: "",
  },
];
