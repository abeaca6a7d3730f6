/** Puts and gets where nodes share machines: a machine counts once, and only fallbacks that can count are used. */
import { describe, expect, test } from "bun:test";
import { minimumOf } from "../../../../src/core/records/session.ts";
import { done, found, HintCluster, held, texts } from "../../../support/hint-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const THREE_ACKS = { consistency: { count: 3 } } as const;

/** A machine's members that are not its owner are in the order in which they become fallbacks. */
interface Machine {
  readonly owner: FakeNode;
  readonly others: readonly [FakeNode, FakeNode, ...FakeNode[]];
  readonly all: readonly FakeNode[];
}

/** Each machine is a region, so that the three owners of "k" are on machines a, b and c. `spare` has all other nodes. */
function cluster(machines: number, nodesEach = 3) {
  const labels = Array.from({ length: machines * nodesEach }, (_, at) => `m${at % machines}`);
  const world = new HintCluster(labels, { machines: labels });
  const { owners, others } = world.positions("k");
  const labelOf = (node: FakeNode) => labels[world.nodes.indexOf(node)];
  const [a, b, c] = owners.map((owner) => {
    const onMachine = others.filter((node) => labelOf(node) === labelOf(owner));
    return { owner, others: onMachine, all: [owner, ...onMachine] };
  }) as unknown as [Machine, Machine, Machine];
  const spare = others.filter((node) => owners.every((owner) => labelOf(owner) !== labelOf(node)));
  return { world, a, b, c, spare };
}

function asked(node: FakeNode, kind: "hint" | "read"): string[] {
  return node.sent.filter((sent) => sent.kind === kind).map(({ to }) => to);
}

function idsOf(nodes: readonly (FakeNode | undefined)[]): string[] {
  return nodes.map((node) => node?.id ?? "missing");
}

describe("a machine that is cut off", () => {
  test("acknowledges nothing at quorum, says so at once, and stores no hint", async () => {
    const { world, a, b, c } = cluster(3);
    world.leave(...b.all, ...c.all);
    world.drop = (_from, to) => (world.down.has(to) ? "silence" : "deliver");
    for (const node of a.all) {
      const beforeMs = world.clock.monotonicMs();
      expect(await world.putAt(node, "k", "v")).toMatchObject({
        status: "quorum-not-reached",
        acks: { primary: 1, fallback: 0, of: 3 },
        needed: 2,
      });
      expect(world.clock.monotonicMs() - beforeMs).toBeLessThan(500);
    }
    expect(world.hints("k")).toEqual([]);
  });

  test("counts once if its owner is down too", async () => {
    const { world, a, b, c } = cluster(3);
    world.leave(a.owner, ...b.all, ...c.all);
    for (const node of a.others) {
      expect(await world.putAt(node, "k", "v")).toMatchObject({
        status: "quorum-not-reached",
        acks: { primary: 0, fallback: 1, of: 3 },
      });
    }
  });

  test("counts once if its owner was wrongly believed down, and acknowledges beside its fallback", async () => {
    const { world, a, b, c } = cluster(3);
    world.leave(...b.all, ...c.all);
    world.down.add(a.owner.id);
    expect(await world.putAt(a.others[0], "k", "v")).toMatchObject({
      status: "quorum-not-reached",
      acks: { primary: 1, fallback: 0, of: 3 },
    });
    expect(world.hint(a.others[0], "k", a.owner)).toBeDefined();
  });

  test("has no quorum for a get either, though its owner and a fallback hold the key", async () => {
    const { world, a, b, c } = cluster(3);
    world.leave(a.owner);
    done(await world.putAt(b.owner, "k", "v", THREE_ACKS));
    world.comeBack(a.owner);
    world.leave(...b.all, ...c.all);
    expect(await world.getAt(a.others[0], "k")).toMatchObject({
      status: "quorum-not-reached",
      acks: { primary: 1, fallback: 0, of: 3 },
    });
    await world.getAt(a.owner, "k");
    expect(asked(a.owner, "read").sort()).toEqual(idsOf([b.owner, c.owner]).sort());
  });
});

describe("with one of three machines down", () => {
  test("a put goes to the owners only, and anti-entropy brings it to the absent one", async () => {
    const { world, a, c } = cluster(3);
    world.leave(...c.all);
    expect(done(await world.putAt(a.owner, "k", "v")).acks).toEqual({
      primary: 2,
      fallback: 0,
      of: 3,
    });
    await world.clock.run(world.clock.monotonicMs() + 1_000);
    expect(asked(a.owner, "hint")).toEqual([]);
    world.comeBack(...c.all);
    for (const { trees } of [a.owner, c.owner]) while (trees.step(100));
    const layout = a.owner.replication.membership.layout();
    if (layout === undefined) throw new Error("no layout");
    await world.settle(a.owner.antiEntropy.roundWith(c.owner.id, layout), 600_000);
    expect(held(c.owner, world.key("k").id)).toEqual(["v"]);
  });

  test("w=3 is out of reach", async () => {
    const { world, a, c } = cluster(3);
    world.leave(...c.all);
    expect(await world.putAt(a.owner, "k", "v", THREE_ACKS)).toMatchObject({
      status: "quorum-not-reached",
      acks: { primary: 2, fallback: 0, of: 3 },
    });
  });

  test("a put that is won tries one member of a frozen machine, not all of them", async () => {
    const { world, a, c } = cluster(3, 4);
    world.also = (_from, to) => (c.all.some(({ id }) => id === to) ? "silence" : "deliver");
    done(await world.putAt(a.owner, "k", "v"));
    await world.clock.run(world.clock.monotonicMs() + 5_000);
    expect(asked(a.owner, "hint")).toHaveLength(1);
  });

  test("and another owner down, that owner's machine counts through a fallback, which a get finds", async () => {
    const { world, a, b, c } = cluster(3);
    world.leave(b.owner, ...c.all);
    const acks = { primary: 1, fallback: 1, of: 3 };
    expect(done(await world.putAt(a.owner, "k", "v")).acks).toEqual(acks);
    expect(asked(a.owner, "hint")).toEqual(idsOf([b.others[0]]));
    const got = await world.getAt(a.others[0], "k");
    expect([texts(got), found(got).acks]).toEqual([["v"], acks]);
  });

  test("a hint stays until the owners of W machines have the record", async () => {
    const { world, a, b, c } = cluster(3);
    world.leave(b.owner, ...c.all);
    done(await world.putAt(a.owner, "k", "v"));
    world.comeBack(b.owner);
    world.leave(a.owner);
    await world.handOffFor(5_000);
    expect(world.hints("k")).toHaveLength(1);
    world.comeBack(a.owner, ...c.all);
    await world.handOffFor(5_000);
    expect(world.hints("k")).toEqual([]);
  });
});

describe("the fallback of an owner", () => {
  test("is on its own machine if every machine has an owner", async () => {
    const { world, a, c } = cluster(3);
    world.leave(c.owner);
    const put = done(await world.putAt(a.owner, "k", "v", THREE_ACKS));
    expect(put.acks).toEqual({ primary: 2, fallback: 1, of: 3 });
    expect(asked(a.owner, "hint")).toEqual(idsOf([c.others[0]]));
  });

  test("is replaced by another member of its machine while the quorum needs that machine", async () => {
    const { world, a, c } = cluster(3);
    const silent = idsOf([c.owner, c.others[0]]);
    world.also = (_from, to) => (silent.includes(to) ? "silence" : "deliver");
    done(await world.putAt(a.owner, "k", "v", THREE_ACKS));
    expect(asked(a.owner, "hint")).toEqual(idsOf(c.others));
  });

  test("is on a machine without a copy if there is one, and that machine serves one owner", async () => {
    const { world, a, b, c, spare } = cluster(4);
    world.leave(...b.all, ...c.all);
    done(await world.putAt(a.owner, "k", "v"));
    expect(asked(a.owner, "hint")).toEqual(idsOf([spare[0]]));
    expect(texts(await world.getAt(a.owner, "k"))).toEqual(["v"]);
    expect((await world.putAt(a.owner, "k", "w", THREE_ACKS)).status).toBe("quorum-not-reached");
  });

  test("is on the machine of another missing owner that has taken the spare one", async () => {
    const { world, a, b, c, spare } = cluster(4);
    world.leave(b.owner, ...c.all);
    done(await world.putAt(a.owner, "k", "v", THREE_ACKS));
    expect(asked(a.owner, "hint")).toEqual(idsOf([spare[0], b.others[0]]));
    expect(texts(await world.getAt(a.owner, "k", THREE_ACKS))).toEqual(["v"]);
  });

  test("is the coordinator on its machine if no owner is left, so that each machine counts", async () => {
    const { world, a, b, c } = cluster(3);
    world.leave(a.owner, b.owner, c.owner);
    const put = done(await world.putAt(c.others[0], "k", "v", THREE_ACKS));
    expect(put.acks).toEqual({ primary: 0, fallback: 3, of: 3 });
    for (const { owner, others } of [a, b, c])
      expect(world.hint(others[0], "k", owner)).toBeDefined();
  });

  test("is also the first of its machine if a later one coordinates, so that gets find the write", async () => {
    const { world, a, b, c } = cluster(3, 12);
    world.leave(a.owner, b.owner, ...c.all);
    done(await world.putAt(a.others.at(-1) as FakeNode, "k", "v"));
    await world.clock.run(world.clock.monotonicMs() + 1_000);
    expect(texts(await world.getAt(b.others[1], "k"))).toEqual(["v"]);
  });
});

test("a session finds its write in a hint beside an owner that has responded without it", async () => {
  const { world, a, b, c } = cluster(3);
  world.leave(a.owner, b.owner, ...c.all);
  done(await world.putAt(a.others[0], "k", "v"));
  const record = world.hint(a.others[0], "k", a.owner)?.record;
  if (record === undefined) throw new Error("no hint");
  world.comeBack(a.owner, c.owner);
  world.leave(...b.all);
  const session = { minimum: minimumOf(record), newestStamp: 0 };
  expect(texts(await world.getAt(a.owner, "k", { session }))).toEqual(["v"]);
});

describe("owners that share a machine", () => {
  function oneMachine() {
    const world = new HintCluster(undefined, { machines: ["a", "a", "a", "a", "a", "a"] });
    const { owners, others } = world.positions("k");
    return { world, owners: owners as [FakeNode, FakeNode, FakeNode], beside: others };
  }

  test("count as nodes until their shard has moved", async () => {
    const { world, owners } = oneMachine();
    const put = done(await world.putAt(owners[0], "k", "v", THREE_ACKS));
    expect(put.acks).toEqual({ primary: 3, fallback: 0, of: 3 });
  });

  test("get no fallback from a coordinator on that machine", async () => {
    const { world, owners } = oneMachine();
    world.leave(owners[1], owners[2]);
    expect((await world.putAt(owners[0], "k", "v")).status).toBe("quorum-not-reached");
    expect(world.hints("k")).toEqual([]);
  });

  test("are waited for by its other nodes, which store nothing", async () => {
    const { world, owners, beside } = oneMachine();
    world.leave(...owners);
    for (const node of beside) {
      const refused = { status: "quorum-not-reached", indeterminate: false };
      expect(await world.putAt(node, "k", "v")).toMatchObject(refused);
    }
    expect([beside.length, world.hints("k")]).toEqual([3, []]);
  });
});
