import { describe, expect, test } from "bun:test";
import { Connections } from "./connections.ts";

const FROM = { index: 0, alive: true };

/** Two connections to node 1, idle since 10 and 20 ms, and a busy one. */
function pool() {
  const connections = new Connections();
  const take = () => connections.take(FROM, 1, 0);
  const [older, newer, busy] = [take(), take(), take()];
  connections.release(older, 10);
  connections.release(newer, 20);
  return { connections, older, newer, busy };
}

describe("simulated connections", () => {
  test("are reused newest first, and only for their own peer", () => {
    const { connections, older, newer } = pool();
    expect(connections.take(FROM, 2, 30).to).toBe(2);
    expect(connections.take(FROM, 1, 30)).toBe(newer);
    expect(connections.take(FROM, 1, 30)).toBe(older);
  });

  test("die at either end of a NAT, the busy ones only if it forgets all", () => {
    const { connections, older, busy } = pool();
    connections.forget(2, "all");
    expect(older.isDead).toBe(false);
    connections.forget(1, "idle");
    expect([older.isDead, busy.isDead]).toEqual([true, false]);
    connections.forget(0, "all");
    expect(busy.isDead).toBe(true);
  });

  test("deadForMs opens a new one, and closes those that have been idle for that long", () => {
    const { connections, newer } = pool();
    connections.forget(0, "all");
    expect(connections.take(FROM, 1, 30, { deadForMs: 15 }).isDead).toBe(false);
    expect(connections.take(FROM, 1, 30)).toBe(newer);
    expect(connections.take(FROM, 1, 30).isDead).toBe(false);
  });
});
