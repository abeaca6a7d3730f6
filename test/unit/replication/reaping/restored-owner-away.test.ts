/** While an owner is down, only the restored rows that it owns wait for it. */
import { afterEach, describe, expect, test } from "bun:test";
import { RESTORED_SIDE_TABLE } from "../../../../src/storage/contract/side-tables.ts";
import { dotOf, siblingOf } from "../../../support/arbitraries.ts";
import { ReapingCluster } from "../../../support/reaping-cluster.ts";

const KEYS = Array.from({ length: 600 }, (_, i) => `k${i}`);
const NO_NOTE = new Uint8Array(0);

let running: ReapingCluster[] = [];
afterEach(async () => {
  for (const cluster of running) await cluster.stop();
  running = [];
});

/** The first of five nodes was restored. The last has lost power, so it neither refuses nor responds. */
function restored() {
  const c = new ReapingCluster(5);
  running.push(c);
  const away = c.node(4);
  c.down.add(away.id);
  c.drop = (_from, to) => (to === away.id ? "silence" : "deliver");
  const dot = dotOf(9, 1, 1);
  const row = { context: [dot], siblings: [siblingOf(dot, { stamp: 2 ** 52 })] };
  for (const key of KEYS)
    c.node(0).store.setSideRow(RESTORED_SIDE_TABLE, c.key(key), row, null, NO_NOTE);
  const waiting = () => c.node(0).store.sideTableUsage().get(RESTORED_SIDE_TABLE)?.rows ?? 0;
  const ofAway = KEYS.filter((key) => c.owners(key).includes(away.id)).length;
  return { c, away, waiting, ofAway };
}

describe("restored rows, while an owner of some is down", () => {
  test("those of other owners do not wait for it", async () => {
    const { c, waiting, ofAway } = restored();
    expect(ofAway).toBeGreaterThan(0);
    await c.pass(500);
    expect(waiting()).toBe(ofAway);
  });

  test("are not read and asked about again and again", async () => {
    const { c, away, waiting, ofAway } = restored();
    c.drop = (_from, to) => (to === away.id ? "refuse" : "deliver");
    await c.pass(3_000);
    const asked = () => c.node(0).sent.filter(({ kind }) => kind === "restored").length;
    const before = asked();
    let looks = 0;
    const { store } = c.node(0);
    const scanSideTable = store.scanSideTable.bind(store);
    store.scanSideTable = (sideTable, after, limit) => {
      if (sideTable === RESTORED_SIDE_TABLE) looks++;
      return scanSideTable(sideTable, after, limit);
    };
    await c.pass(60_000);
    expect(waiting()).toBe(ofAway);
    expect([asked() - before, looks]).toEqual([0, 0]);
    c.down.delete(away.id);
    c.drop = () => "deliver";
    await c.pass(3_000);
    expect(waiting()).toBe(0);
  });
});
