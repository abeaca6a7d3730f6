/** A machine with `--cores` looks like one node to its operator, until its members differ. */
import { expect, test } from "bun:test";
import type { Examined } from "../../../../src/cli/doctor/finding.ts";
import { machineFindings } from "../../../../src/cli/doctor/machine-checks.ts";
import { nodeFindings } from "../../../../src/cli/doctor/node-checks.ts";
import { findTarget, respondingNode } from "../../../../src/cli/doctor/stop-target.ts";
import { nodeTable } from "../../../../src/cli/operate/node-table.ts";
import type { NodeView } from "../../../../src/program/remote/views.ts";

/** Three machines of two members. `changes` apply to the first members, and null leaves one out. */
function examined(...changes: (Partial<NodeView> | null)[]): Examined {
  const members = [0, 1, 2, 3, 4, 5].flatMap((index) => {
    const [host, stripe] = [1 + Math.floor(index / 2), index % 2];
    const member = {
      id: String(index).repeat(32),
      region: "eu",
      zone: `z${host}`,
      machine: `db${host}`,
      stripe,
      cores: 2,
      role: "storage",
      state: "up",
      url: `http://10.0.0.${host}:7070`,
      ownUrl: `http://10.0.0.${host}:${7170 + 100 * stripe}`,
      peerUrl: `http://10.0.0.${host}:${7071 + 100 * stripe}`,
      incarnation: 1,
      keys: 10,
      bytes: 100,
    };
    return changes[index] === null ? [] : [{ ...member, ...changes[index] }];
  });
  const view: unknown = {
    cluster: { nodes: members, self: "1".repeat(32), isOpen: false },
    members,
    ring: null,
    commandLine: (words: string) => `gyre ${words}`,
  };
  return view as Examined;
}

const problems = (state: Examined): string[] =>
  [...nodeFindings(state), ...machineFindings(state)].map(
    ({ severity, problem, command }) => `${severity}: ${problem} | ${command}`,
  );
const like = (...patterns: RegExp[]) => patterns.map((pattern) => expect.stringMatching(pattern));
const rows = ({ cluster }: Examined, listsMembers = false): string[] =>
  nodeTable(cluster, listsMembers).trimEnd().split("\n").slice(1);

test("status has one row for a machine, and one for each member once they differ", () => {
  expect(rows(examined())).toEqual(like(/db1 +0-1 +up .*1:7070 +1 +20 .* 2 nodes/, /db2/, /db3/));
  expect(rows(examined({}, { state: "down" }))).toEqual(
    like(/db1 +0 +up .*:7170 .* 00000000/, /db1 +1 +down .*:7270 .* 11111111/, /db2/, /db3/),
  );
  expect(rows(examined(), true)).toHaveLength(6);
});

test("status has the shared address for a machine with one member", () => {
  expect(rows(examined({ cores: 1 }, null))[0]).toContain("10.0.0.1:7070");
  expect(rows(examined({ cores: 1 }, null), true)[0]).toContain("10.0.0.1:7170");
  // The second member still hands off its data.
  expect(rows(examined({ cores: 1 }, { cores: 1, state: "down" }))[0]).toContain("10.0.0.1:7170");
});

test("doctor reports a machine's disk and clock once, at the worst that a member has seen", () => {
  const ailing = (freeBytes: number): Partial<NodeView> => ({
    clockIsOff: true,
    disk: { bytes: 100, freeBytes, isSlow: false, fsyncMs: 1, peersFsyncMs: 1 },
  });
  expect(problems(examined(ailing(6), ailing(4)))).toEqual(
    like(/^serious: The disk of machine db1 has 4 B free/, /The clock of machine db1/),
  );
  expect(problems(examined({}, ailing(50)))).toEqual(like(/The clock of 11111111/));
});

test("doctor finds a member that is missing or down, and a machine that is down", () => {
  expect(problems(examined())).toEqual([]);
  expect(problems(examined({}, null))).toEqual(like(/db1 runs with --cores 2, .* its member 1 /));
  expect(problems(examined({}, { state: "down" }))).toEqual(like(/11111111 .* down \| journalctl/));
  expect(problems(examined({ state: "down" }, { state: "down" }))).toEqual(
    like(/Machine db1 is down.* --cores 2 --replace /),
  );
});

test("doctor does not ask for a new machine while one waits at the lost one's address", () => {
  const state = examined({ state: "down" }, { state: "down" });
  const { nodes } = examined().cluster;
  const waiting = nodes.slice(0, 2).map((node) => ({ ...node, machine: "new", inLayout: false }));
  const view: unknown = {
    ...state,
    cluster: { ...state.cluster, nodes: [...state.cluster.nodes, ...waiting] },
  };
  expect(problems(view as Examined)).toEqual(like(/db1 is down.* gyre cluster replace db1 new$/));
});

test("can-stop takes the shared address for the machine, and an own address for the member", () => {
  const { cluster } = examined();
  const machine = { machine: "db1", nodes: { length: 2 } };
  expect(findTarget("10.0.0.1:7070", cluster)).toMatchObject(machine);
  expect(respondingNode(cluster, ["http://10.0.0.1:7070"])).toMatchObject(machine);
  expect(respondingNode(cluster, ["http://127.0.0.1:7070"])).toMatchObject(machine);
  const member = { machine: null, nodes: [{ stripe: 1 }] };
  expect(findTarget("10.0.0.1:7270", cluster)).toMatchObject(member);
  expect(respondingNode(cluster, ["http://10.0.0.1:7270"])).toMatchObject(member);
});
