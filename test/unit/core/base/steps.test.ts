import { expect, test } from "bun:test";
import { atOnce, cachedSteps, mapInSteps } from "../../../../src/core/base/steps.ts";

test("a second caller finishes the computation that the first has begun", () => {
  let calls = 0;
  const numbered = cachedSteps((items: ArrayLike<unknown>) => mapInSteps(items, () => calls++));
  const items = { length: 600 };
  const first = numbered(items);
  first.next();
  expect(calls).toBe(256);
  expect(atOnce(numbered(items))).toBe(atOnce(first));
  expect(calls).toBe(600);
});

test("a computation that has thrown leaves no result", () => {
  const parsed = cachedSteps((texts: string[]) => mapInSteps(texts, (text) => JSON.parse(text)));
  const texts = [...new Array(300).fill("1"), "{"];
  expect(() => atOnce(parsed(texts))).toThrow(SyntaxError);
  expect(() => atOnce(parsed(texts))).toThrow(SyntaxError);
});
