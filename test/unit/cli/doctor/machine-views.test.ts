/** The states of machines that a cluster only passes through, or that need many nodes, as views of it. */
import { expect, test } from "bun:test";
import type { Examined } from "../../../../src/cli/doctor/finding.ts";
import { machineFindings } from "../../../../src/cli/doctor/machine-checks.ts";
import { placementFindings } from "../../../../src/cli/doctor/placement-checks.ts";
import { judgeStop } from "../../../../src/cli/doctor/stop-checks.ts";
import { findMachine, findTarget } from "../../../../src/cli/doctor/stop-target.ts";
import type { NodeView } from "../../../../src/program/remote/views.ts";

/** One shard, which the first three nodes own. They are also the voters. */
function examined(places: readonly Partial<NodeView>[], n = 3): Examined {
  const members = places.map((place, index) => ({
    id: String(index).repeat(32),
    region: "eu",
    zone: `z${index}`,
    role: "storage",
    state: "up" as const,
    url: "",
    peerUrl: `http://10.0.0.${index + 1}:7071`,
    ...place,
  }));
  const policies = { default: { placement: { n }, owners: [[0, 1, 2]] } };
  const view: unknown = {
    cluster: { nodes: members },
    members,
    ring: { nodes: members.map(({ id }) => id), voters: [0, 1, 2], policies },
    namespaces: [{ name: "default", policy: "default" }],
    change: null,
    commandLine: (words: string) => `gyre ${words}`,
  };
  return view as Examined;
}

const findings = (state: Examined): string[] =>
  [...placementFindings(state), ...machineFindings(state)].map(
    ({ check, problem, advice, command }) => `${check}: ${problem} | ${advice} ${command}`,
  );
const like = (...patterns: RegExp[]) => patterns.map((pattern) => expect.stringMatching(pattern));

test("labels that wait for a plan are named, and their machine must not stop with two copies of a key", () => {
  const waits = { pendingMachine: "db1" };
  const state = examined([waits, waits, {}, {}]);
  expect(findings(state)).toEqual(
    like(
      /^machines: .* wait for a plan.*: 00000000 \(machine db1\), 11111111 .* gyre cluster plan$/,
      /^voters: Machine db1 has 2 of the 3 voters.* gyre cluster plan$/,
    ),
  );
  const survey = { answers: new Map(), silent: new Map() };
  expect(judgeStop(findTarget("db1", state.cluster), state, survey, false)).toMatchObject({
    obstacles: like(/several copies on this machine/),
    warnings: like(/2 of the 3 voters/),
  });
});

test("a shard that still has two copies on one machine is found", () => {
  const onFirst = { machine: "db1", zone: "a" };
  expect(findings(examined([onFirst, onFirst, {}, {}]))[0]).toMatch(
    /^machines: The loss of machine db1 would leave 100 % .* gyre cluster ring$/,
  );
});

test("fewer machines than copies are a warning, although the nodes would be enough", () => {
  const machines = ["a", "b", "c", "a", "b"].map((machine) => ({ machine, zone: machine }));
  expect(findings(examined(machines, 5))).toEqual(like(/^copies: .* 3 of their 5 copies/));
});

test.each([
  ["two zones", [{ zone: "a" }, { zone: "a" }, {}], /three failure domains/],
  [
    "a region with two copies and one zone",
    [{ zone: "a" }, { zone: "a" }, { region: "us" }, { region: "us" }],
    /Region eu holds up to 2 copies of a key in 1 zone.* --region eu --zone ZONE/,
  ],
  ["zones that wait", [{ zone: "a" }, { zone: "a" }, {}, {}], /enough zones.* gyre cluster plan$/],
])("the advice on zones names what is missing with %s", (_, places, advice) => {
  expect(findings(examined(places))[0]).toMatch(advice);
});

test("a name means its machine unless it also matches a node elsewhere", () => {
  const at = (host: string, machine: string) => ({ machine, peerUrl: `http://${host}:7071` });
  const { cluster } = examined([
    at("db1.lan", "db1"),
    at("db1.lan", "db1"),
    at("db2", "x"),
    at("y", "db2"),
  ]);
  expect(findTarget("DB1", cluster)).toMatchObject({ machine: "db1", nodes: { length: 2 } });
  expect(() => findTarget("db2", cluster)).toThrow(/ambiguous.* 22222222 .*--machine db2/);
  expect(findMachine("db2", cluster).nodes).toEqual(cluster.nodes.slice(3));
  expect(() => findTarget("db3", cluster)).toThrow("or one of the machines db1, db2, x");
  expect(() => findMachine("db3", cluster)).toThrow("want one of db1, db2, x");
});
