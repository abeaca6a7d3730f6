/** Puts that are sent again under their Idempotency-Key, where a second execution could do harm. */
import { describe, expect, test } from "bun:test";
import { putSibling } from "../../../../src/core/records/record.ts";
import type { CausalRecord, Sibling } from "../../../../src/core/records/version.ts";
import { HintCluster, held, texts } from "../../../support/hint-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const ID = { idempotencyKey: "0123456789abcdef", bodyDigest: "fedcba9876543210" };
const CREATE = { sloppy: false, ifNoneMatch: { any: true } } as const;
const ALL = { consistency: { level: "all" }, sloppy: false } as const;
/** Sent alone, so that no read repair carries it. */
const LARGE = "one".padEnd(5_000, ".");

function cluster() {
  const world = new HintCluster(["eu", "us", "ap"]);
  const [a, b, c] = world.positions("k").owners as [FakeNode, FakeNode, FakeNode];
  /** Cuts the node off from the others. */
  const cutOff = (node: FakeNode): void => {
    world.also = (from, to) => (from === node.id || to === node.id ? "refuse" : "deliver");
  };
  const heal = (): void => {
    world.also = () => "deliver";
  };
  return { world, a, b, c, cutOff, heal };
}

describe("a conditional put that is repeated at a node that missed its first attempt", () => {
  test("replaces nothing that was written since", async () => {
    const { world, a, b, cutOff, heal } = cluster();
    world.also = (_from, _to, kind) => (kind === "read" ? "deliver" : "refuse");
    const first = await world.putAt(b, "k", LARGE, { ...CREATE, ...ID });
    expect(first).toMatchObject({ status: "quorum-not-reached", indeterminate: true });
    cutOff(b);
    expect(await world.putAt(a, "k", "two", CREATE)).toMatchObject({ status: "ok" });
    heal();
    expect(await world.putAt(a, "k", LARGE, { ...CREATE, ...ID })).toMatchObject({ status: "ok" });
    expect(held(a, world.key("k").id)).toContain("two");
    const all = await world.getAt(a, "k", { ...ALL, conflict: "siblings" });
    expect(texts(all)).toEqual([LARGE, "two"]);
  });

  test("is not minted again: it would win reads over what was acknowledged since", async () => {
    const { world, a, b, c, cutOff, heal } = cluster();
    world.also = (_from, _to, kind) => (kind === "read" ? "deliver" : "refuse");
    await world.putAt(b, "k", LARGE, { ...CREATE, ...ID });
    cutOff(b);
    await world.clock.run(world.clock.monotonicMs() + 2_000);
    await world.putAt(a, "k", "two", CREATE);
    heal();
    expect(texts(await world.getAt(c, "k"))).toEqual(["two"]);
    const dot = b.store.rows.get(world.key("k").id)?.record.siblings[0]?.dot;
    const repeat = await world.putAt(a, "k", LARGE, { ...CREATE, ...ID });
    expect(repeat).toMatchObject({ status: "ok", dot, liveSiblings: 2, context: null });
    expect(texts(await world.getAt(c, "k"))).toEqual(["two"]);
  });

  test("may have been executed when no quorum can be asked", async () => {
    const { world, a, b, cutOff, heal } = cluster();
    world.also = (_from, _to, kind) => (kind === "write" ? "refuse" : "deliver");
    await world.putAt(a, "k", LARGE, { ...CREATE, ...ID });
    heal();
    cutOff(b);
    const repeat = await world.putAt(b, "k", LARGE, { ...CREATE, ...ID });
    expect(repeat).toMatchObject({ status: "quorum-not-reached", indeterminate: true });
  });

  test("is refused with another body", async () => {
    const { world, a, b, cutOff, heal } = cluster();
    cutOff(a);
    expect(await world.putAt(b, "k", LARGE, { ...CREATE, ...ID })).toMatchObject({ status: "ok" });
    heal();
    const other = { ...CREATE, ...ID, bodyDigest: "another body, yes" };
    expect(await world.putAt(a, "k", "else", other)).toEqual({ status: "idempotency-mismatch" });
  });
});

describe("a blind put that is repeated at a node that missed its first attempt", () => {
  test("replaces nothing that was written since, and does not hide it", async () => {
    const { world, a, c, cutOff, heal } = cluster();
    cutOff(c);
    expect(await world.putAt(a, "k", "paid", ID)).toMatchObject({ status: "ok" });
    heal();
    await world.clock.run(world.clock.monotonicMs() + 1_000);
    expect(await world.putAt(c, "k", "shipped")).toMatchObject({ status: "ok" });
    expect(await world.putAt(c, "k", "paid", ID)).toMatchObject({ status: "ok" });
    const all = await world.getAt(a, "k", { ...ALL, conflict: "siblings" });
    expect(texts(all)).toEqual(["paid", "shipped"]);
    expect(texts(await world.getAt(c, "k"))).toEqual(["shipped"]);
  });

  test("succeeds when it is replaced at that very moment, without a context for what replaced it", async () => {
    const { world, a, c, cutOff, heal } = cluster();
    cutOff(c);
    expect(await world.putAt(a, "k", "paid", ID)).toMatchObject({ status: "ok" });
    heal();
    const paid = a.store.rows.get(world.key("k").id)?.record as CausalRecord;
    const shipped = {
      ...(paid.siblings[0] as Sibling),
      dot: { actor: a.store.actorId, epoch: 7, counter: 1 },
      idempotencyKey: "",
    };
    const { replica } = c.replication;
    const coordinate = replica.coordinate.bind(replica);
    replica.coordinate = (put, fallbackFor) => {
      replica.merge(put.key, putSibling(paid, null, shipped));
      return coordinate(put, fallbackFor);
    };
    const repeat = await world.putAt(c, "k", "paid", ID);
    expect(repeat).toMatchObject({ status: "ok", dot: paid.siblings[0]?.dot, context: null });
    expect(c.store.rows.get(world.key("k").id)?.record.siblings).toEqual([shipped]);
  });

  test("proceeds after a short wait when no node reports a first attempt", async () => {
    const { world, a } = cluster();
    world.also = () => "silence";
    const startMs = world.clock.monotonicMs();
    const put = { ...ID, consistency: { level: "one" }, sloppy: false } as const;
    expect(await world.putAt(a, "k", "paid", put)).toMatchObject({ status: "ok" });
    expect(world.clock.monotonicMs() - startMs).toBeLessThan(1_100);
  });
});

describe("a blind repeat whose first attempt is known", () => {
  test("may have been executed when it fails again", async () => {
    const { world, a, c } = cluster();
    world.leave(c);
    for (let attempt = 0; attempt < 2; attempt++) {
      const put = await world.putAt(a, "k", "v", { ...ALL, ...ID });
      expect(put).toMatchObject({ status: "quorum-not-reached", indeterminate: true });
    }
  });

  test("is not minted again when the nodes that respond the second time never had it", async () => {
    const { world, a, b, c, cutOff } = cluster();
    cutOff(c);
    await world.putAt(c, "k", LARGE, { ...ID, sloppy: false });
    await world.putAt(a, "k", "two", { sloppy: false });
    let looks = 0;
    world.also = (_from, to, kind) => {
      if (kind !== "read") return "deliver";
      if (to === b.id) return looks === 0 ? "refuse" : "deliver";
      return ++looks > 1 ? "refuse" : "deliver";
    };
    const repeat = await world.putAt(a, "k", LARGE, { ...ID, sloppy: false });
    expect(repeat).toMatchObject({ status: "quorum-not-reached", indeterminate: true });
  });
});

test("is not refused because of a write that a full disk rolls back", async () => {
  const { world, a } = cluster();
  a.store.autoCommit = false;
  const first = a.coordinator.put(world.putRequest("k", "one", ID));
  const other = { ...ID, bodyDigest: "another one.." };
  const second = a.coordinator.put(world.putRequest("k", "two", other));
  await world.clock.run(world.clock.monotonicMs() + 2_000);
  a.store.rollback();
  a.store.autoCommit = true;
  expect([await first, await second]).toMatchObject([
    { status: "disk-full" },
    { status: "disk-full" },
  ]);
});

test("a delete is no repeat of an empty put, nor that of a delete", async () => {
  const { world, a, c } = cluster();
  const deletion = { ...ID, deleted: true, contentType: "" };
  const mismatch = { status: "idempotency-mismatch" } as const;
  expect(await world.putAt(a, "k", "", ID)).toMatchObject({ status: "ok" });
  for (const node of [a, c]) expect(await world.putAt(node, "k", "", deletion)).toEqual(mismatch);
  expect(await world.putAt(a, "gone", "", deletion)).toMatchObject({ status: "ok" });
  expect(await world.putAt(a, "gone", "", ID)).toEqual(mismatch);
});

test("a repeat needs at least the quorum of its first attempt, by which readers judge it", async () => {
  const { world, a, c, cutOff, heal } = cluster();
  cutOff(c);
  expect(await world.putAt(a, "k", "v", { ...ID, ...ALL })).toMatchObject({ indeterminate: true });
  const weaker = { ...ID, consistency: { level: "quorum" } } as const;
  expect(await world.putAt(a, "k", "v", weaker)).toMatchObject({
    status: "quorum-not-reached",
    needed: 3,
  });
  heal();
  expect(await world.putAt(a, "k", "v", weaker)).toMatchObject({
    status: "ok",
    acks: { primary: 3 },
  });
});

test("a repeat needs the quorums that it asks for itself, too", async () => {
  const regions = ["eu", "eu", "eu", "us", "us", "us"];
  const world = new HintCluster(regions, { policy: { regions: { eu: 3, us: 3 } } });
  const [first, ...others] = world.nodes.filter(({ replication }) => replication.region === "eu");
  const a = first as FakeNode;
  world.also = (_from, _to, kind) => (kind === "write" ? "refuse" : "deliver");
  await world.putAt(a, "k", "v", { ...ID, sloppy: false });
  world.also = (_from, to) => (others.some(({ id }) => id === to) ? "refuse" : "deliver");
  const local = { ...ID, consistency: { level: "local-quorum" }, sloppy: false } as const;
  // Four of six have it by then, as the first attempt had asked, but one alone of this region.
  expect(await world.putAt(a, "k", "v", local)).toMatchObject({
    status: "quorum-not-reached",
    acks: { primary: 4 },
  });
});

test("a strict put that is repeated at a fallback does not count that fallback", async () => {
  const world = new HintCluster();
  const { owners, others } = world.positions("k");
  const [a, b, c] = owners as [FakeNode, FakeNode, FakeNode];
  world.leave(b, c);
  const put = { ...ID, context: { entries: [], newestStamp: 0 } };
  expect(await world.putAt(a, "k", "v", { ...put, sloppy: false })).toMatchObject({
    indeterminate: true,
  });
  // Its hints make the fallback know the first attempt.
  await world.putAt(a, "k", "other", { context: put.context });
  world.also = (_from, to, kind) => (to === a.id && kind === "forward" ? "refuse" : "deliver");
  expect(await world.putAt(others[0] as FakeNode, "k", "v", put)).toMatchObject({
    status: "quorum-not-reached",
    acks: { fallback: 0 },
  });
});
