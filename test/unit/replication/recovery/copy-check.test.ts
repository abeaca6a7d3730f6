/** A database that was rolled back or cloned is noticed by what its peers remember. */
import { describe, expect, test } from "bun:test";
import { COPY_CHECK_WAIT_MS } from "../../../../src/core/base/limits.ts";
import type { Clock } from "../../../../src/env/clock.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import type { MetaValues } from "../../../../src/env/meta-store.ts";
import { localRead } from "../../../../src/replication/get/local-read.ts";
import { HELD } from "../../../../src/replication/handoff/held.ts";
import {
  decodeAck,
  decodeReadResponse,
  encodeRead,
  SCAN,
} from "../../../../src/replication/messages/data-messages.ts";
import { ActorsSeen } from "../../../../src/replication/recovery/actors-seen.ts";
import { CopyCheck } from "../../../../src/replication/recovery/copy-check.ts";
import type { Replication } from "../../../../src/replication/replica/context.ts";
import { Permissions } from "../../../../src/replication/replica/permissions.ts";
import { RebuildState } from "../../../../src/replication/replica/rebuild-state.ts";
import {
  REBUILDING_META,
  RESTORED_MARK,
  RESTORED_META,
} from "../../../../src/storage/contract/meta-names.ts";
import type { FakeStore } from "../../../support/fake-store.ts";
import { done, HintCluster } from "../../../support/hint-cluster.ts";
import { byName, type HandlersByName, MESSAGES } from "../../../support/peer-messages.ts";
import { type FakeNode, ReplicationCluster } from "../../../support/replication-cluster.ts";

function cluster(machines: readonly string[] = ["a", "b", "c"]): ReplicationCluster {
  const c = new ReplicationCluster(
    machines.map(() => "eu"),
    3,
    { machines },
  );
  for (const { handlers, store } of c.nodes) {
    Object.assign(handlers, byName(new ActorsSeen(store, c.clock).handlers()));
  }
  return c;
}

/** The database as it was at an earlier moment, under the same node. */
function earlier(store: FakeStore, was: { sequence?: number; epochEnd?: number }): FakeStore {
  const copy = Object.create(store) as FakeStore;
  const { actorId } = store;
  let renewed = actorId;
  Object.defineProperties(copy, {
    actorId: { get: () => renewed },
    epochEnd: { get: () => was.epochEnd ?? store.epochEnd },
    lastSequence: { value: () => was.sequence ?? store.lastSequence() },
    whenDurable: { value: () => Promise.resolve() },
    countStart: { value: () => store.countStart() },
    renewActor: {
      value: () => {
        store.renewActor();
        renewed = store.actorId;
      },
    },
  });
  return copy;
}

/** A process that runs on this database. */
function started(node: FakeNode, store: FakeStore = node.store) {
  let copies = 0;
  let hasEnded = false;
  const r: Replication = { ...node.replication, store };
  // In these worlds no machine sleeps.
  const clock: Clock = r.env.clock;
  const onCopy = () => {
    copies++;
  };
  const check = new CopyCheck(r, onCopy, clock);
  return {
    check,
    step: async (c: ReplicationCluster) => {
      try {
        if (!hasEnded) await c.settle(check.step());
      } catch (error) {
        // What failStop throws in this world.
        expect(String(error)).toContain("rolled back");
        hasEnded = true;
      }
    },
    get hasEnded() {
      return hasEnded;
    },
    get copies() {
      return copies;
    },
  };
}

/** A process that has finished its check and announced its start. */
async function run(c: ReplicationCluster, node: FakeNode): Promise<void> {
  const process = started(node);
  await process.step(c);
  await process.step(c);
  expect(process.check.isPending).toBe(false);
}

test("each check of a running node reaches two members on other machines, and one on its own", async () => {
  const c = cluster(["a", "a", "a", "a", "b", "c"]);
  const node = c.node(0);
  const process = started(node);
  await process.step(c);
  await process.step(c);
  for (const sibling of [1, 2, 3]) {
    node.sent.length = 0;
    await process.step(c);
    expect(node.sent.map(({ to }) => to)).toEqual([4, 5, sibling].map((at) => c.node(at).id));
  }
});

describe("a database that is no copy", () => {
  test("is left alone through puts and starts", async () => {
    const c = cluster();
    const node = c.node(0);
    for (let start = 0; start < 3; start++) {
      const process = started(node);
      for (let i = 0; i < 3; i++) {
        await process.step(c);
        await c.put(0, `k${i}`, "v");
      }
      expect(process.copies).toBe(0);
    }
    expect(node.replication.counters.actorsRenewed).toBe(0);
  });

  test("is checked before this node mints, but not forever when no peer responds", async () => {
    const c = cluster();
    c.drop = () => "refuse";
    const process = started(c.node(0));
    expect(process.check.isPending).toBe(true);
    await process.step(c);
    expect(process.check.isPending).toBe(true);
    await c.clock.run(c.clock.monotonicMs() + COPY_CHECK_WAIT_MS);
    await process.step(c);
    await process.step(c);
    expect(process.check.isPending).toBe(false);
  });

  test("is checked once with each member that responds, and again with those that do not", async () => {
    const c = cluster();
    const mute = c.node(2).id;
    const asked: string[] = [];
    c.drop = (_from, to, kind) => {
      if (kind === "actorSeen") asked.push(to);
      return to === mute ? "refuse" : "deliver";
    };
    const process = started(c.node(0));
    for (let step = 0; step < 3; step++) await process.step(c);
    expect(asked).toEqual([c.node(1).id, mute, mute, mute]);
  });

  test("shows its rows although the disk is too full to count its start, and counts it later", async () => {
    const c = cluster();
    const node = c.node(0);
    let isFull = true;
    const count = node.store.countStart.bind(node.store);
    node.store.countStart = () => {
      if (isFull) throw new DiskFullError("full");
      count();
    };
    const process = started(node);
    await process.step(c);
    expect(process.check.isPending).toBe(false);
    const { epochEnd } = node.store;
    isFull = false;
    await process.step(c);
    expect(node.store.epochEnd).toBeGreaterThan(epochEnd);
  });

  test("is not mistaken for one after writes between request and response", async () => {
    const c = cluster();
    const process = started(c.node(0));
    await process.step(c);
    const step = process.check.step();
    c.node(0).store.write(c.key("x"), { context: [], siblings: [] }, null);
    await c.settle(step);
    await process.step(c);
    expect(process.copies).toBe(0);
  });
});

describe("a database that is a copy", () => {
  test("older than a start since, takes a new actor before it mints anything, rebuilding", async () => {
    const c = cluster();
    const node = c.node(0);
    const { epochEnd } = node.store;
    const actor = node.store.actorId;
    await run(c, node);
    expect(node.store.epochEnd).toBeGreaterThan(epochEnd);
    const copy = started(node, earlier(node.store, { epochEnd, sequence: 0 }));
    await copy.step(c);
    expect(copy.copies).toBe(1);
    expect(node.store.actorId).not.toBe(actor);
    const { actors, rebuild, counters } = node.replication;
    expect(actors.own.actor).toBe(node.store.actorId);
    expect([rebuild.any, counters.actorsRenewed]).toEqual([true, 1]);
    // Its rows may predate a reap, so the next open moves them to a side table.
    expect([copy.hasEnded, node.store.meta.get(RESTORED_META)]).toEqual([
      true,
      new Uint8Array([RESTORED_MARK]),
    ]);
  });

  test("of the same start, such as a machine set back to a snapshot, is noticed by its sequence", async () => {
    const c = cluster();
    const node = c.node(0);
    const process = started(node);
    await process.step(c);
    const sequence = node.store.lastSequence();
    await c.put(0, "k", "v");
    await process.step(c);
    const copy = started(node, earlier(node.store, { sequence }));
    await copy.step(c);
    expect(copy.copies).toBe(1);
  });

  test("and learns it on a full disk stays pending, and exits once there is free space", async () => {
    const c = cluster();
    const node = c.node(0);
    await run(c, node);
    await c.put(0, "k", "v");
    const store = Object.create(earlier(node.store, { epochEnd: 1, sequence: 0 })) as FakeStore;
    let isFull = true;
    const set = (name: string, value: Uint8Array): void => {
      if (isFull) throw new DiskFullError("full");
      node.store.meta.set(name, value);
    };
    Object.defineProperty(store, "meta", {
      value: Object.create(node.store.meta, { set: { value: set } }),
    });
    const { check } = started(node, store);
    for (let i = 0; i < 3; i++) {
      expect(await c.failure(check.step())).toBeInstanceOf(DiskFullError);
      expect(check.isPending).toBe(true);
      await c.clock.run(c.clock.monotonicMs() + COPY_CHECK_WAIT_MS);
    }
    isFull = false;
    expect(String(await c.failure(check.step()))).toContain("rolled back");
  });

  test("and is killed between its marks on a full disk still rebuilds, with all rows held back", async () => {
    const c = cluster();
    const node = c.node(0);
    await run(c, node);
    await c.put(0, "k", "v");
    const { meta } = node.store;
    const { set } = meta;
    Object.assign(meta, {
      set: (name: string, value: Uint8Array) => {
        if (meta.get(RESTORED_META) !== undefined) throw new DiskFullError("full");
        set(name, value);
      },
    });
    const { check } = started(node, earlier(node.store, { epochEnd: 1, sequence: 0 }));
    expect(await c.failure(check.step())).toBeInstanceOf(DiskFullError);
    Object.assign(meta, { set });
    const { hasher, logger } = node.replication.env;
    // The next open.
    node.store.rows.clear();
    const rebuild = new RebuildState({
      meta,
      logger,
      hasher,
      self: node.id,
      forgotten: false,
      holdsApart: () => meta.get(RESTORED_META) !== undefined,
    });
    const { newShards, gaps, membership } = node.replication;
    const may = new Permissions({
      rebuild,
      newShards,
      gaps,
      store: node.store,
      layout: () => membership.layout(),
      mayBeCopy: () => false,
    });
    const response = localRead({ ...node.replication, rebuild, may }, c.key("k"));
    expect(response).toEqual({ record: null, counts: false, holdsApart: true });
    expect(meta.get(REBUILDING_META)).toBeDefined();
  });

  test("is detected only once: its new actor has no history", async () => {
    const c = cluster();
    const node = c.node(0);
    await run(c, node);
    await c.put(0, "k", "v");
    const copy = started(node, earlier(node.store, { epochEnd: 1, sequence: 0 }));
    await copy.step(c);
    expect(copy.copies).toBe(1);
    const again = started(node);
    for (let i = 0; i < 4; i++) await again.step(c);
    expect(again.copies).toBe(0);
  });

  test("of a node whose peers have restarted is still known by its epochs", async () => {
    const c = cluster();
    const node = c.node(0);
    const { epochEnd } = node.store;
    await run(c, node);
    for (const { handlers, store } of c.nodes) {
      Object.assign(handlers, byName(new ActorsSeen(store, c.clock).handlers()));
    }
    const copy = started(node, earlier(node.store, { epochEnd }));
    await copy.step(c);
    expect(copy.copies).toBe(1);
  });
});

describe("what peers remember of a database", () => {
  test("outlives their own restarts: its newest sequence, too", async () => {
    const c = cluster();
    const node = c.node(0);
    const process = started(node);
    await process.step(c);
    await c.put(0, "k", "v");
    await process.step(c);
    const sequence = node.store.lastSequence();
    // Without another epoch.
    await c.put(0, "k", "w");
    await process.step(c);
    for (const { handlers, store } of c.nodes) {
      Object.assign(handlers, byName(new ActorsSeen(store, c.clock).handlers()));
    }
    const copy = started(node, earlier(node.store, { sequence }));
    await copy.step(c);
    expect(copy.copies).toBe(1);
  });

  test("is kept in memory while a disk is full, and the response is still sent", () => {
    const { handler, disk } = onDiskThatFills();
    const tell = teller(handler());
    expect(tell(10, 5)).toEqual([0, 0]);
    disk.isFull = true;
    expect(tell(10, 6)).toEqual([10, 5]);
    expect(tell(10, 6)).toEqual([10, 6]);
    expect(() => tell(11, 6)).toThrow(DiskFullError);
  });

  test("is retried on a full disk every ten seconds, and stored once there is space even if unchanged", () => {
    const { handler, disk } = onDiskThatFills();
    const tell = teller(handler());
    tell(10, 5);
    disk.isFull = true;
    for (let sequence = 6; sequence < 26; sequence++) {
      tell(10, sequence);
      disk.nowMs += 500;
    }
    expect(disk.failures).toBe(1);
    tell(10, 26);
    expect(disk.failures).toBe(2);
    disk.isFull = false;
    tell(10, 27);
    expect(teller(handler())(0, 0)).toEqual([10, 5]);
    disk.nowMs += 10_000;
    tell(10, 27);
    expect(teller(handler())(0, 0)).toEqual([10, 27]);
  });

  test("exceeds even its last state once its node has another one, also after their own restart", () => {
    const { handler } = onDiskThatFills();
    const report = reporter(handler());
    report({ database: 1, incarnation: 3 });
    report({ database: 2, incarnation: 4 });
    for (const peer of [report, reporter(handler())]) {
      expect(peer({ database: 1, incarnation: 4 })).toEqual(RETIRED);
      // The snapshot has not retired the database that replaced it.
      expect(peer({ database: 2, incarnation: 5 })).toEqual(REPORTED);
    }
  });

  test("is not changed by a late report of an earlier process, nor by another node's database", () => {
    const report = reporter(onDiskThatFills().handler());
    report({ database: 2, incarnation: 4 });
    report({ database: 1, incarnation: 3 });
    report({ database: 3, incarnation: 9, from: "b" });
    expect(report({ database: 2, incarnation: 4 })).toEqual(REPORTED);
  });

  test("retires it with a later report if the disk was full", () => {
    const { handler, disk } = onDiskThatFills();
    const peer = handler();
    const report = reporter(peer);
    report({ database: 1, incarnation: 3 });
    // Database 0 is first reported with a lower incarnation, which retires nothing.
    report({ database: 0, incarnation: 2 });
    disk.isFull = true;
    expect(report({ database: 0, incarnation: 5 })).toEqual(REPORTED);
    expect(disk.failures).toBe(1);
    Object.assign(disk, { isFull: false, nowMs: 10_000 });
    report({ database: 0, incarnation: 5 });
    expect(report({ database: 1, incarnation: 6 })).toEqual(RETIRED);
  });

  type Handler = HandlersByName["actorSeen"];
  const REPORTED = [10, 5];
  const RETIRED = [Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER];

  function reporter(handler: Handler) {
    return ({ database = 0, incarnation = 0, from = "a" }) =>
      handler?.([new Uint8Array(16).fill(database), ...REPORTED, incarnation], { from } as never);
  }

  function teller(handler: Handler) {
    return (epochEnd: number, sequence: number) =>
      handler?.([new Uint8Array(16), epochEnd, sequence, 0], { from: "a" } as never);
  }

  /** Each `handler` is one of a peer that has just been started. */
  function onDiskThatFills() {
    const { store } = cluster().node(0);
    const disk = { isFull: false, failures: 0, nowMs: 0 };
    const setAll = (values: MetaValues): void => {
      if (disk.isFull) {
        disk.failures++;
        throw new DiskFullError("full");
      }
      store.meta.setAll(values);
    };
    const set = (name: string, value: Uint8Array): void => setAll(new Map([[name, value]]));
    const meta = { ...store.meta, set, setAll };
    const clock = { monotonicMs: () => disk.nowMs };
    const seen = (): ActorsSeen => new ActorsSeen({ meta, setMetaSoon: set }, clock);
    const handler = (): Handler => byName(seen().handlers())["actorSeen"];
    return { handler, disk };
  }
});

describe("a start", () => {
  test("is announced to all members once, and then to a few at a time", async () => {
    const c = new ReplicationCluster(["eu", "eu", "eu", "eu", "eu"], 5);
    const told: string[] = [];
    const { store } = c.node(0);
    for (const { handlers, store: own } of c.nodes) {
      Object.assign(handlers, byName(new ActorsSeen(own, c.clock).handlers()));
    }
    const before = store.epochEnd;
    const process = started(c.node(0));
    await process.step(c);
    expect(store.epochEnd).toBe(before + 1);
    c.drop = (_from, to) => {
      told.push(to);
      return "deliver";
    };
    await process.step(c);
    expect(told.length).toBe(4);
    await process.step(c);
    expect(told.length).toBe(6);
  });
});

describe("a peer that could not be asked at the start", () => {
  test("reveals the copy later, although merges have advanced the sequence since", async () => {
    const c = cluster();
    const node = c.node(0);
    const sequence = node.store.lastSequence();
    const { epochEnd } = node.store;
    const lost = started(node);
    await lost.step(c);
    await lost.step(c);
    for (let i = 0; i < 5; i++) await c.put(0, `k${i}`, "v");
    for (let i = 0; i < 3; i++) await lost.step(c);
    // It was behind when opened, but by the first response it has merged more than the lost database had.
    const was = { sequence, epochEnd } as { sequence?: number; epochEnd?: number };
    const copy = started(node, earlier(node.store, was));
    delete was.sequence;
    delete was.epochEnd;
    c.drop = () => "refuse";
    await copy.step(c);
    await c.clock.run(c.clock.monotonicMs() + COPY_CHECK_WAIT_MS);
    for (let i = 0; i < 3; i++) await copy.step(c);
    expect([copy.check.isPending, copy.copies]).toEqual([false, 0]);
    c.drop = () => "deliver";
    await copy.step(c);
    expect(copy.copies).toBe(1);
  });
});

describe("a node that has just started", () => {
  test("shows no rows, because they may predate a reap", async () => {
    const c = cluster();
    const node = c.node(0);
    await c.put(0, "k", "v");
    c.unsure.add(node.id);
    const key = c.key("k");
    const version = node.replication.membership.layout()?.version ?? 0;
    const read = encodeRead(version, key, Number.MAX_SAFE_INTEGER);
    const scan = SCAN.request.encode({
      layoutVersion: version,
      namespace: key.namespace,
      start: new Uint8Array(0),
      end: null,
      reverse: false,
      limit: 10,
    });
    const channel = c.node(1).replication.channel;
    const options = { timeoutMs: 1_000, queue: "direct" } as const;
    const reading = channel.send(node.id, MESSAGES.read, read, options);
    expect(await c.failure(reading)).toMatchObject({ code: "not_ready" });
    const scanning = channel.send(node.id, MESSAGES.scan, scan, options);
    expect(await c.failure(scanning)).toMatchObject({ code: "not_ready" });
    const own = node.store.read(key);
    if (own.state !== "record") throw new Error("the key was put");
    const held = HELD.request.encode({ layoutVersion: version, key, record: own.record });
    const holding = channel.send(node.id, MESSAGES.held, held, options);
    expect(await c.failure(holding)).toMatchObject({ code: "not_ready" });
    c.unsure.delete(node.id);
    const later = await c.settle(channel.send(node.id, MESSAGES.read, read, options));
    expect(decodeReadResponse(c.node(1).replication.env.hasher, later, node.id).counts).toBe(true);
    const isHeld = await c.settle(channel.send(node.id, MESSAGES.held, held, options));
    expect(decodeAck(isHeld, 3)).toHaveLength(3);
  });

  test("waits for its peers no less when its wall clock is set meanwhile", async () => {
    const c = cluster();
    const { replication } = c.node(0);
    c.drop = () => "refuse";
    let aheadMs = 0;
    const monotonicMs = (): number => c.clock.monotonicMs() + aheadMs;
    const clock = { ...replication.env.clock, monotonicMs };
    const r: Replication = { ...replication, env: { ...replication.env, clock } };
    const check = new CopyCheck(r, () => undefined, c.clock);
    await c.settle(check.step());
    aheadMs = 3_600_000;
    await c.settle(check.step());
    await c.settle(check.step());
    expect(check.isPending).toBe(true);
  });

  test("that is the whole cluster has no peer to ask", () => {
    const c = new ReplicationCluster(["eu"], 1);
    expect(started(c.node(0)).check.isPending).toBe(false);
  });

  test("lets another owner mint, and refuses what others forward to it", async () => {
    const c = cluster();
    c.unsure.add(c.node(0).id);
    const outcome = await c.put(0, "k", "v", { consistency: { level: "all" } });
    expect(outcome.status).toBe("ok");
    const stored = c.node(0).store.read(c.key("k"));
    const actor = stored.state === "record" ? stored.record.siblings[0]?.dot.actor : undefined;
    expect(actor).not.toBe(c.node(0).store.actorId);
  });

  test("does not mint what others forward to it either", async () => {
    const c = cluster();
    for (const sure of [2, 1]) {
      c.unsure.clear();
      for (const i of [0, 1, 2]) if (i !== sure) c.unsure.add(c.node(i).id);
      expect((await c.put(0, `k${sure}`, "v", { consistency: { level: "all" } })).status).toBe(
        "ok",
      );
      const stored = c.node(0).store.read(c.key(`k${sure}`));
      const actor = stored.state === "record" ? stored.record.siblings[0]?.dot.actor : undefined;
      expect(actor).toBe(c.node(sure).store.actorId);
    }
  });

  test("does not mint in the place of an owner: the next fallback does", async () => {
    const world = new HintCluster();
    const { owners, others } = world.positions("k");
    const [unsure] = others as [FakeNode];
    world.leave(...owners);
    world.unsure.add(unsure.id);
    const put = done(await world.putAt(unsure, "k", "v"));
    expect(others.slice(1).map((node): string => node.store.actorId)).toContain(put.dot.actor);
  });

  test("mints all the same when all of them have just started", async () => {
    const c = cluster();
    for (const { id } of c.nodes) c.unsure.add(id);
    expect((await c.put(0, "k", "v")).status).toBe("ok");
  });
});
