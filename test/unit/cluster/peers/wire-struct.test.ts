import { expect, test } from "bun:test";
import type { WireValue } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import {
  appended,
  count,
  exactBytes,
  flag,
  flat,
  list,
  optional,
  ordinal,
  struct,
  text,
  type WireField,
  wireStruct,
} from "../../../../src/cluster/peers/wire/wire-struct.ts";

const PAIR = { name: text(3), size: count };

test("a struct ignores appended fields, unless it limits their number", () => {
  expect(wireStruct(PAIR).decode(["a", 1, "new"])).toEqual({ name: "a", size: 1 });
  expect(struct(PAIR).read([["a", 1, "new"]], 0, "pair")).toEqual({ name: "a", size: 1 });
  expect(() => struct(PAIR, 2).read([["a", 1, "new"]], 0, "pair")).toThrow("pair");
});

test("a field that the sender omits has its default", () => {
  const codec = wireStruct({ size: count, limit: appended(count, 7), isBulk: flag });
  expect(codec.decode([1])).toEqual({ size: 1, limit: 7, isBulk: false });
});

test("an optional field is left out while it is undefined", () => {
  const codec = wireStruct({ size: count, limit: optional(count) });
  expect(codec.encode({ size: 1, limit: undefined })).toEqual([1]);
  expect(codec.encode({ size: 1, limit: 0 })).toEqual([1, 0]);
  expect(codec.decode([1]).limit).toBeUndefined();
});

test("a flat list has no array around its items", () => {
  const items = [
    { name: "a", size: 1 },
    { name: "b", size: 2 },
  ];
  expect(flat(PAIR, 2).write(items)).toEqual(["a", 1, "b", 2]);
  expect(flat(PAIR, 2).read([["a", 1, "b", 2]], 0, "items")).toEqual(items);
});

const FAULTS: readonly (readonly [string, WireField<unknown>, WireValue])[] = [
  ["a list above its limit", list(count, 1), [1, 2]],
  ["a list with a bad item", list(count, 2), [1, -1]],
  ["a flat list above its limit", flat(PAIR, 1), ["a", 1, "b", 2]],
  ["a flat list that ends within an item", flat(PAIR, 2), ["a", 1, "b"]],
  ["too few bytes", exactBytes(2), new Uint8Array(1)],
  ["an unknown ordinal", ordinal(["a", "b"]), 2],
  ["null for an optional field", optional(count), null],
];

for (const [what, field, value] of FAULTS) {
  test(`${what} is refused, with the name of the field`, () => {
    expect(() => field.read([value], 0, "sample")).toThrow("Cannot read field sample");
  });
}
