import { beforeEach, describe, expect, test } from "bun:test";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { PLAN } from "../../../support/fake-ring.ts";
import { createHttpWorld, type HttpWorld, NODE_B, ORIGIN } from "../../../support/http-world.ts";

let platform: FakePlatform;
let world: HttpWorld;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  platform.servers.set(ORIGIN, serverOf(world));
});

describe("gyre cluster copies", () => {
  test.each([
    [["copies", "2", "--yes"], { default: { n: 2 } }],
    [["copies", "n=2", "--yes", "--policy", "eu=1"], { "eu=1": { n: 2 } }],
    [["copies", "eu=2,us=1", "--yes"], { default: { regions: { eu: 2, us: 1 } } }],
    [["plan", "--copies", "eu=2", "--policy", "n=2"], { "n=2": { regions: { eu: 2 } } }],
  ])("%j", async (words, policies) => {
    expect(await platform.run("cluster", ...words)).toBe(0);
    expect(world.ring.asked.at(-1)?.[1]).toMatchObject({ takeIn: false, policies });
  });

  test("shows what changes for which namespaces, and that fewer copies cost nothing", async () => {
    const policy = { name: "default", before: { n: 3 }, after: { regions: { eu: 1, ap: 1 } } };
    const moves = [{ ...PLAN.moves[0], from: NODE_B as never, to: null, units: 16, bytes: 4096 }];
    const plan = { ...PLAN, moves, policies: [{ ...policy, namespaces: ["default", "shop"] }] };
    world.ring.planned = { status: "planned", plan };
    await platform.run("cluster", "plan", "--copies", "ap=1,eu=1");
    const lines = platform.outText().split("\n");
    expect(lines[0]).toBe(
      "Placement policy default: n=3 -> ap=1,eu=1, for the namespaces default, shop",
    );
    expect(platform.outText()).toMatch(/^16 shards .*fewer copies/m);
    expect(lines).toContain("  00000000 -> dropped  16 shards, 4.0 KiB");
  });

  test.each([
    [["copies"], "Missing COPIES", 2],
    [["copies", "many"], 'Cannot use the copies "many", want a number of copies', 2],
    [["copies", "2"], "--yes", 2],
    [["plan", "--policy", "n=2"], "with --copies", 2],
    [["copies", "99", "--yes"], "want a whole number from 1 to 16", 1],
  ])("%j ends with what is wrong", async (words, message, code) => {
    expect(await platform.run("cluster", ...words)).toBe(code);
    expect(platform.errText()).toContain(message);
    expect(world.ring.asked.filter(([what]) => what === "order")).toEqual([]);
  });
});
