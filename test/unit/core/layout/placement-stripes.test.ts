import { describe, expect, test } from "bun:test";
import type { Assignment, LayoutMember } from "../../../../src/core/layout/layout.ts";
import { membersByMachine } from "../../../../src/core/layout/machines.ts";
import { assign } from "../../../../src/core/layout/placement.ts";
import { loadsOf, movedSlots, supervised } from "../../../support/placement-cases.ts";

function place(members: readonly LayoutMember[], previous: Assignment | null = null): Assignment {
  return assign({ previous, members, policy: { n: 3 }, partitions: 1024 });
}

const equalMachines = (count: number, cores: number): LayoutMember[] =>
  supervised(new Array(count).fill(cores));

/** The partitions whose owners differ in their stripes. */
function mixed(members: readonly LayoutMember[], assignment: Assignment): number {
  const stripes = new Map(members.map(({ id, stripe }) => [id, stripe]));
  return assignment.filter((row) => new Set(row.map((id) => stripes.get(id))).size > 1).length;
}

function expectEven(members: readonly LayoutMember[], assignment: Assignment): void {
  const loads = loadsOf(assignment);
  for (const onMachine of membersByMachine(members).values()) {
    const own = onMachine.map(({ id }) => loads.get(id) ?? 0);
    const mean = own.reduce((sum, load) => sum + load, 0) / own.length;
    for (const load of own) expect(Math.abs(load - mean)).toBeLessThanOrEqual(0.04 * mean);
  }
}

describe("three machines", () => {
  test("of N members are N groups of three, whichever way they came to be", () => {
    for (const cores of [3, 4, 16]) {
      let assignment = place(supervised([1, 5, 2]));
      assignment = place(supervised([cores, 1, 20]), assignment);
      assignment = place(equalMachines(3, cores), assignment);
      expect(new Set(assignment.map((row) => [...row].sort().join())).size).toBe(cores);
      expect(mixed(equalMachines(3, cores), assignment)).toBe(0);
    }
  });

  test("move only what a new member gets, or what a member that goes had", () => {
    const members = equalMachines(3, 4);
    const before = place(members);
    expect(movedSlots(before, place(supervised([5, 4, 4]), before))).toBe(204);
    expect(movedSlots(before, place(supervised([2, 4, 4]), before))).toBe(512);
    const holed = members.filter((_, at) => at !== 1);
    expect(movedSlots(before, place(holed, before))).toBe(256);
    expectEven(holed, place(holed, before));
  });

  test("give a machine's members equal parts, whatever their weights are", () => {
    const members = equalMachines(3, 2).map((one, at) => ({ ...one, weight: 1 + at }));
    expect([...new Set(loadsOf(place(members)).values())]).toEqual([512]);
  });
});

describe("machines that own only some partitions", () => {
  test("are even within 4 %, and nearly all partitions stay in one stripe", () => {
    for (const cores of [2, 8]) {
      let grown: Assignment | null = null;
      for (let count = 3; count <= 7; count++) {
        const members = equalMachines(count, cores);
        grown = place(members, grown);
        for (const assignment of [grown, place(members)]) {
          expectEven(members, assignment);
          expect(mixed(members, assignment)).toBeLessThan(0.1 * 1024);
          expect(place(members, assignment)).toEqual(assignment);
        }
      }
    }
  });

  test("move at most a tenth more than new members or a new machine receive", () => {
    const members = equalMachines(5, 4);
    const before = place(members);
    for (const next of [supervised([8, 4, 4, 4, 4]), equalMachines(5, 5), equalMachines(6, 4)]) {
      const after = place(next, before);
      const old = new Set(members.map(({ id }) => id));
      const received = after.flat().filter((id) => !old.has(id)).length;
      expect(movedSlots(before, after)).toBeLessThan(1.1 * received);
    }
  });
});
