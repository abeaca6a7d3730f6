/** Sloppy quorum and hinted handoff on real processes: writes survive dead regions and later reach their owners. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { hintsAt, ownHints, viewOf } from "../support/harness/hints-kept.ts";
import {
  ask,
  jsonOf,
  type Problem,
  parallel,
  type Reply,
  until,
} from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import type { ServeNode } from "../support/harness/serve-node.ts";

const KEYS = 40;
const CLIENTS = 8;

const cluster = new ServeCluster({
  nodes: 6,
  regions: ["eu", "us", "ap"],
  flags: ["--request-timeout-ms", "3000"],
});

beforeAll(() => cluster.start());
afterAll(() => cluster.close());

interface Explained {
  readonly owners: readonly {
    readonly id: string;
    readonly siblings: readonly { readonly dot: string }[] | null;
    readonly context?: string;
  }[];
  readonly hints: readonly { readonly at: string; readonly for: string }[];
}

function inRegions(...regions: readonly string[]): ServeNode[] {
  return cluster.nodes.filter((node) => regions.includes(cluster.regionOf(node)));
}

function keysOf(prefix: string): string[] {
  return Array.from({ length: KEYS }, (_, index) => `${prefix}-${index}`);
}

function put(node: ServeNode, key: string, query: string): Promise<Reply> {
  const url = `${node.url}/v1/kv/default/${key}?${query}`;
  return ask(url, { method: "PUT", body: `value of ${key}` });
}

async function metric(node: ServeNode, name: string): Promise<number> {
  const text = (await ask(`${node.url}/metrics`)).body.toString();
  return Number(new RegExp(`^${name} (\\d+)`, "m").exec(text)?.[1] ?? "NaN");
}

async function kill(nodes: readonly ServeNode[]): Promise<void> {
  for (const node of nodes) node.signal("SIGKILL");
  await Promise.all(nodes.map((node) => node.ended));
}

async function untilSeenDown(left: readonly ServeNode[], gone: number): Promise<void> {
  for (const node of left) {
    await until(`${node.name} to see ${gone} nodes down`, async () => {
      const { nodes } = await viewOf(node);
      return nodes.filter(({ state }) => state === "down").length === gone ? true : undefined;
    });
  }
}

async function startAgain(nodes: readonly ServeNode[]): Promise<void> {
  const indexes = nodes.map((node) => cluster.nodes.indexOf(node));
  await Promise.all(indexes.map((index) => cluster.restart(index)));
}

async function explain(node: ServeNode, key: string): Promise<Explained> {
  return jsonOf<Explained>(await ask(`${node.url}/v1/cluster/explain/default/${key}`));
}

/** Waits until all hints are delivered and the owners of each key agree. */
async function untilHandedOff(prefix: string): Promise<void> {
  await cluster.untilAllUp();
  await until("all hints to be delivered", async () =>
    (await hintsAt(cluster.nodes)) === 0 ? true : undefined,
  );
  await parallel(keysOf(prefix), CLIENTS, async (key, index) => {
    const node = cluster.node(index % cluster.nodes.length);
    const explained = await until(`the owners of ${key} to be equal`, async () => {
      const now = await explain(node, key);
      const held = now.owners.map(({ siblings, context }) => JSON.stringify([siblings, context]));
      return new Set(held).size === 1 ? now : undefined;
    });
    expect(explained.owners).toHaveLength(3);
    expect(explained.owners[0]?.siblings).toHaveLength(1);
    expect(explained.hints).toEqual([]);
    const got = await ask(`${node.url}/v1/kv/default/${key}?consistency=all`);
    expect([got.status, got.body.toString()]).toEqual([200, `value of ${key}`]);
  });
}

describe("while one region of three is dead", () => {
  const left = () => inRegions("eu", "ap");

  test("writes with w=3 succeed, with a fallback for the third replica", async () => {
    await kill(inRegions("us"));
    await parallel(keysOf("one"), CLIENTS, async (key, index) => {
      const stored = await put(left()[index % 4] as ServeNode, key, "w=3");
      expect([key, stored.status]).toEqual([key, 204]);
      // An owner that is slow on a busy machine gets a fallback as well.
      expect(stored.headers.get("gyre-acks")).toMatch(/^primary=[12] fallback=[12] of=3$/);
    });
    expect(await hintsAt(left())).toBeGreaterThanOrEqual(KEYS);
  });

  test("with sloppy=false they are refused, indeterminate", async () => {
    const refused = await put(left()[0] as ServeNode, "strict", "w=3&sloppy=false");
    expect(refused.status).toBe(503);
    const problem = jsonOf<Problem>(refused);
    expect(problem).toMatchObject({
      code: "quorum_not_reached",
      indeterminate: true,
      needed: 3,
      acks: { fallback: 0, of: 3 },
    });
    // A put that cannot succeed does not wait long for a slow owner. sloppy-put.test.ts checks the exact count in virtual time.
    expect([1, 2]).toContain(problem.acks?.primary ?? 0);
  });

  test("explain shows each hint's target, and every node knows all hint counts", async () => {
    const [node] = left() as [ServeNode];
    const { owners, hints } = await explain(node, "one-0");
    const dead = owners.find(({ siblings }) => siblings === null);
    expect(hints.map((hint) => hint.for)).toContain(dead?.id ?? "nobody");
    for (const observer of left()) {
      await until(`${observer.name} to know of all hints`, async () => {
        const { nodes } = await viewOf(observer);
        const up = nodes.filter(({ state }) => state === "up");
        const known = up.reduce((sum, { hints: kept }) => sum + kept.count, 0);
        return known >= KEYS && known === (await hintsAt(left())) ? true : undefined;
      });
    }
  });

  test("a fallback that is killed has its hints when it is started again", async () => {
    const counts = await Promise.all(left().map(ownHints));
    const most = Math.max(...counts.map(({ count }) => count));
    const at = counts.findIndex(({ count }) => count === most);
    expect(most).toBeGreaterThan(1);
    await kill([left()[at] as ServeNode]);
    await startAgain([left()[at] as ServeNode]);
    // Hints for the dead region remain. A hint for a merely slow owner may have been delivered by now.
    const { count } = await ownHints(left()[at] as ServeNode);
    expect(count).toBeGreaterThan(0);
    for (const key of keysOf("one")) {
      const { owners, hints } = await explain(left()[0] as ServeNode, key);
      const dead = owners.find(({ siblings }) => siblings === null);
      expect(hints.map((hint) => hint.for)).toContain(dead?.id ?? "nobody");
    }
  });

  test("all hints reach their owners when the region restarts", async () => {
    await startAgain(inRegions("us"));
    await untilHandedOff("one");
    const delivered = await Promise.all(
      left().map((node) => metric(node, "gyre_hints_delivered_total")),
    );
    const custody = await Promise.all(
      left().map((node) => metric(node, "gyre_hint_custodies_ended_total")),
    );
    expect(delivered.reduce((sum, count) => sum + count, 0)).toBeGreaterThan(0);
    expect(custody.reduce((sum, count) => sum + count, 0)).toBeGreaterThanOrEqual(KEYS);
  });
});

describe("while two regions of three are dead", () => {
  const left = () => inRegions("ap");

  test("one owner and one fallback make a quorum, for writes and for reads", async () => {
    await kill(inRegions("eu", "us"));
    await untilSeenDown(left(), 4);
    await parallel(keysOf("two"), CLIENTS, async (key, index) => {
      const stored = await put(left()[index % 2] as ServeNode, key, "consistency=quorum");
      expect([key, stored.status]).toEqual([key, 204]);
      expect(stored.headers.get("gyre-acks")).toBe("primary=1 fallback=1 of=3");
      const got = await ask(`${left()[(index + 1) % 2]?.url}/v1/kv/default/${key}`);
      expect([got.status, got.body.toString()]).toEqual([200, `value of ${key}`]);
      expect(got.headers.get("gyre-acks")).toBe("primary=1 fallback=1 of=3");
    });
  });

  test("a key that no fallback has is 503, because the dead owners might have it", async () => {
    const got = await ask(`${left()[0]?.url}/v1/kv/default/never-written`);
    expect(got.status).toBe(503);
    expect(jsonOf(got)).toMatchObject({ code: "quorum_not_reached" });
  });

  test("with every owner dead, the last node accepts and serves writes as a fallback", async () => {
    const [first, last] = left() as [ServeNode, ServeNode];
    const { owners } = await explain(last, "alone");
    const view = await viewOf(last);
    const lastIsOwner = owners.some(({ id }) => id === view.self);
    const [keeper, gone] = lastIsOwner ? [first, last] : [last, first];
    await kill([gone]);
    await untilSeenDown([keeper], 5);
    const stored = await put(keeper, "alone", "w=1");
    expect([stored.status, stored.headers.get("gyre-acks")]).toEqual([
      204,
      "primary=0 fallback=1 of=3",
    ]);
    expect(stored.headers.get("gyre-context")).not.toBeNull();
    const got = await ask(`${keeper.url}/v1/kv/default/alone?r=1`);
    expect([got.status, got.body.toString()]).toEqual([200, "value of alone"]);
    expect((await ask(`${keeper.url}/v1/kv/default/alone?r=1&sloppy=false`)).status).toBe(503);
    await startAgain([gone]);
  });

  test("all hints reach their owners when the regions restart", async () => {
    await startAgain(inRegions("eu", "us"));
    await untilHandedOff("two");
    const got = await until("the write of the last node to be everywhere", async () => {
      const response = await ask(`${cluster.node(0).url}/v1/kv/default/alone?consistency=all`);
      return response.status === 200 ? response : undefined;
    });
    expect(got.body.toString()).toBe("value of alone");
  });
});
