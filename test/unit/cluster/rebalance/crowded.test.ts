import { expect, test } from "bun:test";
import type { MemberEntry } from "../../../../src/cluster/members/member-entry.ts";
import type { PlannedMember } from "../../../../src/cluster/rebalance/control.ts";
import { crowded } from "../../../../src/cluster/rebalance/forecast.ts";

test("the members of a supervisor must fit their one disk together, and other labelled nodes need not", () => {
  const members = ["a", "b"].map(
    (id) => ({ id, bytesBefore: 0, bytesAfter: 6e8 }) as PlannedMember,
  );
  const warningsWith = (entry: object) =>
    crowded(members, { freeBytesOf: () => 1e9, entryOf: () => entry as MemberEntry });
  expect(warningsWith({ machine: "m" })).toEqual([]);
  expect(warningsWith({ machine: "m", cores: 2 })).toEqual([
    "The machine m gets about 1200 MB more, and its disk has 1000 MB left",
  ]);
});
