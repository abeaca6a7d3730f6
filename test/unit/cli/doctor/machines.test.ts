/** What the commands and the metrics show of machines, on whole nodes in virtual time. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import type { NodeConfig } from "../../../../src/config/node-config.ts";
import { type Adjust, start } from "../../../support/examined-cluster.ts";

const each =
  (configOf: (index: number) => Partial<NodeConfig>): Adjust =>
  (options, index) => ({ ...options, config: { ...options.config, ...configOf(index) } });

/** One node for each letter, which names its machine and its zone. */
function startOn(letters: string) {
  const placeOf = (index: number) => ({
    machine: letters.charAt(index),
    zone: letters.charAt(index),
  });
  return start(
    each(placeOf),
    Array.from(letters, () => "eu"),
  );
}

test("a machine that is down is one failure in status, doctor, can-stop and the metrics", async () => {
  const { cluster, run, succeed, examine, idOf, environment } = await startOn("abcc");
  const status = await succeed("status");
  expect(status).toContain("4 of 4 nodes up on 3 machines in 1 region;");
  expect(status).toMatch(/^REGION +ZONE +MACHINE +STATE .*\neu +a +a +up /m);
  expect(await examine()).toEqual([]);
  expect(await succeed("cluster", "can-stop", "c")).toContain(
    "Machine c (2 nodes) can be stopped now\n",
  );

  cluster.silent.add(2).add(3);
  await cluster.pass(30_000);
  const check = await run("status", "--check");
  expect(check.out).toContain("2 of 4 nodes up on 2 of 3 machines");
  expect(check.out).toContain("\nMachine c is down, with 2 nodes\n");
  expect([check.code, check.err]).toEqual([1, expect.stringMatching(/up: machine c \(down\)\n$/)]);
  expect(await examine()).toEqual([
    expect.stringMatching(/^serious members: Machine c is down, with 2 members: /),
  ]);
  expect((await run("cluster", "can-stop", "b")).code).toBe(1);
  expect(JSON.parse(await succeed("cluster", "can-stop", "c", "--json"))).toMatchObject({
    node: null,
    machine: "c",
    nodes: [2, 3].map((index) => cluster.live.nodes[index]?.nodeId).sort(),
    canStop: true,
  });

  const headers = { authorization: `Bearer ${environment["GYRE_TOKEN"]?.trim()}` };
  const text = await cluster.settle(
    cluster.live.fetch("/metrics", { headers }).then((got) => got.text()),
  );
  const named = /gyre_(?:machine\w*|member_down_info)/;
  const series = text.split("\n").filter((line) => line.startsWith("gyre_") && named.test(line));
  expect(series).toEqual([
    'gyre_machines{state="up"} 2',
    'gyre_machines{state="degraded"} 0',
    'gyre_machines{state="down"} 1',
    'gyre_machine_info{machine="a"} 1',
    'gyre_machine_down{machine="c",reason="failed"} 1',
    ...[idOf(2), idOf(3)].sort().map((id) => `gyre_member_down_info{member="${id}",machine="c"} 1`),
  ]);
  // A misspelt name in a rule would never fire.
  const rules = readFileSync(
    new URL("../../../../deploy/monitoring/alerts.yaml", import.meta.url),
    "utf8",
  );
  for (const name of rules.match(new RegExp(named, "g")) ?? [])
    expect(text).toContain(`\n${name}{`);
});

test("two machines leave keys two copies and one machine the only voter, however many nodes they have", async () => {
  const { succeed, examine } = await startOn("aab");
  expect(await examine()).toEqual([
    "warning copies: Keys in the namespace default have 2 copies: the loss of one machine leaves them without a quorum",
    expect.stringMatching(/^warning voters: Machine [ab] has the only voter: /),
  ]);
  const advice = await succeed("doctor");
  expect(advice).toContain("Add machines, until there are three or more:");
  expect(advice).toContain("Add a storage node on a third machine:");
  expect(await succeed("cluster", "can-stop", "a")).toContain("keep a quorum without this machine");
});

test("unlabelled nodes on one host are a warning, and so are their voters, but not on loopback", async () => {
  const peerUrlsOn = (host: string) =>
    each((index) => (index < 2 ? { peerUrl: `http://${host}:${index + 1}` } : {}));
  const shared = await start(peerUrlsOn("db1.example"));
  expect(await shared.examine()).toEqual([
    expect.stringMatching(/^warning machines: .* share a host: db1.example \(2 nodes\)/),
    expect.stringMatching(/^warning voters: The host db1.example has 2 of the 3 voters/),
  ]);
  expect(await shared.succeed("status")).not.toMatch(/machine/i);
  expect(await (await start(peerUrlsOn("127.0.0.1"))).examine()).toEqual([]);
});
