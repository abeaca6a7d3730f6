/** Bugs in the creation of a cluster by `--founders`. */
import type { Mutation } from "./mutation.ts";

const FOUNDING = "src/cluster/layout/founding.ts";
const REPORTS = "src/cluster/layout/founder-reports.ts";
const ALL_HAVE_RESERVED = 'verdict.kind !== "agreed" || !reports.every(isReserved)';
const MAY_CREATE = 'verdict.kind === "agreed" && isFirst';

export const FOUNDING_MUTATIONS: readonly Mutation[] = [
  {
    name: "founders: a silent founder counts as agreeing",
    founding: "two-lost-third-down",
    file: REPORTS,
    find: "if (reply.report === null) return reply.failure;",
    replace: "if (reply.report === null) return null;",
    also: [{ file: FOUNDING, find: ALL_HAVE_RESERVED, replace: 'verdict.kind !== "agreed"' }],
  },
  {
    name: "founders: a reservation gives way to a later one",
    founding: "two-lost-third-unaware",
    file: FOUNDING,
    find: " || report.reservation !== null) return report;",
    replace: ") return report;",
    also: [{ file: REPORTS, find: "!reservations.every(isOfFirst)", replace: "false" }],
  },
  {
    name: "founders: a reservation is reported before it is durable",
    founding: "unsynced-reservation",
    file: REPORTS,
    find: 'name: "founders",',
    replace: 'name: "founders", skipsBarrier: "both",',
  },
  {
    name: "founders: a late reservation for another cluster goes unnoticed",
    founding: "late-reservation",
    file: FOUNDING,
    find: ALL_HAVE_RESERVED,
    replace: "false",
  },
  {
    name: "founders: an earlier agreement counts as a reservation",
    founding: "changed-after-agreeing",
    file: FOUNDING,
    find: ALL_HAVE_RESERVED,
    replace: "false",
  },
  {
    name: "founders: one node counts under two names",
    founding: "listed-twice",
    file: REPORTS,
    find: "if (earliest !== reply) {",
    replace: "if (false) {",
  },
  {
    name: "founders: a member's call is ignored",
    founding: "all-lost-member-calls",
    file: FOUNDING,
    find: "this.#caller = peerUrl;",
    replace: "",
  },
  {
    name: "founders: a restarted creator draws a new id",
    founding: "crash-after-reserving",
    file: FOUNDING,
    find: "this.#reservation()?.clusterId ?? newClusterId",
    replace: "newClusterId",
  },
  {
    name: "founders: the first reserves before all have agreed",
    founding: "lost-while-waiting",
    file: FOUNDING,
    find: MAY_CREATE,
    replace: "isFirst",
  },
  {
    name: "founders: every founder tries to create the cluster",
    founding: "random",
    file: FOUNDING,
    find: MAY_CREATE,
    replace: 'verdict.kind === "agreed"',
  },
  {
    name: "founders: probes do not back off on a slow processor",
    founding: "slow-processor",
    file: "src/cluster/members/probe-budget.ts",
    find: "this.#spent++;",
    replace: "this.#spent += 0;",
  },
];
