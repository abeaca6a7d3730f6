import { describe, expect, test } from "bun:test";
import { SharedRun } from "../../../src/cluster/shared-run.ts";
import { formedWorld } from "../../support/cluster-world.ts";

describe("a shared run", () => {
  test("serves all callers during a run with one more run, then starts afresh", async () => {
    const ends: (() => void)[] = [];
    const shared = new SharedRun(() => new Promise((resolve) => ends.push(resolve)));
    const ended: string[] = [];
    const ask = (who: string) => void shared.ask().then(() => ended.push(who));
    ask("first");
    for (let i = 0; i < 100; i++) ask("later");
    expect(ends).toHaveLength(1);
    ends[0]?.();
    await new Promise((resolve) => setTimeout(resolve, 1));
    expect(ended).toEqual(["first"]);
    expect(ends).toHaveLength(2);
    ends[1]?.();
    await new Promise((resolve) => setTimeout(resolve, 1));
    expect(ended).toHaveLength(101);
    ask("again");
    expect(ends).toHaveLength(3);
  });

  // Regression: each message under a newer layout, and each request for an unknown namespace, asked peers itself.
  test("coalesces many requests for a newer layout", async () => {
    const world = await formedWorld(3);
    const [asker, holder] = world.nodes;
    if (asker === undefined || holder === undefined) throw new Error("no nodes");
    let asked = 0;
    const response = holder.handlers.layout;
    Object.assign(holder.handlers, {
      layout: (...args: Parameters<NonNullable<typeof response>>) => {
        asked++;
        return response?.(...args);
      },
    });
    const targets = Array.from({ length: 1_000 }, () => asker.cluster.refreshLayout(holder.id));
    await world.settle(Promise.all(targets));
    expect(asked).toBe(2);
  });
});
