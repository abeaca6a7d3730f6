import { describe, expect, test } from "bun:test";
import { encodeHintNote } from "../../src/replication/replica/hint-note.ts";
import { createTestHasher } from "../support/hasher.ts";
import { mayLoseOneMore } from "./fault-atlas.ts";
import { dotOf, HandMade } from "./hand-made.ts";

describe("the only committed copy of a write may be damaged", () => {
  test("not once its node may have acknowledged it, even if the response is in flight", async () => {
    const made = new HandMade(await createTestHasher());
    const { atlas } = made.world;
    const op = made.begin("put");
    made.store(0, made.record(op, dotOf(0, 1), null, null), dotOf(0, 1));
    expect([atlas.mayForgetRow(0, made.key), atlas.mayLoseDatabase(0)]).toEqual([false, false]);
    expect(atlas.mayForgetRow(1, made.key)).toBe(true);
    made.acknowledge(op, 1);
    expect(atlas.mayForgetRow(0, made.key)).toBe(false);
  });

  test("when there is another, and when it was never acknowledged", async () => {
    const made = new HandMade(await createTestHasher());
    const { atlas } = made.world;
    const op = made.begin("put");
    const record = made.record(op, dotOf(0, 1), null, null);
    made.store(0, record, dotOf(0, 1));
    made.store(1, record);
    expect(atlas.mayForgetRow(0, made.key)).toBe(true);
    const refused = made.begin("put");
    made.store(0, made.record(refused, dotOf(0, 2), record, null), dotOf(0, 2));
    expect(atlas.mayForgetRow(0, made.key)).toBe(false);
    refused.status = "info";
    expect(atlas.mayForgetRow(0, made.key)).toBe(true);
  });

  // Seed 51: the only owner of a w=1 write was damaged, and the fallback dropped its hint on that owner's word.
  test("when a fallback has a hint of it, unless that owner alone ends the hint's custody", async () => {
    for (const needed of [1, 2]) {
      const made = new HandMade(await createTestHasher());
      const record = made.record(made.begin("put"), dotOf(0, 1), null, null);
      made.store(0, record, dotOf(0, 1));
      made.keep(2, 1, record, encodeHintNote({ needed, sinceMs: 0 }));
      expect(made.world.atlas.mayForgetRow(0, made.key)).toBe(needed === 2);
    }
  });

  // Seed 8269: a power cut undid the repair of a corrupt row, and the atlas still considered it repaired.
  test("and is damaged again when the disk goes back to where it was", async () => {
    const made = new HandMade(await createTestHasher());
    const { atlas, ledger } = made.world;
    const { disk } = made.world.node(0);
    const record = made.record(made.begin("put"), dotOf(0, 1), null, null);
    made.store(0, record, dotOf(0, 1));
    made.store(1, record);
    const sound = disk.image();
    disk.forget(1, made.key.bytes);
    atlas.forgotRow(0, made.key);
    const rotten = disk.image();
    made.store(0, record);
    const isRotten = (): boolean => ledger.rotten.has(`0/${made.key.name}`);
    ledger.rotten.delete(`0/${made.key.name}`);
    disk.crash();
    disk.putBack(rotten);
    atlas.lostDatabase(0, [made.key]);
    expect(isRotten()).toBe(true);
    disk.putBack(sound);
    atlas.lostDatabase(0, [made.key]);
    expect(isRotten()).toBe(false);
  });
});

test("undiscovered damage to a value file is undone when its row takes the only copy of a w=1 write", async () => {
  for (const needed of [1, 2]) {
    const made = new HandMade(await createTestHasher());
    const { valueFiles } = made.world.node(0);
    const value = { name: "a".repeat(24), node: null };
    await (await valueFiles.open().create(value.name)).append(new Uint8Array(8));
    const first = made.record(made.begin("put"), dotOf(0, 1), null, null);
    const siblings = first.siblings.map((one) => ({ ...one, value, valueBytes: 300_000 }));
    const large = { ...first, siblings };
    made.store(0, large, dotOf(0, 1));
    valueFiles.rot(value.name, 0);
    const op = made.begin("put", { seen: [], terms: { query: "", needed, strict: true } });
    made.store(0, made.record(op, dotOf(0, 2), large, []), dotOf(0, 2));
    expect(valueFiles.isWhole(value.name)).toBe(needed === 1);
  }
});

test("two databases may be lost at once among five nodes, but not among three or four", () => {
  expect([3, 4, 5, 6].map((all) => mayLoseOneMore(all, 1))).toEqual([false, false, true, true]);
  expect([5, 6, 7].map((all) => mayLoseOneMore(all, 2))).toEqual([false, false, true]);
  expect(mayLoseOneMore(3, 0)).toBe(true);
});
