import { expect, test } from "bun:test";
import { NO_POSITION, Roster } from "../../../../src/core/collections/roster.ts";

test("a roster behaves like a Set under any adds and deletes, including repeated ones", () => {
  const all = Array.from({ length: 7 }, (_, name) => ({ name, position: NO_POSITION }));
  const roster = new Roster<(typeof all)[number]>();
  const model = new Set<(typeof all)[number]>();
  for (let n = 0; n < 500; n++) {
    const item = all[(n * n + (n >> 3)) % all.length] as (typeof all)[number];
    const act = n % 5 < 3 ? "add" : "delete";
    roster[act](item);
    model[act](item);
    const names = (items: Iterable<typeof item>) => [...items].map(({ name }) => name).sort();
    expect(names(roster.items)).toEqual(names(model));
    expect(all.map((one) => roster.has(one))).toEqual(all.map((one) => model.has(one)));
  }
});
