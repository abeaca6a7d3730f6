/** Bugs to plant where the nodes of a machine must count as one. */
import type { Mutation } from "./mutation.ts";

export const MACHINE_MUTATIONS: readonly Mutation[] = [
  {
    name: "machines: a fallback on the coordinator's machine counts",
    checker: "lost-writes",
    seed: 11,
    profile: "machines",
    file: "src/replication/routing/plan.ts",
    find: "countingMachines(ofNodes, layout)",
    replace:
      "countingMachines(ofNodes, { machineOf: (node) => (node !== r.self && layout.machineOf(node) === layout.machineOf(r.self) ? node : layout.machineOf(node)) })",
  },
  {
    name: "machines: two voters are on one machine",
    checker: "placement",
    seed: 11,
    profile: "machines",
    file: "src/core/layout/voters.ts",
    find: "shapeOf(members, ",
    replace: "shapeOf(members.map(({ machine, ...unlabelled }) => unlabelled), ",
    also: [
      {
        file: "src/core/layout/layout-checks.ts",
        find: 'return "Two voters are on one machine";',
        replace: "return null;",
      },
      {
        file: "src/core/layout/change-checks.ts",
        find: 'return "Two of the new voters are on one machine";',
        replace: "return null;",
      },
    ],
  },
  {
    name: "machines: each picks its members by a rule of its own",
    checker: "placement",
    profile: "machines",
    file: "src/core/layout/placement-stripes.ts",
    find: "const member = table[partition] as number;",
    replace:
      "const member = table[(partition + String(members[0]).charCodeAt(0)) % table.length] as number;",
  },
];
