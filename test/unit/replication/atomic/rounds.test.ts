import { describe, expect, test } from "bun:test";
import { TERM_STEPS } from "../../../../src/core/atomic/columns.ts";
import { ATOMIC_COLD_MS, ATOMIC_VALUE_BYTES_MAX } from "../../../../src/core/base/limits.ts";
import { AtomicCluster, KEY } from "../../../support/atomic-cluster.ts";

describe("the cost of an operation", () => {
  test("a first write takes two rounds, the next one at that node one, and a get one", async () => {
    const c = new AtomicCluster();
    const [first, second, third] = c.order;
    expect(await c.costOf(() => c.text(first))).toBe("1 reads");
    expect(await c.costOf(() => c.change(second))).toBe("1 prepares, 1 writes");
    expect(await c.costOf(() => c.change(second))).toBe("1 writes");
    const sequences = () => c.nodes.map(({ store }) => store.lastSequence());
    const before = sequences();
    expect(await c.costOf(() => c.text(third))).toBe("1 reads");
    expect(sequences()).toEqual(before);
    expect(await c.text(third)).toBe("2");
  });

  test("only a majority is asked for a promise, and yet all owners end with the same row", async () => {
    const c = new AtomicCluster();
    await c.costOf(() => c.change(0));
    expect(
      c
        .node(0)
        .sent.map(({ to }) => to)
        .sort(),
    ).toEqual([1, 1, 2].map((at) => c.node(at).id));
    const digests = c.nodes.map(({ store }) => String(store.digestOf(c.key(KEY))));
    expect(new Set(digests).size).toBe(1);
  });

  test("a busy key goes to its first owner, and a cold one to the owner that is asked", async () => {
    const c = new AtomicCluster();
    const [, second, third] = c.order;
    await c.change(second);
    expect(await c.costOf(() => c.change(third))).toBe("1 forwarded, 1 prepares, 1 writes");
    expect(await c.costOf(() => c.change(second))).toBe("1 forwarded, 1 writes");
    await c.pass(ATOMIC_COLD_MS + 1);
    expect(await c.costOf(() => c.change(third))).toBe("1 prepares, 1 writes");
    expect(await c.text(second)).toBe("4");
  });

  test("a term is taken again when its steps are used up", async () => {
    const c = new AtomicCluster(1, 1);
    const cost = await c.costOf(async () => {
      for (let i = 0; i <= TERM_STEPS; i++) await c.change(0);
    });
    expect(cost).toBe(`2 prepares, ${TERM_STEPS + 1} writes`);
  });

  test("concurrent adds through all nodes share rounds, and each gets its own number", async () => {
    const c = new AtomicCluster(5);
    const numbers: number[] = [];
    const client = async (at: number): Promise<void> => {
      for (let i = 0; i < 10; i++) {
        const outcome = await c.begin(at);
        numbers.push(outcome.status === "added" ? outcome.value : -1);
      }
    };
    await c.settle(Promise.all(Array.from({ length: 60 }, (_, i) => client(i % 5))));
    expect(numbers.sort((a, b) => a - b)).toEqual(Array.from({ length: 600 }, (_, i) => i + 1));
    expect(c.total("atomicWrites")).toBeLessThan(60);
    expect(c.total("atomicPrepares")).toBeLessThan(10);
  });
});

test("a node that owns nothing gets the same results as an owner", async () => {
  const c = new AtomicCluster(4);
  const [, , , other = 0] = c.order;
  const value = "v".repeat(ATOMIC_VALUE_BYTES_MAX);
  const put = await c.put(other, KEY, value, { metadata: "{}", ifNoneMatch: { any: true } });
  if (put.status !== "ok") throw new Error(put.status);
  expect(await c.text(other)).toBe(value);
  expect(await c.put(other, KEY, "", { ifMatch: { tags: ['"1"'] } })).toEqual({
    status: "precondition-failed",
    etag: put.etag,
  });
  expect(await c.change(other)).toEqual({ status: "not-a-number" });
  const expiresAtMs = Math.floor(c.clock.wallMs()) + 60_000;
  const touch = { change: { op: "touch", expiresAtMs }, context: put.context } as const;
  expect(await c.change(other, touch)).toMatchObject({ status: "touched", expiresAtMs });
  expect(await c.change(other, touch)).toMatchObject({ status: "precondition-failed" });
  expect(await c.change(other, { change: { op: "take" } })).toMatchObject({
    status: "taken",
    value: new TextEncoder().encode(value),
    metadata: "{}",
  });
  expect(await c.change(other, { change: { op: "take" } })).toMatchObject({ status: "absent" });
  const change = { op: "add", by: -5, min: -7, max: null, expiresAtMs } as const;
  expect(await c.change(other, { change })).toMatchObject({ status: "added", value: -5 });
  expect(await c.change(other, { change })).toEqual({
    status: "out-of-range",
    value: -5,
    expiresAtMs,
  });
  await c.pass(60_000);
  expect(await c.costOf(() => c.text(other))).toBe("1 forwarded, 1 reads, 1 writes");
  expect(await c.text(other)).toBeNull();
});
