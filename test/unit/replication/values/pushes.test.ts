/** A large value is pushed to its owners while it is uploaded, and leaves nothing behind if no record follows. */
import { expect, test } from "bun:test";
import type { WireFields } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import {
  PIECE_BYTES,
  PIECES_AHEAD_MAX,
  PUSHED_VALUE_KEPT_MS,
  PUSHED_VALUES_MAX,
} from "../../../../src/core/base/limits.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { sleep } from "../../../../src/env/worker.ts";
import { encodePush, type Push } from "../../../../src/replication/values/push-messages.ts";
import { done } from "../../../support/hint-cluster.ts";
import { LargeCluster, largeBytes, sweep } from "../../../support/large-cluster.ts";
import type { FakeNode, PutOptions } from "../../../support/replication-cluster.ts";

const VALUE = largeBytes(1);
const START_BYTES = 4 * PIECE_BYTES;
const ALL = { consistency: { level: "all" } } as const;
const ENTRIES = ["owners", "others"] as const;

function pass(world: LargeCluster, ms: number): Promise<unknown> {
  return world.clock.run(world.clock.monotonicMs() + ms);
}

/** A client has sent the start of the value. */
async function begun(at: (typeof ENTRIES)[number], world = new LargeCluster()) {
  const positions = world.positions("k");
  const entry = positions[at][0] as FakeNode;
  const writer = entry.coordinator.beginValue(world.key("k"));
  await writer.write(VALUE.subarray(0, START_BYTES));
  await pass(world, 100);
  const finish = (options: PutOptions = ALL) =>
    world.settle(world.upload(entry, "k", VALUE.subarray(START_BYTES), options, writer));
  return { world, entry, owners: positions.owners, writer, finish };
}

function expectNothingLeft(world: LargeCluster, nodes = world.nodes): void {
  for (const node of nodes) {
    sweep(node);
    const { store, replication } = node;
    expect([store.values.files.size, store.rows.size]).toEqual([0, 0]);
    expect(replication.underWay.budget.free).toBe(PIECES_AHEAD_MAX);
  }
}

function expectStored(world: LargeCluster): void {
  for (const owner of world.positions("k").owners) {
    expect(Buffer.compare(world.ownFile(owner, "k") ?? new Uint8Array(), VALUE)).toBe(0);
  }
}

function sentOf(world: LargeCluster, wanted: string): number {
  return world.nodes.flatMap(({ sent }) => sent.filter(({ kind }) => kind === wanted)).length;
}

test.each([...ENTRIES])(
  "all owners have the start of an upload at one of the %s, and no row",
  async (at) => {
    const { world, owners, finish } = await begun(at);
    for (const { store } of owners) {
      expect([...store.values.files.values()].map(({ length }) => length)).toEqual([START_BYTES]);
      expect(store.rows.size).toBe(0);
    }
    done(await finish());
    expectStored(world);
    for (const { store } of owners) expect(store.values.files.size).toBe(1);
  },
);

test("a piece that its record overtakes is not sent twice", async () => {
  const world = new LargeCluster();
  world.separateRegions(200, 20);
  const [owner, ...others] = world.positions("k").owners as [FakeNode, ...FakeNode[]];
  const give = owner.handlers.piece;
  const responses: unknown[] = [];
  owner.handlers.piece = async (...message) => {
    const response = (await give?.(...message)) ?? [];
    responses.push(response[0]);
    return response;
  };
  done(await world.settle(world.upload(owner, "k", VALUE.subarray(0, START_BYTES), ALL)));
  await pass(world, 1_000);
  expect(sentOf(world, "push")).toBe(4 * others.length);
  expect(new Set(responses)).toEqual(new Set([null]));
});

test.each([...ENTRIES])("an upload that is aborted at one of the %s leaves nothing", async (at) => {
  const { world, writer } = await begun(at);
  writer.abandon();
  await pass(world, 100);
  expectNothingLeft(world);
});

test.each([...ENTRIES])("a failed condition at one of the %s leaves nothing", async (at) => {
  const { world, finish } = await begun(at);
  expect((await finish({ ifMatch: { any: true } })).status).toBe("precondition-failed");
  await pass(world, 100);
  expectNothingLeft(world);
});

test.each([...ENTRIES])(
  "an upload at one of the %s, which then dies, expires everywhere",
  async (at) => {
    const { world, entry } = await begun(at);
    world.leave(entry);
    await pass(world, PUSHED_VALUE_KEPT_MS + 100);
    expectNothingLeft(
      world,
      world.nodes.filter((node) => node !== entry),
    );
  },
);

test("a failed condition leaves nothing at a node that forwarded the put, and was asked for pieces", async () => {
  for (const at of ENTRIES) {
    const world = new LargeCluster();
    const entry = world.positions("k")[at][0] as FakeNode;
    // An owner whose clock is off forwards its puts too.
    world.clocksOff.add(entry.id);
    let pushes = 0;
    world.also = (_from, _to, kind) => (kind === "push" && ++pushes > 4 ? "refuse" : "deliver");
    const outcome = await world.settle(world.upload(entry, "k", VALUE, { ifMatch: { any: true } }));
    expect(outcome.status).toBe("precondition-failed");
    expect(sentOf(world, "piece")).toBeGreaterThan(0);
    await pass(world, 100);
    expectNothingLeft(world);
  }
});

test("a node that stops discards the values that were pushed to it", async () => {
  const { world, owners } = await begun("owners");
  for (const { replication } of owners) replication.underWay.close();
  await pass(world, 1);
  expectNothingLeft(world, owners.slice(1));
});

test.each([...ENTRIES])(
  "an upload at one of the %s that outlasts its copies succeeds",
  async (at) => {
    const { world, finish } = await begun(at);
    await pass(world, PUSHED_VALUE_KEPT_MS + 100);
    done(await finish());
    expectStored(world);
  },
);

test.each(["refuse", "silence", "lose-answer"] as const)(
  "a put succeeds whichever push meets the fate %s",
  async (fate) => {
    for (let lost = 0; lost < 18; lost += 2) {
      const world = new LargeCluster();
      let count = 0;
      world.also = (_from, _to, kind) => (kind === "push" && count++ === lost ? fate : "deliver");
      done(await (await begun("others", world)).finish({ ...ALL, timeoutMs: 15_000 }));
      expectStored(world);
    }
  },
);

test("an owner whose disk was full during the upload fetches the whole value", async () => {
  const world = new LargeCluster();
  const { values } = (world.positions("k").owners[1] as FakeNode).store;
  const begin = values.begin.bind(values);
  values.begin = () => ({ ...begin(), write: () => Promise.reject(new DiskFullError("full")) });
  const { finish } = await begun("owners", world);
  values.begin = begin;
  done(await finish());
  expectStored(world);
});

/** Sends forged messages to an owner of the key. */
function forger() {
  const world = new LargeCluster();
  const { owners, others } = world.positions("k");
  const [owner, other] = [owners[0], others[0]] as [FakeNode, FakeNode];
  const context = { from: other.id, timeoutMs: 1_000, diesMs: Number.POSITIVE_INFINITY };
  const fieldsOf = (change: Partial<Push>): WireFields => {
    const piece = { number: 0, bytes: VALUE.slice(0, PIECE_BYTES), relays: false };
    return encodePush({ name: "ab".repeat(12), key: world.key("k"), ...piece, ...change });
  };
  const push = async (change: Partial<Push> = {}, to = owner) =>
    to.handlers.push?.(fieldsOf(change), context);
  const abort = () => owner.handlers.pushAbort?.(fieldsOf({}).slice(0, 1), context);
  return { world, other, push, abort };
}

test("a piece that arrives after its abort, is malformed, or is at the wrong node is refused", async () => {
  const { world, other, push, abort } = forger();
  for (const wrong of [{ bytes: new Uint8Array(1) }, { number: 100 }, { name: "ab" }]) {
    expect(await world.failure(push(wrong))).toMatchObject({ code: "bad_message" });
  }
  const refused = { code: "push_refused" };
  expect(await world.failure(push({}, other))).toMatchObject(refused);
  expect(await world.failure(push({ number: 50 }))).toMatchObject(refused);
  abort();
  expect(await world.failure(push())).toMatchObject(refused);
  expectNothingLeft(world);
});

test("a node bounds the pushed pieces in its memory, and the pushed values on its disk", async () => {
  const { world, push } = forger();
  const nameOf = (i: number): string => i.toString(16).padStart(24, "0");
  const refused = { code: "push_refused" };
  // These wait for their first pieces.
  const early = Array.from({ length: PIECES_AHEAD_MAX }, (_, i) =>
    push({ name: nameOf(i), number: 1 }),
  );
  expect(await world.failure(push({ number: 1 }))).toMatchObject(refused);
  expect(new Set((await world.settle(Promise.all(early))).flat())).toEqual(new Set([false]));
  await pass(world, PUSHED_VALUE_KEPT_MS);
  for (let i = 0; i < PUSHED_VALUES_MAX; i++) await push({ name: nameOf(i) });
  expect(await world.failure(push())).toMatchObject(refused);
  await pass(world, PUSHED_VALUE_KEPT_MS + 100);
  expectNothingLeft(world);
});

test("an aborted upload keeps its file until the reads of its pushes have ended", async () => {
  // Storage takes a read of a missing file for damage, and scans its whole cache for the row.
  const world = new LargeCluster();
  const [owner] = world.positions("k").owners as [FakeNode];
  const { values } = owner.store;
  const read = values.read.bind(values);
  const wasThere: boolean[] = [];
  values.read = async (value, at, length) => {
    await sleep(world.clock, 10);
    wasThere.push(values.files.has(value.name));
    return read(value, at, length);
  };
  const writer = owner.coordinator.beginValue(world.key("k"));
  await writer.write(VALUE.subarray(0, START_BYTES));
  writer.abandon();
  await pass(world, 100);
  expect(new Set(wasThere)).toEqual(new Set([true]));
  expect(sentOf(world, "push")).toBe(0);
  expectNothingLeft(world);
});
