import { describe, expect, test } from "bun:test";
import { type NodeId, parseMachineId, parseNodeId } from "../../../src/core/base/ids.ts";
import { misstriping } from "../checkers/stripes.ts";

const idOf = (machine: number, member: number): NodeId =>
  parseNodeId(`${machine}${member}`.padStart(32, "0"));

/**
 * For each machine, `stripes` has a digit for each member, and `owners` a character for each partition: the index of
 * the member that owns it, or a dash.
 */
function verdict(stripes: readonly string[], owners: readonly string[]): string | null {
  const members = stripes.flatMap((digits, machine) =>
    [...digits].map((digit, member) => ({
      id: idOf(machine, member),
      role: "storage" as const,
      machine: parseMachineId(`m${machine}`),
      stripe: Number(digit),
    })),
  );
  const assignment = [...(owners[0] ?? "")].map((_, partition) =>
    owners.flatMap((row, machine) =>
      row[partition] === "-" ? [] : [idOf(machine, Number(row[partition]))],
    ),
  );
  return misstriping(members, assignment);
}

describe("the members of a machine", () => {
  test("have different stripes", () => {
    expect(verdict(["02"], ["0101"])).toBeNull();
    expect(verdict(["11"], ["0101"])).toBe("the members of m0 have the stripes 1 1");
  });

  test("own equally many partitions, but for rounding", () => {
    expect(verdict(["012"], ["01201201"])).toBeNull();
    expect(verdict(["012"], ["01201200"])).toBe("the members of m0 own 4 2 2 partitions");
  });
});

describe("two machines", () => {
  test("use the same stripe for a partition, whichever member has it", () => {
    expect(verdict(["01", "10"], ["0011", "1100"])).toBeNull();
    expect(verdict(["01", "01"], ["0011", "0101"])).toBe(
      "m0 and m1 use different stripes for the partitions 1 2",
    );
  });

  test("need not agree if their stripes differ", () => {
    expect(verdict(["01", "012"], ["000111", "120120"])).toBeNull();
  });

  test("may make one exception for each partition that they do not own", () => {
    expect(verdict(["01", "01"], ["00001111", "000111--"])).toBeNull();
    expect(verdict(["01", "01"], ["00001111", "011100--"])).toContain("different stripes");
  });
});
