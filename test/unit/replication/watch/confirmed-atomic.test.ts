import { describe, expect, test } from "bun:test";
import {
  isCovered,
  isSameState,
  type KeyState,
} from "../../../../src/replication/watch/key-state.ts";
import { AtomicCluster, KEY } from "../../../support/atomic-cluster.ts";
import { done } from "../../../support/hint-cluster.ts";
import { keysOf, Sources } from "../../../support/watch-sources.ts";

const REFUSED = { ifMatch: { tags: ['"1"'] } };

function start() {
  const c = new AtomicCluster(4);
  const [first, second, third, other = 0] = c.order;
  return { c, s: new Sources(c), first, second, third, other };
}

/** "old" is chosen, and only the first owner has accepted "new". */
async function withUnfinishedWrite() {
  const world = start();
  const { c, s, first } = world;
  await c.put(first, KEY, "old");
  await c.pass(10);
  s.cut(first);
  await c.put(first, KEY, "new", { timeoutMs: 100 });
  await c.pass(2_000);
  return { ...world, named: [s.head(first, KEY)] };
}

describe("an atomic key", () => {
  test("is confirmed in one round, with its revision", async () => {
    const { c, s, first, other } = start();
    const { etag, stamp } = done(await c.put(first, KEY, "v"));
    const named = [s.head(first, KEY)];
    expect(await c.costOf(() => s.confirm(other, KEY, { named }))).toBe("1 reads");
    expect(await s.confirm(other, KEY)).toMatchObject({ revision: stamp, shown: { etag } });
  });

  test("is not named for a promise, a receipt or a new ballot", async () => {
    const { c, s, first, second } = start();
    const empty = await s.page(first, { after: "now" });
    await c.put(first, KEY, "refused", REFUSED);
    expect(keysOf(await s.page(first, { after: empty }))).toEqual([]);
    expect(keysOf(await s.page(first, { interval: { fromMs: 0, toMs: 1e15 } }))).toEqual([]);
    await c.put(first, KEY, "v");
    await c.pass(2_000);
    const after = await s.page(first, { after: empty });
    const told = (await s.confirm(first, KEY)) as KeyState;
    expect(await c.costOf(() => c.put(second, KEY, "refused", REFUSED))).toContain("prepares");
    expect([keysOf(after), keysOf(await s.page(first, { after }))]).toEqual([[KEY], []]);
    // A scan names the row, which is then no news.
    expect(isCovered(told, s.head(first, KEY))).toBe(true);
    expect(isSameState(told, (await s.confirm(second, KEY)) as KeyState)).toBe(true);
  });

  test("never shows a value that has lost, and is confirmed once its source has the winner", async () => {
    const { c, s, first, second, other, named } = await withUnfinishedWrite();
    expect(await s.text(other, KEY, { named })).toBe("failed");
    s.cut();
    await s.confirm(second, KEY, { named });
    await c.pass(10);
    expect(await s.text(other, KEY, { named: [s.head(first, KEY)] })).toBe("old");
  });

  test("settles a named value that may still win, so that it cannot win unnoticed", async () => {
    const { c, s, first, second, third, named } = await withUnfinishedWrite();
    await s.confirm(second, KEY, { named });
    s.cut(third);
    expect(await c.text(first)).toBe("old");
  });

  test("comes to rest although two nodes read each change that they are told of", async () => {
    const { c, s, first, second, third } = await withUnfinishedWrite();
    s.cut();
    const follow = async (): Promise<void> => {
      const named = [first, second, third].map((at) => s.head(at, KEY));
      for (const at of [second, third]) await s.confirm(at, KEY, { named });
    };
    await follow();
    await c.pass(2_000);
    expect(await c.costOf(follow)).toBe("2 reads");
  });

  test("that has expired is deleted by the read, with a new revision", async () => {
    const { c, s, first, other } = start();
    const expiresAtMs = Math.floor(c.clock.wallMs()) + 1_000;
    const { stamp } = done(await c.put(first, KEY, "v", { expiresAtMs }));
    const named = [s.head(first, KEY)];
    expect((await s.confirm(other, KEY, { named }))?.nextExpiryMs).toBe(expiresAtMs);
    await c.pass(1_000);
    const state = await s.confirm(other, KEY, { named });
    expect(state).toMatchObject({ shown: null, isExpired: true });
    expect(state?.revision).toBeGreaterThan(stamp);
  });
});
