import { beforeEach, describe, expect, test } from "bun:test";
import type { RebalanceView } from "../../../../src/cluster/rebalance/control.ts";
import { parseClusterId, parseMachineId } from "../../../../src/core/base/ids.ts";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { PLAN, SETTLED } from "../../../support/fake-ring.ts";
import { createHttpWorld, type HttpWorld, NODE_B, ORIGIN } from "../../../support/http-world.ts";

let platform: FakePlatform;
let world: HttpWorld;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  platform.servers.set(ORIGIN, serverOf(world));
});

/** B leaves: a part of its shards has been copied. */
function leaving(shardsCopied: number, more: Partial<RebalanceView> = {}): RebalanceView {
  const [a, b] = SETTLED.members;
  if (a === undefined || b === undefined) throw new Error("No members");
  return {
    ...SETTLED,
    layoutVersion: 5,
    state: "copying",
    progress: shardsCopied / 16,
    unitsAtFirst: 16,
    unitsLeft: 16,
    unitsInWave: 16,
    bytesLeft: 1_048_576,
    waits: { why: "copying", for: [a.id] },
    members: [
      {
        ...a,
        unitsToCopy: 16,
        unitsCopied: shardsCopied,
        keysCopied: 10 * shardsCopied,
        bytesCopied: 4096,
      },
      { ...b, role: "leaves" },
    ],
    ...more,
  };
}
const GONE: RebalanceView = { ...SETTLED, layoutVersion: 8, members: SETTLED.members.slice(0, 1) };

describe("gyre cluster accept-gaps", () => {
  test("needs a confirmation", async () => {
    expect(await platform.run("cluster", "accept-gaps")).toBe(2);
    expect(platform.errText()).toContain("confirm with --yes");
  });

  test("says that no gaps remain, also as JSON", async () => {
    expect(await platform.run("cluster", "accept-gaps", "--yes")).toBe(0);
    expect(platform.errText()).toBe("no gaps remain\n");
    expect(await platform.run("cluster", "accept-gaps", "--yes", "--json")).toBe(0);
    expect(JSON.parse(platform.outText())).toEqual({ accepted: { count: 0, partitions: {} } });
  });
});

describe("gyre cluster ring", () => {
  test("shows a settled ring", async () => {
    expect(await platform.run("cluster", "ring")).toBe(0);
    expect(platform.outText()).toBe(
      [
        "Settled: all shards are in place; layout version 3",
        "",
        "NODE      ADDRESS         ROLE   SHARDS",
        "00000000  http://eu.test  stays  32",
        "00000000  http://us.test  stays  32",
        "",
      ].join("\n"),
    );
  });

  test("shows the progress of a rebalance, and which node it waits for", async () => {
    world.ring.views = [leaving(4)];
    await platform.run("cluster", "ring");
    const [first, second] = platform.outText().split("\n");
    expect(first).toMatch(/25 % .*16 shards .*1\.0 MiB .*version 5$/);
    expect(second).toMatch(/00000000 \(http:\/\/eu\.test\) to copy/);
    expect(platform.outText()).toContain("4 of 16: 40 keys, 4.0 KiB");
  });

  test("says why a rebalance is stalled, also while it waits, and then gives no time left", async () => {
    const advice = "Stop it: gyre cluster abort";
    const stalls = [{ cause: "disk-full", node: NODE_B, reason: "B is full", advice }] as const;
    const stalled = leaving(8, { stalls, stalledMs: 180_000, unitsLeft: 0, rowsToHandOff: 7 });
    world.ring.views = [stalled];
    await platform.run("cluster", "ring", "--url", ORIGIN);
    expect(platform.outText().split("\n").slice(0, 3)).toEqual([
      "Blocked for 3 min: 50 % done, all shards have moved, 7 rows to hand off; layout version 5",
      "B is full",
      `  ${advice} --url ${ORIGIN}`,
    ]);
    world.ring.views = [leaving(0), ...Array.from({ length: 6 }, () => stalled), GONE];
    await platform.run("cluster", "ring", "--wait");
    expect(platform.errText()).toContain("moving: 50 % blocked: B is full,");
  });

  test("gives advice when a required node is unreachable", async () => {
    const [a, b] = leaving(4).members;
    if (a === undefined || b === undefined) throw new Error("No members");
    // A healthy node waits too. The advice must not be to remove that one.
    const well = { ...b, id: "f".repeat(32) as typeof b.id };
    const waits = { why: "copying", for: [well.id, a.id] } as const;
    world.ring.views = [leaving(0, { waits, members: [{ ...a, isHeard: false }, well] })];
    await platform.run("cluster", "ring", "--url", ORIGIN);
    expect(platform.outText()).toContain("for 00000000 (http://eu.test), which");
    expect(platform.outText()).toContain("Blocked: 0 %");
    expect(platform.outText()).toContain(`gyre cluster remove 00000000 --url ${ORIGIN}\n`);
  });

  test("--wait does not take a new cluster at the address for the end of the rebalance", async () => {
    world.ring.views = [leaving(4), GONE];
    let polls = 0;
    platform.servers.set(ORIGIN, (request) => {
      if (request.target.endsWith("/change") && ++polls === 2 && world.layout !== undefined)
        world.layout = { ...world.layout, clusterId: parseClusterId("d".repeat(32)) };
      return serverOf(world)(request);
    });
    expect(await platform.run("cluster", "ring", "--wait")).toBe(1);
    expect(platform.errText()).toContain("now belongs to the cluster");
  });

  test("shows how to continue a stopped rebalance, and --wait fails on it", async () => {
    world.ring.views = [leaving(4, { state: "paused", waits: { why: "paused", for: [] } })];
    await platform.run("cluster", "ring");
    expect(platform.outText()).toMatch(/^Stopped .*16 shards .*1\.0 MiB.*\n.*gyre cluster plan\n/);
    expect(await platform.run("cluster", "ring", "--wait")).toBe(1);
    expect(platform.errText()).toContain("gyre cluster plan");
  });

  test("gives advice for an unreachable node that blocks nothing", async () => {
    const members = SETTLED.members.map((member) => ({ ...member, isHeard: member.id !== NODE_B }));
    world.ring.views = [{ ...SETTLED, members }];
    await platform.run("cluster", "ring");
    expect(platform.outText()).toMatch(/^Settled/);
    expect(platform.outText()).toMatch(/^00000000 .*gyre cluster remove 00000000$/m);
  });

  test("names the nodes that are waiting to join", async () => {
    const newcomer = {
      id: NODE_B,
      url: "http://new.test",
      peerUrl: "",
      takenInMs: 25_400,
      reason: "",
    };
    const held = { ...newcomer, takenInMs: null, reason: "waits for an order" };
    world.ring.views = [{ ...SETTLED, newcomers: [newcomer, held] }];
    await platform.run("cluster", "status");
    expect(platform.outText()).toMatch(/new\.test\) .*26 s\n.*new\.test\) waits for an order\n/);
  });

  describe("--wait, when a node was about to join", () => {
    const newcomer = { id: NODE_B, url: "", peerUrl: "", takenInMs: 0, reason: "" };
    const due = { ...GONE, newcomers: [newcomer] };
    const held = { ...GONE, newcomers: [{ ...newcomer, takenInMs: null }] };

    // The node had been admitted, and the view still had the layout from before.
    test.each([
      ["listed nowhere", GONE],
      ["held up", held],
    ])("continues while it is briefly %s", async (_, view) => {
      world.ring.views = [due, view, view, { ...SETTLED, layoutVersion: 12 }];
      expect(await platform.run("cluster", "ring", "--wait")).toBe(0);
      expect(platform.outText()).toMatch(/^Settled.* version 12\n/);
    });

    test("ends if it stays held up", async () => {
      world.ring.views = [due, held];
      expect(await platform.run("cluster", "ring", "--wait")).toBe(0);
    });
  });

  test("--json prints the API's response", async () => {
    expect(await platform.run("cluster", "ring", "--json")).toBe(0);
    expect(JSON.parse(platform.outText())).toEqual(SETTLED);
  });
});

test("gyre cluster force passes on the lost nodes", async () => {
  expect(await platform.run("cluster", "force", "us.test", "--yes")).toBe(0);
  expect(world.ring.asked).toEqual([["force", [NODE_B]]]);
});

describe("gyre cluster plan", () => {
  test("shows the balance, the moves and the command that applies them", async () => {
    expect(await platform.run("cluster", "plan", "--leave", "us.test")).toBe(0);
    expect(platform.outText()).toBe(
      [
        "NODE      ADDRESS         REGION  PLAN    SHARDS    BYTES",
        "00000000  http://eu.test  eu      stays   16 -> 32  1.0 MiB -> 2.0 MiB",
        "00000000  http://us.test  us      leaves  16 -> 0   1.0 MiB -> 0 B",
        "",
        "16 shards with about 1.0 MiB will move in 1 round:",
        "  00000000 -> 00000000  16 shards, 1.0 MiB",
        "",
        `Nothing has changed yet. To apply it: gyre cluster apply leave:${NODE_B}@3f9a0c1b`,
        "",
      ].join("\n"),
    );
  });

  test("shows changed labels and warnings", async () => {
    const machine = parseMachineId("db1");
    const members = PLAN.members.map((member, index) =>
      index === 0 ? { ...member, machine, machineBefore: null } : member,
    );
    const plan = { ...PLAN, members, warnings: ["No way back"] };
    world.ring.planned = { status: "planned", plan };
    expect(await platform.run("cluster", "plan")).toBe(0);
    expect(platform.outText()).toMatch(/REGION +MACHINE +PLAN.*\n.* us +- .*\n.* \(none\) -> db1 /);
    expect(platform.outText()).toContain("\nWarning: No way back\n");
  });

  test("with nothing to do is no failure", async () => {
    world.ring.planned = { status: "unchanged", reason: "All is as asked" };
    expect(await platform.run("cluster", "plan")).toBe(0);
    expect(platform.errText()).toBe("nothing to do: All is as asked\n");
    expect(await platform.run("cluster", "plan", "--json")).toBe(0);
    expect(JSON.parse(platform.outText())).toEqual({ id: null, reason: "All is as asked" });
  });

  test("passes on all that can be asked for", async () => {
    const flags = ["--join", "--replace", "us.test=eu.test", "--accept-fewer-copies"];
    await platform.run("cluster", "plan", ...flags);
    const order = { takeIn: true, replace: [{ node: NODE_B }], acceptsFewerCopies: true };
    expect(world.ring.asked[0]?.[1]).toMatchObject(order);
  });

  test("shows warnings, and only the largest of many moves", async () => {
    const [move] = PLAN.moves;
    if (move === undefined) throw new Error("No move");
    const moves = Array.from({ length: 20 }, (_, index) => ({ ...move, units: index + 1 }));
    const plan = { ...PLAN, moves, warnings: ["Node 1 has room for 3 GiB and gets 4"] };
    world.ring.planned = { status: "planned", plan };
    await platform.run("cluster", "plan");
    expect(platform.outText()).toMatch(/ 20 shards.*\n.* 19 shards/);
    expect(platform.outText()).toMatch(/ 8 smaller moves.*--json.*\nWarning: Node 1/);
  });
});

describe("gyre cluster leave", () => {
  test("asks for confirmation, and requires --yes without a terminal", async () => {
    expect(await platform.run("cluster", "leave", "us.test")).toBe(2);
    expect(platform.errText()).toContain("--yes");
    platform.stdinIsTerminal = true;
    expect(await platform.run("cluster", "leave", "us.test")).toBe(1);
    expect(world.ring.asked.map(([what]) => what)).toEqual(["plan", "plan"]);
    platform.confirms = true;
    expect(await platform.run("cluster", "leave", "us.test")).toBe(0);
    expect(platform.errText().endsWith("gyre cluster ring\n")).toBe(true);
  });

  test("waits until the node is gone", async () => {
    world.ring.views = [leaving(0), leaving(8), GONE];
    expect(await platform.run("cluster", "decommission", "us.test", "--yes", "--wait")).toBe(0);
    expect(platform.errText()).toMatch(/\ndone: .*\n$/);
  });

  test("prints progress without repeating the same line", async () => {
    world.ring.views = [...Array.from({ length: 30 }, () => leaving(8)), leaving(12), GONE];
    expect(await platform.run("cluster", "ring", "--wait")).toBe(0);
    const lines = platform
      .errText()
      .split("\n")
      .filter((line) => line.startsWith("moving"));
    expect(lines).toEqual([
      "moving: 50 % copying: 00000000, 80 keys, 4.0 KiB",
      "moving: 75 % 30 s left, copying: 00000000, 120 keys, 4.0 KiB",
    ]);
  });

  test("fails if the rebalance is reverted meanwhile", async () => {
    world.ring.views = [leaving(0), leaving(8), SETTLED];
    expect(await platform.run("cluster", "leave", "us.test", "--yes", "--wait")).toBe(1);
    expect(platform.errText()).toContain("node 00000000 stays");
  });

  test("polls another node when the polled one leaves", async () => {
    const other = serverOf(world);
    platform.servers.set("http://eu.test", other);
    world.ring.views = [leaving(0), GONE];
    platform.servers.set(ORIGIN, async (request) => {
      if (world.ring.views.length === 1) platform.servers.delete(ORIGIN);
      return await other(request);
    });
    expect(await platform.run("cluster", "leave", "us.test", "--yes", "--wait", "--json")).toBe(0);
    expect(JSON.parse(platform.outText())).toMatchObject({ state: "settled", layoutVersion: 8 });
  });

  test("plans again, a limited number of times, when the plan is outdated", async () => {
    world.ring.ordered = { status: "moved-on", reason: "Version 4 came between" };
    expect(await platform.run("cluster", "leave", "us.test", "--yes")).toBe(1);
    expect(platform.errText()).toContain("Version 4 came between (plan_outdated");
    expect(world.ring.asked.filter(([what]) => what === "order")).toHaveLength(5);
  });

  test("is no failure when the same order arrives between plan and apply", async () => {
    world.ring.ordered = { status: "unchanged", reason: "It leaves already" };
    expect(await platform.run("cluster", "leave", "us.test", "--yes")).toBe(0);
  });

  test("is no failure when repeated", async () => {
    world.ring.planned = { status: "unchanged", reason: "It leaves already" };
    expect(await platform.run("cluster", "leave", "us.test")).toBe(0);
    expect(platform.errText()).toBe("It leaves already; see gyre cluster ring\n");
  });
});

describe("the other commands", () => {
  test.each([
    [["remove", "us.test", "--yes"], { remove: [NODE_B] }],
    [["replace", "us.test", "eu.test", "--yes"], { replace: [{ node: NODE_B }] }],
    [["apply", `stay:${NODE_B}@1`], { stay: [NODE_B] }],
  ])("%j", async (words, order) => {
    expect(await platform.run("cluster", ...words)).toBe(0);
    expect(world.ring.asked.at(-1)?.[1]).toMatchObject(order);
  });

  test("an unavailable cluster is reported at once, without a retry", async () => {
    const reason = "No majority of electors answered";
    world.ring.ordered = { status: "unavailable", reason };
    expect(await platform.run("cluster", "apply", "join@1")).toBe(3);
    expect(platform.errText()).toContain(reason);
    expect(world.ring.asked).toHaveLength(1);
  });

  test("abort and rate", async () => {
    expect(await platform.run("cluster", "abort")).toBe(0);
    expect(await platform.run("cluster", "rate", "16MiB")).toBe(0);
    expect(await platform.run("cluster", "rate", "0.5m", "--json")).toBe(0);
    expect(world.ring.asked).toEqual([
      ["abort"],
      ["setCopyRate", 16_777_216],
      ["setCopyRate", 524_288],
    ]);
  });

  test("rate names a node that has missed the limit, and succeeds", async () => {
    const missed = [{ id: NODE_B, url: "http://late.test", peerUrl: "http://late.test:7071" }];
    world.ring.missed = missed;
    expect(await platform.run("cluster", "rate", "1MiB")).toBe(0);
    expect(platform.errText()).toContain(`${NODE_B.slice(0, 8)} (http://late.test)`);
    expect(await platform.run("cluster", "rate", "1MiB", "--json")).toBe(0);
    expect(JSON.parse(platform.outText())).toEqual({ bytesPerSecond: 1_048_576, missed });
  });
});

test.each([
  [["cluster"], "", 2],
  [["cluster", "grow"], 'Unknown command "cluster grow", want ring, plan', 2],
  [["cluster", "leav", "a"], "Did you mean `gyre cluster leave`?", 2],
  [["leave", "a"], "Did you mean `gyre cluster leave`?", 2],
  [["cluster", "leave"], "Missing NODES", 2],
  [["cluster", "leave", "us.tst", "--yes"], "Did you mean 00000000 (http://us.test)?", 1],
  [["cluster", "plan", "--replace", "us.test"], "want NODE=NEW", 2],
  [["cluster", "rate", "fast"], "such as 16MiB", 2],
  [["cluster", "rate", "0"], "such as 16MiB", 2],
  [["cluster", "apply", "3f9a"], "want the whole id of a plan", 1],
])("%j ends with what is wrong", async (argv, message, code) => {
  expect(await platform.run(...argv)).toBe(code);
  expect(platform.errText()).toContain(message);
  expect(world.ring.asked).toEqual([]);
});

test("a wait ends after a minute without a response, and says that the rebalance continues", async () => {
  platform.servers.clear();
  expect(await platform.run("cluster", "ring", "--wait")).toBe(3);
  expect(platform.errText()).toContain("rebalance continues");
});
