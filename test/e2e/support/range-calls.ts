/** Counts, lists with values and deletes a prefix. The client chooses its requests by what the node can do. */
import { expect } from "bun:test";
import type { GyreClient } from "../../../src/client/client.ts";

/** More than a page. */
const KEYS = 1_100;
const BATCH_KEYS = 100;

/** REQUIRES: no key has this prefix yet. */
export async function expectRangeCalls(gyre: GyreClient, prefix: string): Promise<void> {
  const keys = Array.from({ length: KEYS }, (_, index) => `${prefix}in/${10_000 + index}`);
  for (let at = 0; at < KEYS; at += BATCH_KEYS) {
    const slice = keys.slice(at, at + BATCH_KEYS);
    const results = await gyre.batch(slice.map((key) => ({ op: "put", key, text: `of ${key}` })));
    expect(results.filter(({ status }) => status !== 204)).toEqual([]);
  }
  await gyre.put(`${prefix}out`, "kept");
  await gyre.delete(keys.splice(500, 1)[0] as string);
  const range = { prefix: `${prefix}in/` };

  expect(await gyre.count(range)).toBe(keys.length);

  const listed = await Array.fromAsync(gyre.list({ ...range, values: true }));
  expect(listed.map((one) => [one.name, one.text()])).toEqual(
    keys.map((key) => [key, `of ${key}`]),
  );

  expect(await gyre.deleteAll(range)).toBe(keys.length);
  // A value that its tombstone has not replaced would show as a sibling.
  expect(await gyre.count({ ...range, conflict: "siblings" })).toBe(0);
  expect(await gyre.getText(`${prefix}out`)).toBe("kept");
}
