import { expect, test } from "bun:test";
import { Semaphore } from "../../../../src/core/collections/semaphore.ts";

test("limits concurrency, and runs waiters in arrival order", async () => {
  const turns = new Semaphore(2);
  const ends: (() => void)[] = [];
  const begun: number[] = [];
  const all = [0, 1, 2, 3].map((i) =>
    turns.take(() => {
      begun.push(i);
      return new Promise<void>((end) => ends.push(end));
    }),
  );
  expect(begun).toEqual([0, 1]);
  ends[1]?.();
  await all[1];
  expect(begun).toEqual([0, 1, 2]);
  ends[0]?.();
  ends[2]?.();
  await all[2];
  expect(begun).toEqual([0, 1, 2, 3]);
  ends[3]?.();
  await Promise.all(all);
});

test("lower ranks run first, and equal ranks in arrival order", async () => {
  const turns = new Semaphore(1);
  const begun: string[] = [];
  let end = (): void => undefined;
  const first = turns.take(() => new Promise<void>((resolve) => (end = resolve)), 9);
  const others = ["2a", "1a", "3", "2b", "1b"].map((name) =>
    turns.take(async () => void begun.push(name), Number(name[0])),
  );
  end();
  await Promise.all([first, ...others]);
  expect(begun).toEqual(["1a", "1b", "2a", "2b", "3"]);
});
