import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import type {
  Assignment,
  LayoutMember,
  PlacementPolicy,
} from "../../../../src/core/layout/layout.ts";
import { machineOf } from "../../../../src/core/layout/machines.ts";
import { assign } from "../../../../src/core/layout/placement.ts";
import { shapeOf } from "../../../../src/core/layout/placement-shape.ts";
import { chooseVoters } from "../../../../src/core/layout/voters.ts";
import { exactSharesOf } from "../../../support/exact-shares.ts";
import {
  drawnMembers,
  drawnPolicy,
  loadsOf,
  machines,
  member,
  nodeId,
  onMachine,
  regionOf,
  zoneOf,
} from "../../../support/placement-cases.ts";

function place(
  members: readonly LayoutMember[],
  previous: Assignment | null = null,
  policy: PlacementPolicy = { n: 3 },
  partitions = 1024,
): Assignment {
  return assign({ previous, members, policy, partitions });
}

function machinesOf(members: readonly LayoutMember[], nodes: readonly NodeId[]): string[] {
  return members
    .filter(({ id }) => nodes.includes(id))
    .map(machineOf)
    .sort();
}

function movedBetweenMachines(
  members: readonly LayoutMember[],
  before: Assignment,
  after: Assignment,
): number {
  const gained = after.flatMap((row, partition) => {
    const had = machinesOf(members, before[partition] ?? []);
    return machinesOf(members, row).filter((machine) => !had.includes(machine));
  });
  return gained.length;
}

/** Members, and the same members with up to two machines in each zone. Some stay unlabelled. */
const drawnLabelling = fc
  .tuple(drawnMembers(20), fc.array(fc.nat(2), { minLength: 20, maxLength: 20 }))
  .map(([plain, numbers]) => ({
    plain,
    labelled: plain.map((one, i) =>
      numbers[i] === 0 ? one : onMachine(one, `${one.region}-${one.zone}-${numbers[i]}`),
    ),
  }));

describe("placement on machines", () => {
  test("gives distinct machines and their members their shares, and then moves nothing", async () => {
    await fc.assert(
      fc.property(drawnLabelling, drawnPolicy, ({ plain, labelled }, policy) => {
        const owners = place(labelled, place(plain, null, policy, 32), policy, 32);
        const shape = shapeOf(labelled, policy);
        const spread = owners.map((row) => new Set(machinesOf(labelled, row)).size);
        expect(spread).toEqual(new Array(32).fill(shape.copies));
        const loads = loadsOf(owners);
        const exact = exactSharesOf(shape, 32);
        for (const [i, machine] of shape.machines.entries()) {
          const load = machine.members.reduce((sum, { id }) => sum + (loads.get(id) ?? 0), 0);
          expect(Math.abs(load - (exact[i] ?? 0))).toBeLessThan(1);
          for (const { id } of machine.members) {
            const share = load / machine.members.length;
            expect(Math.abs((loads.get(id) ?? 0) - share)).toBeLessThan(1);
          }
        }
        expect(place([...labelled].reverse(), owners, policy, 32)).toEqual(owners);
      }),
    );
  });

  test("prefers a second machine of one region to a second node on the only machine of another", () => {
    const members = machines({ a: 1, b: 1, c: 2 }).map((one) =>
      one.machine === "c" ? { ...one, region: regionOf("us") } : one,
    );
    const patterns = place(members).map((row) => machinesOf(members, row).join());
    expect([...new Set(patterns)]).toEqual(["machine a,machine b,machine c"]);
  });

  test("has fewer owners with fewer machines than copies, and a gateway's machine is none", () => {
    const members = [...machines({ a: 3, b: 2 }), onMachine(member(9, { role: "gateway" }), "c")];
    expect(shapeOf(members, { n: 3 }).copies).toBe(2);
    expect(shapeOf(members, { regions: { eu: 3 } }).copies).toBe(2);
    expect(place(members).every((row) => row.length === 2)).toBe(true);
  });

  test("weighs a machine by the sum of its members", () => {
    const members = machines({ a: 2, b: 1, c: 1 });
    const loads = loadsOf(place(members, null, { n: 1 }));
    expect([loads.get(nodeId(2)), loads.get(nodeId(3))]).toEqual([256, 256]);
  });

  test("moves nothing between machines when those are labelled that already were zones", () => {
    for (const counts of [
      { a: 4, b: 4, c: 4 },
      { a: 4, b: 1, c: 2 },
      { a: 3, b: 3, c: 3, d: 3 },
    ]) {
      const labelled = machines(counts).map((one) => ({ ...one, zone: zoneOf(one.machine ?? "") }));
      const before = place(labelled.map(({ machine: _, ...plain }) => plain));
      expect(movedBetweenMachines(labelled, before, place(labelled, before))).toBe(0);
    }
  });

  test("sends a machine only what it lacks when twelve nodes of one zone are labelled", () => {
    const labelled = machines({ a: 4, b: 4, c: 4 });
    const before = place(labelled.map(({ machine: _, ...plain }) => plain));
    const lacking = before.reduce(
      (sum, row) => sum + 3 - new Set(machinesOf(labelled, row)).size,
      0,
    );
    expect(lacking).toBeGreaterThan(500);
    expect(movedBetweenMachines(labelled, before, place(labelled, before))).toBe(lacking);
  });
});

describe("the voters", () => {
  test("are the largest odd number of machines up to seven, with one on each", async () => {
    await fc.assert(
      fc.property(drawnLabelling, ({ plain, labelled }) => {
        const storage = labelled.filter(({ role }) => role === "storage");
        const most = Math.min(7, new Set(storage.map(machineOf)).size);
        const voters = chooseVoters(labelled, chooseVoters(plain, []));
        expect(voters.length).toBe(most % 2 === 1 ? most : most - 1);
        expect(new Set(machinesOf(storage, voters)).size).toBe(voters.length);
        expect(chooseVoters(labelled, voters)).toEqual(voters);
      }),
    );
  });

  test("keep whichever member votes for a machine", () => {
    for (const number of [0, 1, 2, 3]) {
      const present = [nodeId(number), nodeId(4), nodeId(5)].sort();
      expect(chooseVoters(machines({ a: 4, b: 1, c: 1 }), present)).toEqual(present);
    }
  });
});
