import { describe, expect, test } from "bun:test";
import { AssertionError } from "../../../../src/core/base/assert.ts";
import { type NodeId, parseNodeId } from "../../../../src/core/base/ids.ts";
import { countingMachines, majorityOf } from "../../../../src/core/layout/consistency.ts";
import { QuorumTally, WriteTally } from "../../../../src/core/layout/quorum.ts";

const node = (i: number): NodeId => parseNodeId(i.toString(16).padStart(32, "0"));
const owners = [node(1), node(2), node(3)];
const twoOfThree = { owners, groups: [{ owners, needed: 2 }], needed: 2 };

describe("Tally", () => {
  test("is won by the second ack of two needed, and a repeated ack is not a second one", () => {
    const tally = new QuorumTally(twoOfThree);
    tally.ack(node(1));
    tally.ack(node(1));
    expect(tally.outcome()).toBe("pending");
    expect(tally.missing()).toBe(1);
    tally.ack(node(3));
    expect(tally.outcome()).toBe("won");
    expect(tally.counts()).toEqual({ primary: 2, fallback: 0, of: 3 });
  });

  test("is lost when those left cannot make it, and won again by a late ack", () => {
    const tally = new QuorumTally(twoOfThree);
    tally.fail(node(1));
    tally.fail(node(2));
    expect(tally.outcome()).toBe("lost");
    tally.ack(node(3));
    expect(tally.outcome()).toBe("lost");
    tally.ack(node(2));
    expect(tally.outcome()).toBe("won");
  });

  test("a fallback and its late owner are two nodes and count twice", () => {
    const tally = new QuorumTally(twoOfThree);
    tally.addFallback(node(9), node(1));
    tally.ack(node(9));
    tally.ack(node(1));
    expect(tally.outcome()).toBe("won");
    expect(tally.counts()).toEqual({ primary: 1, fallback: 1, of: 3 });
  });

  test("a fallback added before its owner fails keeps the outcome open", () => {
    const tally = new QuorumTally({ owners, groups: [{ owners, needed: 3 }], needed: 3 });
    tally.addFallback(node(9), node(1));
    tally.fail(node(1));
    expect(tally.outcome()).toBe("pending");
  });

  test("a failure after an ack changes nothing", () => {
    const tally = new QuorumTally(twoOfThree);
    tally.ack(node(1));
    tally.fail(node(1));
    tally.ack(node(2));
    expect(tally.outcome()).toBe("won");
  });

  test("a withdrawn ack no longer counts, and withdrawing a missing ack changes nothing", () => {
    const tally = new QuorumTally(twoOfThree);
    tally.addFallback(node(9), node(3));
    tally.ack(node(1));
    tally.ack(node(9));
    tally.withdraw(node(2));
    expect(tally.outcome()).toBe("won");
    tally.withdraw(node(9));
    expect(tally.outcome()).toBe("pending");
    expect(tally.counts()).toEqual({ primary: 1, fallback: 0, of: 3 });
    tally.ack(node(2));
    expect(tally.outcome()).toBe("won");
  });

  test("two majorities need both; a fallback counts in the group of its owner", () => {
    const far = [node(4)];
    const near = [node(1), node(2)];
    const tally = new QuorumTally({
      owners: [...near, ...far],
      groups: [
        { owners: near, needed: 1 },
        { owners: far, needed: 1 },
      ],
      needed: 2,
    });
    tally.ack(node(1));
    tally.ack(node(2));
    expect(tally.outcome()).toBe("pending");
    expect(tally.needs(node(2))).toBe(false);
    expect(tally.needs(node(4))).toBe(true);
    tally.addFallback(node(9), node(4));
    tally.fail(node(4));
    tally.ack(node(9));
    expect(tally.outcome()).toBe("won");
  });

  test("an owner in no group appears in the counts but does not affect the outcome", () => {
    const tally = new QuorumTally({
      owners,
      groups: [{ owners: [node(1)], needed: 1 }],
      needed: 1,
    });
    expect(tally.needs(node(2))).toBe(false);
    tally.ack(node(2));
    expect(tally.outcome()).toBe("pending");
    expect(tally.counts().primary).toBe(1);
    tally.fail(node(1));
    expect(tally.outcome()).toBe("lost");
  });

  test("the total may exceed the groups' sum: every owner then counts towards it, but not towards another group", () => {
    const tally = new QuorumTally({
      owners,
      groups: [{ owners: [node(1)], needed: 1 }],
      needed: 2,
    });
    tally.ack(node(1));
    expect(tally.outcome()).toBe("pending");
    expect(tally.missing()).toBe(1);
    expect(tally.needs(node(2))).toBe(true);
    tally.fail(node(3));
    expect(tally.outcome()).toBe("pending");
    tally.fail(node(2));
    expect(tally.outcome()).toBe("lost");
    tally.ack(node(2));
    expect(tally.outcome()).toBe("won");
  });

  test("a response from a node that was never asked is a bug", () => {
    const tally = new QuorumTally(twoOfThree);
    expect(() => tally.ack(node(8))).toThrow(AssertionError);
    expect(() => tally.fail(node(8))).toThrow(AssertionError);
    expect(() => tally.addFallback(node(9), node(8))).toThrow(AssertionError);
  });
});

describe("a put while its shard moves between machines", () => {
  /** Node 21 is the first node of machine 2. */
  const layout = { machineOf: (id: NodeId) => node(Math.floor(Number.parseInt(id, 16) / 10)) };

  function tallyOf(...sets: readonly (readonly number[])[]): WriteTally {
    const requirements = sets.map((set) => {
      const ids = set.map(node);
      const needed = majorityOf(ids.length);
      const requirement = { owners: ids, groups: [{ owners: ids, needed }], needed };
      const outcome = countingMachines({ ok: true, requirement, strict: false }, layout);
      if (!outcome.ok) throw new Error(outcome.failure.status);
      return outcome.requirement;
    });
    return new WriteTally(requirements);
  }

  test("counts the old and the new owner on one machine each in its own set", () => {
    const tally = tallyOf([11, 21, 31], [12, 21, 31]);
    tally.ack(node(11));
    tally.ack(node(12));
    expect(tally.outcome()).toBe("pending");
    tally.ack(node(21));
    expect(tally.outcome()).toBe("won");
  });

  test("is lost without waiting for a fallback on the only machine that has responded", () => {
    const tally = tallyOf([11, 21, 31], [12, 21, 31]);
    tally.ack(node(11));
    tally.ack(node(12));
    tally.addFallback(node(13), node(21));
    tally.fail(node(21));
    tally.fail(node(31));
    expect(tally.outcome()).toBe("lost");
    tally.ack(node(13));
    expect(tally.outcome()).toBe("lost");
    expect(tally.counts()).toEqual({ primary: 2, fallback: 0, of: 4 });
  });

  test("lets a fallback count beside an owner of the other set only", () => {
    const tally = tallyOf([11, 21, 31], [12, 21, 31]);
    tally.ack(node(12));
    tally.ack(node(21));
    expect(tally.couldCount(node(13), node(31), () => true)).toBe(false);
    expect(tally.couldCount(node(13), node(11), () => true)).toBe(true);
    tally.addFallback(node(13), node(11));
    tally.ack(node(13));
    expect(tally.outcome()).toBe("won");
    expect(tally.counts()).toEqual({ primary: 2, fallback: 1, of: 4 });
  });

  test("counts nodes in a set with two owners on one machine, and machines in the other", () => {
    const tally = tallyOf([11, 12, 21], [11, 21, 31]);
    tally.ack(node(11));
    tally.ack(node(12));
    tally.addFallback(node(13), node(31));
    tally.ack(node(13));
    expect(tally.outcome()).toBe("pending");
    tally.ack(node(31));
    expect(tally.outcome()).toBe("won");
  });

  test("keeps counting a machine through its fallback when its owner's ack is withdrawn", () => {
    const tally = tallyOf([11, 21, 31]);
    tally.addFallback(node(12), node(11));
    for (const id of [11, 12, 21]) tally.ack(node(id));
    tally.withdraw(node(11));
    expect(tally.outcome()).toBe("won");
    expect(tally.counts()).toEqual({ primary: 1, fallback: 1, of: 3 });
  });
});
