/** Hinted handoff: custody, delivery, and when a hint may be dropped. */

import { describe, expect, test } from "bun:test";
import { HINT_AGE_MAX_MS } from "../../../../src/core/base/limits.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import { stableOwners } from "../../../../src/core/layout/shard-owners.ts";
import type { Clock } from "../../../../src/env/clock.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { handoffWorker } from "../../../../src/replication/handoff/handoff.ts";
import { hintSideTable } from "../../../../src/replication/replica/hint-rows.ts";
import { done, HintCluster, held, valuesOf } from "../../../support/hint-cluster.ts";
import { withMembers } from "../../../support/layout-at-once.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const ONE = { consistency: { level: "one" } } as const;
const THREE_ACKS = { consistency: { count: 3 } } as const;

function cluster(options: ConstructorParameters<typeof HintCluster>[1] = {}) {
  const world = new HintCluster(undefined, options);
  const { owners, others } = world.positions("k");
  const [a, b, c] = owners as [FakeNode, FakeNode, FakeNode];
  const [f, g] = others as [FakeNode, FakeNode];
  const { id } = world.key("k");
  return { world, owners, a, b, c, f, g, id };
}

/** c was away when "v" was put with W = 2; f keeps it. */
async function withHint(options: ConstructorParameters<typeof HintCluster>[1] = {}) {
  const made = cluster(options);
  made.world.leave(made.c);
  done(await made.world.putAt(made.a, "k", "v"));
  await made.world.clock.run(made.world.clock.monotonicMs() + 100);
  expect(made.world.hint(made.f, "k", made.c)).toBeDefined();
  return made;
}

describe("a hint whose target comes back", () => {
  test("is delivered, and dropped when the target and as many owners as W have it", async () => {
    const { world, c, f, id } = await withHint();
    world.comeBack(c);
    await world.handOff(f);
    expect(held(c, id)).toEqual(["v"]);
    expect(world.hints("k")).toEqual([]);
    expect(f.replication.hints.usage()).toEqual({ count: 0, bytes: 0 });
    expect(f.replication.counters).toMatchObject({ hintsDelivered: 1, custodiesEnded: 1 });
  });

  test("is not sent if it was rolled back during the scan, although a newer one is durable", async () => {
    const { world, c, f } = await withHint();
    const hint = world.hint(f, "k", c);
    if (hint === undefined) throw new Error("no hint");
    f.store.setSideRow(hint.sideTable, world.key("newer"), hint.record, hint.minted, hint.note);
    world.comeBack(c);
    const { scheduler } = f.replication;
    const run = scheduler.run.bind(scheduler);
    scheduler.run = (work, slice) => run(work, (_rows, isOver) => slice(1, isOver));
    f.store.whenDurable = (sequence) =>
      sequence === hint.sequence ? Promise.reject(new DiskFullError("full")) : Promise.resolve();
    const sentBefore = f.sent.length;
    expect(await world.settle(handoffWorker(f.replication).step())).toBeGreaterThan(0);
    expect(f.sent).toHaveLength(sentBefore);
  });

  test("is not sent before its commit: its dot may be reused by another write", async () => {
    const { world, c, f, id } = await withHint();
    const hint = world.hint(f, "k", c);
    if (hint === undefined) throw new Error("no hint");
    const { sideTable, key, record, minted, note } = hint;
    world.comeBack(c);
    f.store.autoCommit = false;
    f.store.setSideRow(sideTable, key, record, minted, note);
    const step = handoffWorker(f.replication).step();
    await world.clock.run(world.clock.monotonicMs() + 1_000);
    expect(held(c, id)).toEqual([]);
    f.store.rollback();
    f.store.autoCommit = true;
    expect(await step).toBeGreaterThan(0);
    // The hint as it was before that commit batch.
    f.store.setSideRow(sideTable, key, record, minted, note);
    await world.handOff(f);
    expect(held(c, id)).toEqual(["v"]);
  });

  test("is delivered by a process that knows nothing but its rows", async () => {
    const { world, c, f, id } = await withHint();
    await world.handOff(f);
    world.comeBack(c);
    await world.handOff(f, "fresh");
    expect(held(c, id)).toEqual(["v"]);
    expect(world.hints("k")).toEqual([]);
  });

  test("gets enough time to send a large value over a slow link", async () => {
    const { world, a, c, f } = await withHint();
    const megabytes = 10;
    done(await world.putAt(a, "k", "v".repeat(megabytes * 1_000_000)));
    await world.clock.run(world.clock.monotonicMs() + 100);
    world.comeBack(c);
    await world.handOff(f);
    const write = f.sent.findLast(({ to, kind }) => to === c.id && kind === "write");
    expect(write?.timeoutMs).toBeGreaterThan(megabytes * 1_000);
  });

  test("stays when the response is lost, and is dropped after the next one", async () => {
    const { world, c, f, id } = await withHint();
    world.comeBack(c);
    world.also = (_from, to, kind) => (to === c.id && kind === "write" ? "lose-answer" : "deliver");
    await world.handOff(f);
    expect(held(c, id)).toEqual(["v"]);
    expect(world.hint(f, "k", c)).toBeDefined();
    world.also = () => "deliver";
    await world.handOffFor(3_000);
    expect(world.hints("k")).toEqual([]);
  });

  test("is not acknowledged, and stays, until the target's commit", async () => {
    const { world, c, f } = await withHint();
    world.comeBack(c);
    c.store.autoCommit = false;
    const step = world.handOff(f);
    world.clock.after(200, () => {
      expect(world.hint(f, "k", c)).toBeDefined();
      c.store.commit();
    });
    await step;
    expect(world.hints("k")).toEqual([]);
  });

  test("is delivered although another side table's name is corrupt, which is logged once", async () => {
    const { world, c, f, id } = await withHint();
    const lines: string[] = [];
    const { logger } = f.replication.env;
    Object.assign(logger, { error: (event: string) => lines.push(event) });
    const other = world.key("other");
    const record = { context: [], siblings: [] };
    const rotten = `hint/${"0".repeat(31)}\u0001`;
    f.store.setSideRow(rotten, other, record, null, new Uint8Array(0));
    expect(f.replication.hints.targets(other)).toEqual([]);
    world.comeBack(c);
    await world.handOffFor(3_000);
    expect(held(c, id)).toEqual(["v"]);
    expect(world.hints("k")).toEqual([]);
    expect([...f.store.sideTableUsage().keys()]).toEqual([rotten]);
    expect(lines).toEqual(["hint-shelf-rotten"]);
  });

  test("is delivered although the rows of another side table cannot be read", async () => {
    const { world, b, c, f, id } = await withHint();
    const broken = hintSideTable(b.id);
    f.store.setSideRow(
      broken,
      world.key("other"),
      { context: [], siblings: [] },
      null,
      new Uint8Array(0),
    );
    const { scanSideTable } = f.store;
    let failures = 0;
    f.store.scanSideTable = (sideTable, after, limit) => {
      if (sideTable !== broken) return scanSideTable.call(f.store, sideTable, after, limit);
      failures++;
      throw new Error("malformed");
    };
    world.comeBack(c);
    const worker = handoffWorker(f.replication);
    for (let i = 0; i < 10; i++) {
      await world.settle(worker.step().catch(() => 0));
      await world.clock.run(world.clock.monotonicMs() + 1_000);
    }
    expect(failures).toBeGreaterThan(1);
    expect(held(c, id)).toEqual(["v"]);
    expect(world.hints("k")).toEqual([]);
  });

  test("stays when something was merged into it meanwhile: no response covers that", async () => {
    const { world, a, c, f, id } = await withHint();
    const write = c.handlers.write;
    Object.assign(c.handlers, {
      write: (...args: Parameters<NonNullable<typeof write>>) => {
        const newer = f.replication.hints.keep(
          world.key("k"),
          c.id,
          a.store.rows.get(id)?.record ?? { context: [], siblings: [] },
          3,
        );
        expect(newer).not.toBeNull();
        return write?.(...args);
      },
    });
    world.comeBack(c);
    await world.handOff(f);
    expect(held(c, id)).toEqual(["v"]);
    expect(world.neededBy(world.hint(f, "k", c))).toBe(3);
    Object.assign(c.handlers, { write });
    await world.handOffFor(3_000);
    expect(world.hints("k")).toEqual([]);
  });

  test("is kept in custody while fewer owners than W have it", async () => {
    const { world, owners, a, b, c, f, id } = cluster();
    world.leave(...owners);
    done(await world.putAt(f, "k", "v"));
    await world.clock.run(world.clock.monotonicMs() + 100);
    const own = world.hint(f, "k", a);
    expect(world.neededBy(own)).toBe(2);
    world.comeBack(a);
    await world.handOffFor(3_000);
    expect(held(a, id)).toEqual(["v"]);
    expect(world.hint(f, "k", a)).toBeDefined();
    expect(f.replication.counters.custodiesEnded).toBe(0);
    // The target is sent the hint once, and only asked after that.
    const writes = f.sent.filter(({ to, kind }) => to === a.id && kind === "write");
    expect(writes).toHaveLength(2);
    world.comeBack(b);
    await world.handOffFor(3_000);
    expect(world.hint(f, "k", a)).toBeUndefined();
    world.comeBack(c);
    await world.handOffFor(25_000);
    expect(world.hints("k")).toEqual([]);
    for (const owner of [a, b, c]) expect(held(owner, id)).toEqual(["v"]);
  });

  test("merges with the hints of other fallbacks into one record", async () => {
    const { world, owners, f, g, id } = cluster();
    world.leave(...owners);
    world.also = (_from, _to, kind) => (kind === "hint" ? "refuse" : "deliver");
    done(await world.putAt(f, "k", "one", ONE));
    done(await world.putAt(g, "k", "two", ONE));
    world.also = () => "deliver";
    world.comeBack(...owners);
    await world.handOffFor(3_000);
    expect(world.hints("k")).toEqual([]);
    // W was one: the other owners get it from this one, by anti-entropy.
    expect(held(owners[0] as FakeNode, id)).toEqual(["one", "two"]);
  });
});

describe("while its target is down", () => {
  test("a hint is pushed to any owner that can be reached", async () => {
    const { world, owners, b, f, g, id } = cluster();
    world.leave(...owners);
    done(await world.putAt(f, "k", "v"));
    await world.clock.run(world.clock.monotonicMs() + 100);
    world.comeBack(b);
    for (const keeper of [f, g]) await world.handOff(keeper);
    expect(held(b, id)).toEqual(["v"]);
    expect(world.hints("k").length).toBeGreaterThanOrEqual(2);
  });

  test("owners that have it already are asked, not sent it again", async () => {
    const { world, f } = await withHint();
    const before = f.sent.length;
    await world.handOff(f);
    expect(f.sent.slice(before).map(({ kind }) => kind)).toEqual(["held", "held"]);
    expect(f.replication.counters.custodiesEnded).toBe(1);
    await world.clock.run(world.clock.monotonicMs() + 60_000);
    const asked = f.sent.length;
    await world.handOff(f);
    expect(f.sent.length).toBe(asked);
  });

  test("an owner that has only a hint of it, and no row, does not hold it", async () => {
    const { world, owners, a, b, c, f, id } = cluster();
    world.leave(...owners);
    done(await world.putAt(f, "k", "v", ONE));
    const { record } = world.hint(f, "k", a) ?? { record: { context: [], siblings: [] } };
    // From a time when it was no owner.
    b.replication.hints.keep(world.key("k"), c.id, record, 1);
    world.comeBack(b);
    await world.handOff(f);
    expect(held(b, id)).toEqual(["v"]);
  });

  test("a database that another response shows to be gone holds nothing", async () => {
    const { world, a, b, f } = await withHint();
    let hasAnswered = (): void => undefined;
    const answered = new Promise<void>((resolve) => {
      hasAnswered = resolve;
    });
    const [atA, atB] = [a.handlers.held, b.handlers.held];
    type Args = Parameters<NonNullable<typeof atA>>;
    Object.assign(a.handlers, {
      held: async (...args: Args) => {
        const response = await atA?.(...args);
        a.replication.actors.raise();
        b.replication.actors.learn(a.id, a.replication.actors.own);
        hasAnswered();
        return response;
      },
    });
    Object.assign(b.handlers, {
      held: (...args: Args) => answered.then(() => atB?.(...args)),
    });
    await world.handOff(f);
    expect(f.sent.filter(({ kind }) => kind === "held")).toHaveLength(2);
    expect(f.replication.counters.custodiesEnded).toBe(0);
  });

  test("an old hint is left to anti-entropy when W owners have it", async () => {
    const { world, c, f } = await withHint();
    await world.handOff(f);
    await world.clock.run(world.clock.monotonicMs() + HINT_AGE_MAX_MS - 60_000);
    await world.handOff(f);
    expect(world.hint(f, "k", c)).toBeDefined();
    await world.clock.run(world.clock.monotonicMs() + 60_000);
    await world.handOff(f);
    expect(world.hints("k")).toEqual([]);
    expect(f.replication.counters).toMatchObject({ hintsDegraded: 1, hintsDelivered: 0 });
  });

  test("a hint does not age because its node's clock, which peers correct, is a day ahead", async () => {
    const { world, c, f } = await withHint();
    const clock: Clock = {
      wallMs: () => world.clock.wallMs() + 24 * 3_600_000,
      monotonicMs: () => world.clock.monotonicMs(),
      after: (delayMs, act) => world.clock.after(delayMs, act),
      endOfTurn: (act) => world.clock.endOfTurn(act),
    };
    Object.assign(f.replication.env, { clock });
    await world.handOff(f);
    expect(world.hint(f, "k", c)).toBeDefined();
    expect(f.replication.counters.hintsDegraded).toBe(0);
  });

  test("an old hint is kept forever while fewer than W owners have it", async () => {
    const { world, owners, b, f, id } = cluster();
    world.leave(...owners);
    done(await world.putAt(f, "k", "v"));
    await world.clock.run(world.clock.monotonicMs() + 10 * HINT_AGE_MAX_MS);
    world.comeBack(b);
    for (let i = 0; i < 3; i++) {
      await world.handOff(f);
      await world.clock.run(world.clock.monotonicMs() + HINT_AGE_MAX_MS);
    }
    expect(held(b, id)).toEqual(["v"]);
    expect(world.hint(f, "k", owners[0] as FakeNode)).toBeDefined();
    expect(f.replication.counters.hintsDegraded).toBe(0);
  });

  test("hints over the budget are left to anti-entropy too, and then new ones are taken", async () => {
    const { world, a, c, f } = await withHint({ hintBytesMax: 5 });
    expect(f.replication.hints.isFull).toBe(true);
    await world.handOff(f);
    expect(
      world.hints("k").filter((hint) => hint.startsWith(`${world.nodes.indexOf(f)} `)),
    ).toEqual([]);
    expect(f.replication.counters.hintsDegraded).toBe(1);
    done(await world.putAt(a, "k", "w", THREE_ACKS));
    expect(valuesOf(world.hint(f, "k", c)?.record.siblings ?? [])).toEqual(["w"]);
  });

  test("hints over the budget are kept while fewer owners than W have them", async () => {
    const { world, owners, f } = cluster({ hintBytesMax: 5 });
    world.leave(...owners);
    done(await world.putAt(f, "k", "v"));
    expect(f.replication.hints.isFull).toBe(true);
    await world.handOffFor(60_000);
    expect(world.hint(f, "k", owners[0] as FakeNode)).toBeDefined();
  });

  test("a later put with a smaller W does not end custody earlier", async () => {
    const { world, owners, a, b, f } = cluster();
    world.leave(...owners);
    done(await world.putAt(f, "k", "v", THREE_ACKS));
    done(await world.putAt(f, "k", "w", ONE));
    expect(world.neededBy(world.hint(f, "k", a))).toBe(3);
    world.comeBack(a, b);
    await world.handOffFor(15_000);
    expect(world.hint(f, "k", a)).toBeDefined();
  });
});

test("polling backs off while other owners are down, and resumes at once when one returns", async () => {
  const { world, owners, a, b, f } = cluster();
  world.leave(...owners);
  done(await world.putAt(f, "k", "v"));
  await world.clock.run(world.clock.monotonicMs() + 100);
  world.comeBack(a);
  await world.handOffFor(5_000);
  const before = f.sent.length;
  await world.handOffFor(120_000);
  const asked = f.sent.slice(before).filter(({ to, kind }) => to === a.id && kind === "held");
  expect(asked.length).toBeLessThanOrEqual(120 / 10);
  world.comeBack(b);
  await world.handOffFor(1_500);
  expect(world.hint(f, "k", a)).toBeUndefined();
});

describe("when the ring has changed", () => {
  test("hints for a node that has left go to the current owners", async () => {
    const { world, owners, c, f, id } = cluster();
    world.leave(...owners);
    world.also = (_from, _to, kind) => (kind === "hint" ? "refuse" : "deliver");
    done(await world.putAt(f, "k", "v", ONE));
    const [target] = owners as [FakeNode];
    expect(world.hint(f, "k", target)).toBeDefined();
    world.also = () => "deliver";
    const before = f.replication.membership.layout();
    if (before === undefined) throw new Error("no layout");
    const after = withMembers(before.document, [], [target.id], "b".repeat(64));
    if (after.status !== "next") throw new Error(after.status);
    const layout = compileLayout(after.document);
    for (const node of world.nodes)
      Object.assign(node.replication.membership, { layout: () => layout });
    world.comeBack(...owners.slice(1));
    await world.handOffFor(3_000);
    expect(world.hints("k")).toEqual([]);
    expect(f.replication.counters.hintsRerouted).toBe(1);
    const holders = world.nodes.filter((node) => node.store.rows.has(id));
    expect(holders.length).toBeGreaterThanOrEqual(1);
    expect(holders).not.toContain(target);
    expect(c.replication.counters.hintsRerouted).toBe(0);
  });

  test("a fallback that has become an owner is an owner: the hint becomes its row", async () => {
    const { world, owners, a, f, id } = cluster();
    world.leave(...owners);
    done(await world.putAt(f, "k", "v", ONE));
    const before = f.replication.membership.layout();
    if (before === undefined) throw new Error("no layout");
    const layout = {
      ...before,
      version: before.version + 1,
      owners: () => stableOwners([f.id]),
      fallbacks: () => [],
    };
    Object.assign(layout, {
      member: (node: typeof f.id) => (node === a.id ? undefined : before.member(node)),
      namespaceById: () => world.namespace,
      regionOf: (node: typeof f.id) => before.regionOf(node),
      replicationFactor: () => 3,
    });
    Object.assign(f.replication.membership, { layout: () => layout });
    await world.handOff(f);
    expect(held(f, id)).toEqual(["v"]);
    expect(world.hint(f, "k", a)).toBeUndefined();
  });

  test("a layout change invalidates the responses", async () => {
    const { world, c, f } = await withHint();
    const before = f.replication.membership.layout();
    if (before === undefined) throw new Error("no layout");
    const write = c.handlers.write;
    const newer = compileLayout(before.document);
    Object.assign(c.handlers, {
      write: (...args: Parameters<NonNullable<typeof write>>) => {
        Object.assign(f.replication.membership, { layout: () => newer });
        return write?.(...args);
      },
    });
    world.comeBack(c);
    await world.handOff(f);
    expect(world.hint(f, "k", c)).toBeDefined();
    Object.assign(c.handlers, { write });
    await world.handOffFor(3_000);
    expect(world.hints("k")).toEqual([]);
  });

  test("hints of a namespace that was deleted are dropped", async () => {
    const { world, f } = await withHint();
    const before = f.replication.membership.layout();
    if (before === undefined) throw new Error("no layout");
    const without = {
      ...before,
      member: before.member.bind(before),
      namespaceById: () => undefined,
    };
    Object.assign(f.replication.membership, { layout: () => without });
    await world.handOff(f);
    expect(f.replication.hints.usage().count).toBe(0);
  });
});

describe("the worker", () => {
  test("does not sleep for clients that are not waiting", async () => {
    expect(await handOverMs(true)).toBe(await handOverMs(false));
  });

  /** The virtual time for 200 hints. */
  async function handOverMs(hasClients: boolean): Promise<number> {
    const { world, c, f } = await withHint();
    const { record } = world.hint(f, "k", c) ?? { record: { context: [], siblings: [] } };
    const names = Array.from({ length: 800 }, (_, i) => `k${i}`);
    const ours = names.filter((name) => world.positions(name).owners.includes(c)).slice(0, 200);
    expect(ours).toHaveLength(200);
    for (const name of ours) f.replication.hints.keep(world.key(name), c.id, record, 1);
    world.comeBack(c);
    if (hasClients) f.replication.counters.gets++;
    const beganMs = world.clock.monotonicMs();
    const pauseMs = await world.handOff(f);
    const tookMs = world.clock.monotonicMs() - beganMs + pauseMs;
    expect(f.replication.hints.usage().count).toBe(0);
    return tookMs;
  }

  test("drops and logs a row that a second pass also finds damaged", async () => {
    const { world, c, f } = await withHint();
    const sideTable = hintSideTable(c.id);
    const hint = world.hint(f, "k", c);
    if (hint === undefined) throw new Error("no hint");
    const { key, sequence } = hint;
    const said: string[] = [];
    Object.assign(f.replication.env.logger, { error: (name: string) => said.push(name) });
    Object.assign(f.store, {
      scanSideTable: () => ({ rows: [{ state: "unknown", sideTable, key, sequence }], next: null }),
    });
    await world.handOff(f);
    expect(f.replication.hints.usage().count).toBe(1);
    await world.clock.run(world.clock.monotonicMs() + 60_000);
    await world.handOff(f);
    expect(f.replication.hints.usage().count).toBe(0);
    expect(said).toEqual(["hints-unreadable"]);
    expect(f.replication.counters.hintsUnreadable).toBe(1);
  });

  test("leaves other side tables alone", async () => {
    const { world, f } = await withHint();
    const key = world.key("other");
    const hint = world.hint(f, "k", world.positions("k").owners[2] as FakeNode);
    if (hint === undefined) throw new Error("no hint");
    f.store.setSideRow("quarantine", key, hint.record, null, new Uint8Array(0));
    await world.handOffFor(2_000);
    expect(f.store.sideRowsOf(key)).toHaveLength(1);
    expect(f.replication.hints.usage().count).toBe(1);
  });
});
