/** Reads while owners are down: how a fallback's response counts. */
import { describe, expect, test } from "bun:test";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import { partitionOf } from "../../../../src/core/base/key.ts";
import { afterWrite, demandOf, NEW_SESSION } from "../../../../src/core/records/session.ts";
import { SqliteError } from "../../../../src/env/sqlite.ts";
import { done, found, HintCluster, held, texts } from "../../../support/hint-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

function cluster() {
  const world = new HintCluster();
  const { owners, others } = world.positions("k");
  const [a, b, c] = owners as [FakeNode, FakeNode, FakeNode];
  const [f, g, h] = others as [FakeNode, FakeNode, FakeNode];
  return { world, owners, a, b, c, f, g, h };
}

const LOST = { status: "quorum-not-reached", indeterminate: false } as const;

describe("a sloppy read", () => {
  test("finds what only a fallback has, and counts it", async () => {
    const { world, a, b, c } = cluster();
    world.leave(b, c);
    done(await world.putAt(a, "k", "v"));
    world.leave(a);
    world.comeBack(b);
    for (const at of [b, ...world.positions("k").others]) {
      const read = await world.getAt(at, "k");
      expect(texts(read)).toEqual(["v"]);
      expect(found(read).acks).toEqual({ primary: 1, fallback: 1, of: 3 });
    }
  });

  test("is served by fallbacks alone when no owner is reachable and they have a value", async () => {
    const { world, owners, f, h } = cluster();
    world.leave(...owners);
    done(await world.putAt(f, "k", "v", { consistency: { count: 3 } }));
    const read = await world.getAt(h, "k");
    expect(texts(read)).toEqual(["v"]);
    expect(found(read).acks).toEqual({ primary: 0, fallback: 2, of: 3 });
  });

  test("is 503, not 404, when no owner responds: fallbacks know of a delete, but not of every write", async () => {
    const { world, owners, f, h } = cluster();
    const deleted = { deleted: true, contentType: "", metadata: "" } as const;
    world.leave(...owners);
    done(await world.putAt(f, "k", "", { ...deleted, consistency: { count: 3 } }));
    expect(await world.getAt(h, "k")).toMatchObject({ ...LOST, acks: { primary: 0, fallback: 2 } });
    world.comeBack(owners[0] as FakeNode);
    expect(found(await world.getAt(h, "k")).chosen).toEqual([]);
  });

  test("never counts that a fallback has nothing", async () => {
    const { world, a, b, c, f } = cluster();
    world.leave(b, c);
    expect(await world.getAt(a, "k")).toMatchObject({ ...LOST, acks: { primary: 1, fallback: 0 } });
    expect(await world.getAt(f, "k")).toMatchObject({ ...LOST, acks: { primary: 1, fallback: 0 } });
  });

  test("fails before its deadline once it cannot succeed", async () => {
    const { world, a, b, c } = cluster();
    world.down.add(b.id).add(c.id);
    world.also = (_from, to) => (to === b.id || to === c.id ? "silence" : "deliver");
    const beforeMs = world.clock.monotonicMs();
    expect(await world.getAt(a, "k")).toMatchObject(LOST);
    expect(world.clock.monotonicMs() - beforeMs).toBeLessThan(500);
  });

  test("asks no fallback while the owners are healthy", async () => {
    const { world, a, f } = cluster();
    done(await world.putAt(a, "k", "v"));
    const before = f.sent.length;
    await world.getAt(f, "k");
    const { owners } = world.positions("k");
    for (const { to } of f.sent.slice(before)) expect(owners.map(({ id }) => id)).toContain(to);
  });

  test("asks a fallback when its owners keep silent", async () => {
    const { world, a, b, c, f } = cluster();
    world.leave(b, c);
    done(await world.putAt(a, "k", "v"));
    world.comeBack(b, c);
    world.also = (_from, to) => (to === b.id || to === c.id ? "silence" : "deliver");
    const beforeMs = world.clock.monotonicMs();
    expect(found(await world.getAt(f, "k")).acks).toEqual({ primary: 1, fallback: 1, of: 3 });
    expect(world.clock.monotonicMs() - beforeMs).toBeLessThan(600);
  });

  test("repairs the live owners with what it found at a fallback", async () => {
    const { world, a, b, c } = cluster();
    world.leave(b, c);
    done(await world.putAt(a, "k", "v"));
    world.leave(a);
    world.comeBack(b);
    await world.getAt(b, "k");
    await world.settle(b.coordinator.idle());
    expect(held(b, world.key("k").id)).toEqual(["v"]);
  });

  test("fetches a large value from the fallback that alone has it", async () => {
    const { world, owners, f, g } = cluster();
    const value = "v".repeat(5_000);
    world.leave(...owners);
    done(await world.putAt(f, "k", value, { consistency: { level: "one" } }));
    world.comeBack(owners[0] as FakeNode);
    expect(texts(await world.getAt(g, "k"))).toEqual([value]);
  });

  test("waits for the hint's commit before it shows it", async () => {
    const { world, owners, f, g } = cluster();
    world.leave(...owners);
    f.store.autoCommit = false;
    const one = { consistency: { level: "one" } } as const;
    const put = f.coordinator.put(world.putRequest("k", "v", one));
    let ended = false;
    const read = Promise.resolve(g.coordinator.get(world.getRequest("k", one)));
    void read.then(() => {
      ended = true;
    });
    await world.clock.run(world.clock.monotonicMs() + 100);
    expect(ended).toBe(false);
    f.store.commit();
    expect(texts(await world.settle(read))).toEqual(["v"]);
    done(await world.settle(put));
  });

  test("fails cleanly when this node cannot read its own hints", async () => {
    for (const ownersDo of ["refuse", "silence"] as const) {
      const { world, owners, a, f } = cluster();
      world.leave(a);
      done(await world.putAt(f, "k", "v", { consistency: { count: 3 } }));
      world.comeBack(a);
      f.store.sideRowsOf = () => {
        throw new SqliteError("corrupt", "database disk image is malformed");
      };
      const isOwner = (id: NodeId) => owners.some((owner) => owner.id === id);
      world.also = (_from, to, kind) => (kind === "read" && isOwner(to) ? ownersDo : "deliver");
      expect(await world.getAt(f, "k")).toMatchObject(LOST);
    }
  });
});

describe("where owners are pinned to regions, of which the first has many members", () => {
  function pinned() {
    const eu = Array.from({ length: 12 }, () => "eu");
    const world = new HintCluster([...eu, "us", "us", "us"], {
      policy: { regions: { eu: 1, us: 1 } },
    });
    const { owners } = world.positions("k");
    const [atEu, atUs] = owners as [FakeNode, FakeNode];
    const layout = world.node(0).replication.membership.layout();
    const { hash } = world.key("k");
    const partition = partitionOf(hash, layout?.partitions ?? 0);
    const [first, second] = layout?.fallbacks("default", partition, atUs.id) ?? [];
    return {
      world,
      atEu,
      atUs,
      first: world.byId(first as NodeId),
      hash,
      second: world.byId(second as NodeId),
    };
  }

  test("a sloppy read finds the fallback that took the put in the other", async () => {
    const { world, atEu, atUs, first, second } = pinned();
    world.leave(atEu, atUs);
    done(await world.putAt(second, "k", "v"));
    expect(texts(await world.getAt(first, "k"))).toEqual(["v"]);
  });

  test("a session finds what it wrote with a fallback in the other", async () => {
    const { world, atEu, atUs, hash, second } = pinned();
    world.leave(atUs);
    world.also = (_from, _to, kind) => (kind === "read" ? "deliver" : "refuse");
    const put = done(await world.putAt(second, "k", "v", { consistency: { level: "one" } }));
    const written = { ...put, deleted: false, expiresAtMs: 0, context: null };
    const session = demandOf(afterWrite(NEW_SESSION, hash, written, 0), hash);
    const read = await world.getAt(atEu, "k", {
      consistency: { level: "one" },
      sloppy: false,
      session,
    });
    expect(texts(read)).toEqual(["v"]);
  });
});

describe("a strict read", () => {
  test("asks no fallback and counts none", async () => {
    const { world, a, b, c, f } = cluster();
    world.leave(b, c);
    done(await world.putAt(a, "k", "v"));
    const before = f.sent.length;
    for (const options of [{ sloppy: false }, { consistency: { level: "all" } }] as const) {
      expect(await world.getAt(f, "k", options)).toMatchObject({
        ...LOST,
        acks: { primary: 1, fallback: 0, of: 3 },
      });
    }
    const { others } = world.positions("k");
    for (const { to } of f.sent.slice(before)) expect(others.map(({ id }) => id)).not.toContain(to);
  });

  test("of a session that has seen more asks the fallbacks, and still does not count them", async () => {
    const { world, a, b, c, f } = cluster();
    world.leave(b, c);
    const put = done(await world.putAt(a, "k", "v"));
    world.leave(a);
    world.comeBack(b, c);
    const session = {
      newestStamp: put.stamp,
      minimum: { dots: [put.dot], goneFromMs: null },
    };
    expect(found(await world.getAt(f, "k", { sloppy: false })).chosen).toEqual([]);
    const read = await world.getAt(f, "k", { sloppy: false, session });
    expect(texts(read)).toEqual(["v"]);
    expect(found(read).acks).toEqual({ primary: 2, fallback: 0, of: 3 });
  });
});

describe("the vote", () => {
  test("ignores which owner a fallback replaces", async () => {
    const { world, owners, a, b, c, f } = cluster();
    world.leave(...owners);
    done(await world.putAt(f, "k", "older", { consistency: { level: "one" } }));
    world.comeBack(...owners);
    // A strict write that a and b have acknowledged: c has missed it, and a goes away.
    world.also = (_from, to, kind) => (to === c.id && kind === "write" ? "refuse" : "deliver");
    done(await world.putAt(b, "k", "newer", { sloppy: false }));
    world.leave(a);
    const read = await world.getAt(c, "k", { consistency: { count: 3 } });
    expect(found(read).acks).toEqual({ primary: 2, fallback: 1, of: 3 });
    // If f's response counted as a's, "newer" would be held by one of three, and outvoted.
    expect(texts(read)).toEqual(["newer"]);
  });
});
