import { describe, expect, test } from "bun:test";
import { ifSent } from "../../../bench/overload/report.ts";
import { shortfallOf } from "../../../bench/overload/sent.ts";

const open = (due: number, unsent: number) => ({ loop: "open", due, unsent }) as const;

describe("a load of the overload benchmark", () => {
  test("counts if 99 % of its requests went out", () => {
    expect(shortfallOf(open(12_000, 0))).toBeNull();
    expect(shortfallOf(open(12_000, 120))).toBeNull();
  });

  test("does not count with one request less, and its share is not rounded up", () => {
    expect(shortfallOf(open(12_000, 121))).toContain("98 %");
  });

  test("does not count without any request, as after a peak of zero", () => {
    expect(shortfallOf(open(0, 0))).not.toBeNull();
  });

  test("counts in a closed loop only while the generator has time to spare", () => {
    expect(shortfallOf({ loop: "closed", busyShare: 0.94 })).toBeNull();
    expect(shortfallOf({ loop: "closed", busyShare: 0.95 })).not.toBeNull();
  });
});

describe("the findings of a load", () => {
  const findings = [
    { title: "useful", measured: "777", goal: { text: "700", isMet: true } },
    { title: "refused", measured: "777" },
  ];

  test("are reported if it was sent", () => {
    expect(ifSent([open(100, 0)], findings)).toEqual(findings);
  });

  test("lose every figure and verdict if any part of it was not sent", () => {
    const withheld = ifSent([open(100, 0), open(100, 50)], findings);
    expect(withheld.map(({ title }) => title)).toEqual(["useful", "refused"]);
    expect(JSON.stringify(withheld)).not.toContain("777");
    expect(withheld.map(({ goal }) => goal?.isMet)).toEqual([null, undefined]);
  });
});
