import { expect, test } from "bun:test";
import type { SlidingAdd } from "../../../../src/core/atomic/operations.ts";
import { slide, windowMetadata } from "../../../../src/core/atomic/sliding-add.ts";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { AtomicKey, GET, START_MS, writeOf } from "../../../support/atomic-key.ts";

const addOf = (by: number, atMs: number | null, max: number | null = 5): SlidingAdd => ({
  op: "slide",
  by,
  max,
  windowMs: 100,
  atMs,
  expiresAtMs: 0,
});
const stored = (text: string, windowMs = 100) => ({
  bytes: utf8Encode(text),
  metadata: windowMetadata(windowMs),
});

test("each amount counts for the window, and a refusal says when its amount fits", () => {
  const key = new AtomicKey();
  const adds = [addOf(2, 0), addOf(3, 40), addOf(3, 99), addOf(2, 100), addOf(0, 140)];
  expect(adds.map((add) => key.run(writeOf(add)))).toMatchObject([
    { status: "added", value: 2, expiresAtMs: 100 },
    { status: "added", value: 5, expiresAtMs: 100 },
    { status: "out-of-range", value: 5, expiresAtMs: 140 },
    { status: "added", value: 5, expiresAtMs: 140 },
    { status: "added", value: 2, expiresAtMs: 200 },
  ]);
  const log = { value: utf8Encode("[40,3,60,2]"), metadata: '{"window":"sliding-100"}' };
  expect(key.run(GET)).toMatchObject({ value: log });
});

test("an add without a time has the writer's", () => {
  const result = new AtomicKey().run(writeOf(addOf(1, null)));
  expect(result).toMatchObject({ expiresAtMs: START_MS + 100 });
});

test("a negative amount stops at zero, ignores max, and leaves no empty log", () => {
  const log = stored("[10,4,10,4]");
  expect(slide(log, addOf(-1, 20), 0)).toMatchObject({ value: 7, log: utf8Encode("[10,4,10,3]") });
  expect(slide(log, addOf(-9, 20), 0)).toMatchObject({ value: 0, log: "empty" });
  expect(slide(null, addOf(-1, 20), 0)).toMatchObject({ value: 0, log: "same" });
});

test("a sum beyond 2^53-1 is out of range", () => {
  const full = stored(`[1,${Number.MAX_SAFE_INTEGER}]`);
  expect(slide(full, addOf(1, 1, null), 0).status).toBe("out-of-range");
});

test("any value but this window's log is refused", () => {
  const most = Number.MAX_SAFE_INTEGER;
  const texts = ["", "7", "{}", "[1]", "[1,-1]", "[1,0.5]", '[1,"1"]', `[${most},1]`];
  const overfull = [`[1,${most},1,${most}]`, `[1,1${",0,1".repeat(16_382)}]`];
  const values = [stored("[1,1]", 101), ...[...texts, ...overfull].map((text) => stored(text))];
  for (const value of values)
    expect(slide(value, addOf(1e15, 1, null), 0).status).toBe("not-a-number");
});
