/** Two copies of the client's modules in one process, as with gyre-client and gyre/testing. */
import { expect, test } from "bun:test";
import { brand, hiddenField } from "../../../src/client/contract/copies.ts";
import { type Scope, sharedWith } from "../../../src/client/transport/scope.ts";

function copyOfClass(name: string): new () => Error {
  class Copy extends Error {}
  brand(Copy, name);
  return Copy;
}

const [Ours, Theirs] = [copyOfClass("Example"), copyOfClass("Example")];

test("instanceof accepts an instance of another copy, and of its subclasses", () => {
  class Subclass extends Theirs {}
  expect(new Theirs()).toBeInstanceOf(Ours);
  expect(new Subclass()).toBeInstanceOf(Ours);
});

test("instanceof refuses other classes, copied fields and primitives", () => {
  const Other = copyOfClass("Other");
  const values: unknown[] = [new Other(), new Error(), { ...new Ours() }, null, undefined, "text"];
  expect(values.filter((value) => value instanceof Ours)).toEqual([]);
});

test("a subclass accepts only its own instances", () => {
  class Subclass extends Ours {}
  class Sibling extends Ours {}
  const values = [new Subclass(), new Sibling(), new Ours(), new Theirs()];
  expect(values.map((value) => value instanceof Subclass)).toEqual([true, false, false, false]);
});

test("another copy reads a hidden field, which a spread leaves out", () => {
  const holder = {};
  hiddenField<number>("example").set(holder, 7);
  const theirs = hiddenField<number>("example");
  expect([theirs.get(holder), theirs.get({ ...holder })]).toEqual([7, undefined]);
});

test("another copy finds the shared state of a scope", () => {
  const scope: Scope = {};
  const entry = sharedWith<object>("example")(scope, "key", () => ({}));
  expect(sharedWith<object>("example")(scope, "key", () => ({}))).toBe(entry);
  expect(sharedWith<object>("other")(scope, "key", () => ({}))).not.toBe(entry);
});
