import { describe, expect, test } from "bun:test";
import { RelayedWrites } from "../checkers/relayed-writes.ts";
import { newKeyState } from "../key-state.ts";

/** Nodes 0 and 1 are the members of one machine, and 1 is the key's home member. Nodes 2 and 3 are machines of their own. */
function machine(owners: readonly number[] = [1, 2, 3]) {
  const verdicts: string[] = [];
  const silent = new Set<number>();
  const report = (checker: string): void => void verdicts.push(checker);
  const key = newKeyState("key-0", { name: "default", isStrict: false }, report);
  key.owners = owners;
  const writes = new RelayedWrites({
    nowMs: () => 0,
    machineOf: (node) => Math.max(node, 1),
    homeOf: (_key, node) => Math.max(node, 1),
    hasResponded: (node) => !silent.has(node),
    report,
    count: () => undefined,
  });
  const arrive = (id: number, node: number, past: readonly number[] = []) => {
    writes.arrived(id, node);
    return { id, past: new Set(past) };
  };
  return { verdicts, silent, key, writes, arrive };
}

describe("executed-once", () => {
  test("rejects a second execution, also after the home member has died", () => {
    const { verdicts, silent, key, writes, arrive } = machine();
    const put = arrive(1, 0);
    writes.executed(put, key, 1);
    silent.add(1);
    expect(verdicts).toEqual([]);
    writes.executed(put, key, 2);
    expect(verdicts).toEqual(["executed-once"]);
  });

  test("allows one execution for each attempt of the client", () => {
    const { verdicts, key, writes, arrive } = machine();
    writes.executed(arrive(1, 0), key, 1);
    writes.executed(arrive(1, 2), key, 2);
    expect(verdicts).toEqual([]);
  });
});

describe("home-member", () => {
  test("rejects a coordinator that the member with the connection chose", () => {
    const { verdicts, key, writes, arrive } = machine();
    const put = arrive(1, 0);
    writes.forwarded(1, 0, 2);
    writes.executed(put, key, 2);
    expect(verdicts).toEqual(["home-member"]);
  });

  test("allows the coordinator that the home member chose for this write, and no other", () => {
    const { verdicts, key, writes, arrive } = machine([2, 3]);
    const [first, second] = [arrive(1, 0), arrive(2, 0)];
    writes.forwarded(1, 1, 2);
    writes.executed(first, key, 2);
    expect(verdicts).toEqual([]);
    writes.executed(second, key, 2);
    expect(verdicts).toEqual(["home-member"]);
  });

  test("lets a write for the judge go straight to an owner, but not to a fallback", () => {
    const { verdicts, key, writes, arrive } = machine([1, 2]);
    const [first, second] = [arrive(1, 0), arrive(2, 0)];
    writes.forwarded(1, 0, 2, true);
    writes.executed(first, key, 2);
    expect(verdicts).toEqual([]);
    writes.forwarded(2, 0, 3, true);
    writes.executed(second, key, 3);
    expect(verdicts).toEqual(["home-member"]);
  });

  test("allows any coordinator while the home member does not respond", () => {
    const { verdicts, silent, key, writes, arrive } = machine();
    silent.add(1);
    writes.executed(arrive(1, 0), key, 2);
    expect(verdicts).toEqual([]);
  });

  test("rejects two winners of one condition, unless one has seen the other", () => {
    const { verdicts, key, writes, arrive } = machine();
    writes.bothWon(arrive(1, 0), arrive(2, 1, [1]), key);
    expect(verdicts).toEqual([]);
    writes.bothWon(arrive(3, 0), arrive(4, 1), key);
    expect(verdicts).toEqual(["home-member"]);
  });
});

describe("no-fallback", () => {
  test("rejects a fallback beside the only owner, even if that is down", () => {
    const { verdicts, silent, key, writes } = machine([1]);
    silent.add(1);
    writes.stoodIn(key, 0);
    expect(verdicts).toEqual(["no-fallback"]);
  });

  test("allows a fallback if an owner is on another machine", () => {
    const { verdicts, key, writes } = machine([1, 2]);
    writes.stoodIn(key, 0);
    expect(verdicts).toEqual([]);
  });
});
