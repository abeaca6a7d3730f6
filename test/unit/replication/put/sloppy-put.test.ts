/** Puts while owners are down: which nodes become fallbacks, and which acks count. */
import { describe, expect, test } from "bun:test";
import {
  type MessageContext,
  PeerError,
  type WireFields,
} from "../../../../src/cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import { singleTimes } from "../../../../src/replication/routing/single-times.ts";
import { done, HintCluster, valuesOf } from "../../../support/hint-cluster.ts";
import { peerMeasurements } from "../../../support/peer-measurements.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

/** How a node sees its peers for a few hundred requests after it has stalled. */
const afterAStall = peerMeasurements({ latencyMs: () => 30_000, medianMs: () => 1 });

const THREE_ACKS = { consistency: { count: 3 } } as const;

function cluster(options: ConstructorParameters<typeof HintCluster>[1] = {}) {
  const world = new HintCluster(undefined, options);
  const { owners, others } = world.positions("k");
  const [a, b, c] = owners as [FakeNode, FakeNode, FakeNode];
  const [f, g, h] = others as [FakeNode, FakeNode, FakeNode];
  return { world, a, b, c, f, g, h };
}

function sentHints(node: FakeNode): string[] {
  return node.sent.filter(({ kind }) => kind === "hint").map(({ to }) => to);
}

/** Makes the node refuse writes as overloaded. */
function overload(node: FakeNode): void {
  Object.assign(node.handlers, {
    write: () => {
      throw new PeerError("refused", "overloaded", "too much to do");
    },
  });
}

describe("an owner that is down", () => {
  test("falls back to the next node on the ring, which keeps the full record as a hint", async () => {
    const { world, a, c, f } = cluster();
    world.leave(c);
    const put = done(await world.putAt(a, "k", "v", THREE_ACKS));
    expect(put.acks).toEqual({ primary: 2, fallback: 1, of: 3 });
    const hint = world.hint(f, "k", c);
    expect(valuesOf(hint?.record.siblings ?? [])).toEqual(["v"]);
    expect(hint?.minted).toBeNull();
    expect(world.neededBy(hint)).toBe(3);
    expect(f.store.rows.size).toBe(0);
    expect(f.replication.hints.usage()).toMatchObject({ count: 1 });
    expect(a.replication.counters.hintsSent).toBe(1);
  });

  test("is still sent the write: the belief that it is gone may be wrong", async () => {
    const { world, a, c } = cluster();
    world.down.add(c.id);
    const put = done(await world.putAt(a, "k", "v", THREE_ACKS));
    expect(put.acks.primary + put.acks.fallback).toBeGreaterThanOrEqual(3);
    expect(c.store.rows.size).toBe(1);
  });

  test("counts when it is up after all, as it may be for a node that has just started", async () => {
    for (const options of [{}, { sloppy: false }]) {
      const { world, a, b, c, f, g, h } = cluster();
      for (const { id } of [b, c, f, g, h]) world.down.add(id);
      const put = done(await world.putAt(a, "k", "v", options));
      expect(put.acks).toEqual({ primary: 2, fallback: 0, of: 3 });
    }
  });

  test("that is gone is not waited for longer than patience", async () => {
    const { world, a, b, c, f, g, h } = cluster();
    for (const { id } of [b, c, f, g, h]) world.down.add(id);
    world.also = () => "silence";
    const beforeMs = world.clock.monotonicMs();
    expect((await world.putAt(a, "k", "v")).status).toBe("quorum-not-reached");
    expect(world.clock.monotonicMs() - beforeMs).toBeLessThan(500);
  });

  test("does not keep W from being reached while fallbacks are there", async () => {
    const { world, a, b, c } = cluster();
    world.leave(b, c);
    expect(done(await world.putAt(a, "k", "v")).acks).toEqual({ primary: 1, fallback: 1, of: 3 });
  });

  test("that refuses the connection gets a fallback as soon as it does", async () => {
    const { world, a, b, c } = cluster();
    world.also = (_from, to) => (to === b.id || to === c.id ? "refuse" : "deliver");
    const beforeMs = world.clock.monotonicMs();
    expect(done(await world.putAt(a, "k", "v")).acks).toEqual({ primary: 1, fallback: 1, of: 3 });
    expect(world.clock.monotonicMs() - beforeMs).toBeLessThan(20);
  });

  test("has its hints merged, one row for each target and key", async () => {
    const { world, a, b, c, f } = cluster();
    world.leave(c);
    done(await world.putAt(a, "k", "v", THREE_ACKS));
    const seen = done(await world.putAt(b, "k", "w", THREE_ACKS));
    expect(seen.liveSiblings).toBe(1);
    expect(valuesOf(world.hint(f, "k", c)?.record.siblings ?? [])).toEqual(["w"]);
    expect(f.replication.hints.usage().count).toBe(1);
  });
});

describe("hints for one target", () => {
  test("are merged, and concurrent writes become siblings", async () => {
    const { world, a, b, c, f } = cluster();
    world.leave(c);
    world.also = (_from, to, kind) =>
      kind === "write" && (to === a.id || to === b.id) ? "refuse" : "deliver";
    done(await world.putAt(a, "k", "v"));
    done(await world.putAt(b, "k", "w"));
    await world.clock.run(world.clock.monotonicMs() + 100);
    expect(valuesOf(world.hint(f, "k", c)?.record.siblings ?? [])).toEqual(["v", "w"]);
  });
});

describe("an owner that keeps silent", () => {
  test("gets a fallback in addition after patience, and not before", async () => {
    const { world, a, b, c } = cluster();
    world.also = (_from, to) => (to === b.id || to === c.id ? "silence" : "deliver");
    const beforeMs = world.clock.monotonicMs();
    const put = a.coordinator.put(world.putRequest("k", "v"));
    await world.clock.run(beforeMs + 140);
    expect(sentHints(a)).toEqual([]);
    expect(done(await world.settle(put)).acks).toEqual({ primary: 1, fallback: 1, of: 3 });
    expect(sentHints(a)).toHaveLength(2);
    expect(world.clock.monotonicMs() - beforeMs).toBeLessThan(250);
  });

  test("that is known to be slow is given its time", async () => {
    const { world, a, b, c } = cluster();
    Object.assign(a.replication.peerTimes, { patienceMs: () => 400 });
    world.also = (_from, to) => (to === b.id || to === c.id ? "silence" : "deliver");
    const beforeMs = world.clock.monotonicMs();
    done(await world.putAt(a, "k", "v"));
    expect(world.clock.monotonicMs() - beforeMs).toBeGreaterThanOrEqual(400);
  });

  test("is waited for at most half of the put's timeout", async () => {
    const { world, a, b, c } = cluster();
    Object.assign(a.replication.peerTimes, singleTimes(afterAStall));
    world.also = (_from, to) => (to === b.id || to === c.id ? "silence" : "deliver");
    const beforeMs = world.clock.monotonicMs();
    const put = a.coordinator.put(world.putRequest("k", "v", { timeoutMs: 800 }));
    await world.clock.run(beforeMs + 399);
    expect(sentHints(a)).toEqual([]);
    expect(done(await world.settle(put)).acks).toEqual({ primary: 1, fallback: 1, of: 3 });
  });

  test("gets it even when the put succeeds without it", async () => {
    const { world, a, c, f } = cluster();
    world.also = (_from, to) => (to === c.id ? "silence" : "deliver");
    expect(done(await world.putAt(a, "k", "v")).acks).toEqual({ primary: 2, fallback: 0, of: 3 });
    expect(world.hints("k")).toEqual([]);
    await world.clock.run(world.clock.monotonicMs() + 300);
    expect(world.hint(f, "k", c)).toBeDefined();
    expect(sentHints(a)).toHaveLength(1);
  });

  test("counts when it responds late, although a fallback was asked meanwhile", async () => {
    const { world, a, b, c, f, g, h } = cluster();
    const write = b.handlers.write;
    Object.assign(b.handlers, {
      write: async (...args: Parameters<NonNullable<typeof write>>) => {
        await new Promise<void>((resolve) => world.clock.after(400, resolve));
        return write?.(...args);
      },
    });
    world.leave(c);
    world.also = (_from, to) => (to === g.id || to === h.id ? "refuse" : "deliver");
    const put = done(await world.putAt(a, "k", "v", THREE_ACKS));
    expect(put.acks).toEqual({ primary: 2, fallback: 1, of: 3 });
    expect(sentHints(a)).toEqual([f.id, g.id, h.id]);
  });

  test("gets yet another fallback when the first one is silent too", async () => {
    const { world, a, b, c, f, g } = cluster();
    world.leave(c);
    world.also = (_from, to) => ([b.id, f.id, g.id].includes(to) ? "silence" : "deliver");
    const put = done(await world.putAt(a, "k", "v"));
    expect(put.acks).toEqual({ primary: 1, fallback: 1, of: 3 });
  });
});

describe("a node that reaches no peer, but believes that all are up", () => {
  const ONE = { consistency: { count: 1 } } as const;

  test("keeps hints for the owners that do not respond, and shows the write", async () => {
    const { world, f, a } = cluster();
    world.also = (from, to) => (from === f.id || to === f.id ? "silence" : "deliver");
    const first = await world.putAt(f, "k", "v", ONE);
    expect(first).toMatchObject({ status: "quorum-not-reached", indeterminate: true });
    Object.assign(f.replication.peerTimes, { isSilent: (node: string) => node !== f.id });
    expect(done(await world.putAt(f, "k", "w", ONE)).acks).toEqual({
      primary: 0,
      fallback: 1,
      of: 3,
    });
    expect(valuesOf(world.hint(f, "k", a)?.record.siblings ?? [])).toEqual(["w"]);
    const found = await world.getAt(f, "k", ONE);
    expect(valuesOf(found.status === "ok" ? found.chosen : [])).toEqual(["w"]);
    // A request that needs owners waits for them, and then reports that there were none.
    const strict = await world.putAt(f, "k", "x", { ...ONE, sloppy: false });
    expect(strict.status).toBe("quorum-not-reached");
  });

  test("goes to the owner that does respond", async () => {
    const { world, f, a, b, c } = cluster();
    Object.assign(f.replication.peerTimes, {
      isSilent: (node: string) => node === a.id || node === b.id,
    });
    expect(done(await world.putAt(f, "k", "v", ONE)).acks.primary).toBeGreaterThan(0);
    expect(f.sent.filter(({ kind }) => kind === "forward").map(({ to }) => to)).toEqual([c.id]);
  });
});

test("an owner to which the put looks too old, because its clock has leapt, leaves it to another one", async () => {
  const { world, f, a, b, c } = cluster();
  const tooOld: NodeId[] = [];
  for (const { id, handlers, replication } of [a, b, c]) {
    const { forward } = handlers;
    const leapt = (fields: WireFields, context: MessageContext) => {
      const ageMs = tooOld.length === 0 ? 20_000 : 0;
      if (ageMs > 0) tooOld.push(id);
      const diesMs = world.clock.monotonicMs() + replication.lifeMs - ageMs;
      return forward?.(fields, { ...context, diesMs });
    };
    Object.assign(handlers, { forward: leapt });
  }
  expect(done(await world.putAt(f, "k", "v")).acks.primary).toBeGreaterThan(1);
  const asked = f.sent.filter(({ kind }) => kind === "forward").map(({ to }) => to);
  expect(asked).toHaveLength(2);
  expect(asked[0]).toBe(tooOld[0] as NodeId);
});

describe("an overloaded owner", () => {
  test("gets no fallback while W is in reach without it", async () => {
    const { world, a, c } = cluster();
    overload(c);
    expect(done(await world.putAt(a, "k", "v")).acks).toEqual({ primary: 2, fallback: 0, of: 3 });
    await world.clock.run(world.clock.monotonicMs() + 1_000);
    expect(sentHints(a)).toEqual([]);
  });

  test("gets one when W would otherwise be out of reach", async () => {
    const { world, a, b, c } = cluster();
    overload(b);
    overload(c);
    expect(done(await world.putAt(a, "k", "v")).acks).toEqual({ primary: 1, fallback: 1, of: 3 });
    expect(sentHints(a)).toHaveLength(1);
  });
});

describe("a strict put", () => {
  for (const [name, options] of Object.entries({
    "sloppy=false": { sloppy: false },
    "consistency=all": { consistency: { level: "all" } },
    "consistency=each-quorum": { consistency: { level: "each-quorum" } },
  } as const)) {
    test(`with ${name} sends nothing to a fallback, whichever owner is down`, async () => {
      const { world, a, b, c } = cluster();
      world.leave(b);
      world.also = (_from, to) => (to === c.id ? "silence" : "deliver");
      expect(await world.putAt(a, "k", "v", options)).toMatchObject({
        status: "quorum-not-reached",
        indeterminate: true,
        acks: { primary: 1, fallback: 0, of: 3 },
      });
      expect(sentHints(a)).toEqual([]);
      const [sibling] = a.store.rows.get(world.key("k").id)?.record.siblings ?? [];
      expect(sibling?.sloppy).toBe(false);
    });
  }

  test("is not coordinated by a fallback", async () => {
    const { world, a, b, c, f } = cluster();
    world.leave(a, b, c);
    expect(await world.putAt(f, "k", "v", { sloppy: false })).toMatchObject({
      status: "quorum-not-reached",
      indeterminate: false,
    });
    expect(world.hints("k")).toEqual([]);
  });
});

describe("a fallback", () => {
  test("acknowledges only what is durable", async () => {
    const { world, a, b, c, f } = cluster();
    world.leave(b, c);
    f.store.autoCommit = false;
    world.also = (_from, to) =>
      world.positions("k").others.indexOf(world.byId(to)) > 0 ? "refuse" : "deliver";
    let ended = false;
    const put = a.coordinator.put(world.putRequest("k", "v")).then((outcome) => {
      ended = true;
      return outcome;
    });
    await world.clock.run(world.clock.monotonicMs() + 100);
    expect(world.hint(f, "k", b)).toBeDefined();
    expect(ended).toBe(false);
    f.store.commit();
    expect(done(await world.settle(put)).acks.fallback).toBe(1);
  });

  test("whose budget is used up refuses new hints, and the next one on the ring is asked", async () => {
    const { world, a, c, f, g } = cluster({ hintBytesMax: 10 });
    world.leave(c);
    done(await world.putAt(a, "k", "0123456789", THREE_ACKS));
    expect(f.replication.hints.isFull).toBe(true);
    const before = world.hint(f, "k", c)?.sequence;
    done(await world.putAt(a, "k", "another", THREE_ACKS));
    expect(world.hint(f, "k", c)?.sequence).toBe(before);
    expect(valuesOf(world.hint(g, "k", c)?.record.siblings ?? [])).toEqual(["another"]);
    expect(f.replication.counters.hintsRefused).toBe(1);
  });

  test("of a slot that its policy pins to a region is in that region", async () => {
    const regions = ["eu", "eu", "us", "us", "us", "eu"];
    const world = new HintCluster(regions, { policy: { regions: { eu: 2, us: 1 } } });
    const { owners } = world.positions("k");
    const regionOf = (node: FakeNode) => node.replication.region as string;
    for (const gone of owners) {
      const from = owners.find((owner) => owner !== gone) as FakeNode;
      world.leave(gone);
      await world.putAt(from, "k", "v", THREE_ACKS);
      const keeper = world.nodes.find((node) => world.hint(node, "k", gone) !== undefined);
      expect(keeper === undefined ? "nobody" : regionOf(keeper)).toBe(regionOf(gone));
      world.comeBack(gone);
    }
  });

  test("of another region than the slot is pinned to refuses the write", async () => {
    const regions = ["eu", "eu", "us", "us", "us", "eu"];
    const world = new HintCluster(regions, { policy: { regions: { eu: 2, us: 1 } } });
    const { owners } = world.positions("k");
    const [eu] = owners.filter((owner) => owner.replication.region === ("eu" as never));
    const us = world.nodes.find(
      (node) => !owners.includes(node) && node.replication.region === ("us" as never),
    );
    if (eu === undefined || us === undefined) throw new Error("no such nodes");
    // As from a node that does not know better.
    world.leave(eu);
    const from = owners.find((owner) => owner !== eu) as FakeNode;
    await world.putAt(from, "k", "v", THREE_ACKS);
    const sent = from.sent.find(({ kind }) => kind === "hint");
    if (sent === undefined) throw new Error("no hint was sent");
    const context = { from: from.id, timeoutMs: 1_000, diesMs: Number.POSITIVE_INFINITY };
    expect(() => us.handlers.hint?.(sent.fields, context)).toThrow(/is no owner/);
  });
});
