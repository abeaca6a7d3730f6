import { beforeEach, describe, expect, test } from "bun:test";
import {
  createHttpWorld,
  type HttpWorld,
  NODE_A,
  NODE_B,
  problemOf,
} from "../../../support/http-world.ts";

let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
});

async function json(path: string): Promise<Record<string, unknown>> {
  const response = await world.call("GET", path);
  expect(response.status).toBe(200);
  return (await response.json()) as Record<string, unknown>;
}

describe("GET /v1/cluster", () => {
  test("has the shape that tools rely on", async () => {
    const cluster = await json("/v1/cluster");
    expect(cluster).toMatchObject({
      clusterId: "c".repeat(32),
      self: NODE_A,
      layout: { version: 3, state: "stable", formed: true },
    });
    const nodes = cluster["nodes"] as Record<string, unknown>[];
    expect(nodes).toHaveLength(2);
    expect(nodes[0]).toEqual({
      id: NODE_A,
      region: "eu",
      zone: "z1",
      role: "storage",
      url: "http://eu.test",
      peerUrl: "",
      state: "up",
      incarnation: 4,
      keys: 10,
      knowsStripes: true,
      bytes: 100,
      inLayout: true,
      clockIsOff: false,
      openAnyway: false,
      roundTripMs: 0,
      hints: { count: 3, bytes: 30 },
    });
    expect(nodes[1]).toMatchObject({ id: NODE_B, state: "down", roundTripMs: 12.3 });
  });

  test("has the disk of a member that reports it", async () => {
    const disk = { fsyncMs: 301.5, peersFsyncMs: 0.4, isSlow: true };
    world.otherMember = { state: "up", report: { sequence: 1, disk } };
    expect(await json("/v1/cluster")).toMatchObject({ nodes: [{}, { disk }] });
  });

  test("is changing until all shards are moved, and all leaving nodes have left", async () => {
    const { layout } = world;
    if (layout === undefined) throw new Error("No layout");
    const leaver = { id: NODE_B, successor: null, isLost: false };
    const round = { id: 3, phase: "copying", next: {} } as const;
    const change = { moved: 3, leaving: [], isPaused: false, round: null };
    for (const [more, state] of [
      [{}, "stable"],
      [{ leaving: [leaver] }, "changing"],
      [{ round }, "changing"],
    ] as const) {
      world.layout = { ...layout, change: { ...change, ...more } };
      expect(await json("/v1/cluster")).toMatchObject({ layout: { state } });
    }
  });

  test("responds before there is a layout, for tools that wait for a node to join", async () => {
    world.layout = undefined;
    expect(await json("/v1/cluster")).toMatchObject({
      clusterId: null,
      layout: { version: 0, state: "changing", formed: false },
    });
    const ring = await world.call("GET", "/v1/cluster/ring");
    expect((await problemOf(ring))["code"]).toBe("not_formed");
  });
});

describe("GET /v1/cluster/ring", () => {
  test("names the owners of each partition by their index in the list of nodes", async () => {
    const ring = await json("/v1/cluster/ring");
    expect(ring["nodes"]).toEqual([NODE_A, NODE_B]);
    expect(ring["partitions"]).toBe(16);
    const policies = ring["policies"] as Record<string, { placement: unknown; owners: number[][] }>;
    expect(Object.keys(policies)).toEqual(["default", "eu-only"]);
    expect(policies["default"]?.placement).toEqual({ n: 3 });
    expect(policies["default"]?.owners).toEqual(Array.from({ length: 16 }, () => [0, 1]));
  });
});

describe("GET /v1/cluster/explain", () => {
  test("takes the key from the raw path or ?key=, like a get", async () => {
    const want = { partition: 7, fallbacks: ["b"], hints: [] };
    expect(await json("/v1/cluster/explain/default/a/b%2Fc")).toMatchObject(want);
    expect(await json("/v1/cluster/explain/default?key=..")).toMatchObject(want);
  });

  test("refuses what a get refuses", async () => {
    const bad = [
      ["default/%zz", 400],
      ["default", 400],
      ["default/", 400],
      ["default/a?consistency=one", 400],
      ["nope/a", 404],
      ["default/a/../b", 400],
    ] as const;
    for (const [tail, status] of bad) {
      expect((await world.call("GET", `/v1/cluster/explain/${tail}`)).status).toBe(status);
    }
  });
});

test("no cluster route takes options", async () => {
  expect((await world.call("GET", "/v1/cluster?x=1")).status).toBe(400);
  expect((await world.call("GET", "/v1/cluster/ring?policy=default")).status).toBe(400);
});
