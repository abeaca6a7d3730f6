/** The names of machines in an order. */
import { expect, test } from "bun:test";
import { parseNodeId } from "../../../../src/core/base/ids.ts";
import { parseOrder } from "../../../../src/http/routes/rebalance-order.ts";

/** The members of a supervisor at 10.0.0.HOST, whose ids begin with `digit` and their stripe. */
function machine(label: string, host: number, digit: string, cores: number, inLayout = true) {
  return Array.from({ length: cores }, (_, stripe) => ({
    id: parseNodeId(`${digit}${stripe}`.padEnd(32, "0")),
    url: `http://10.0.0.${host}:7070`,
    peerUrl: `http://10.0.0.${host}:${7071 + 100 * stripe}`,
    ownUrl: `http://10.0.0.${host}:${7170 + 100 * stripe}`,
    machine: label,
    stripe,
    inLayout,
    state: "up",
  }));
}

const [A, B] = [machine("db1", 1, "a", 2), machine("db2", 2, "b", 2)];
const short = (id: string): string => id.slice(0, 2);
type Nodes = typeof A;
const leavers = (name: string, nodes: Nodes, departed: Nodes = []): string[] =>
  parseOrder({ leave: [name] }, nodes, departed).leave.map(short);
const pairs = (node: string, by: string, nodes: Nodes, departed: Nodes = []): string[] =>
  parseOrder({ replace: [{ node, by }] }, nodes, departed).replace.map(
    (pair) => `${short(pair.node)}>${short(pair.by)}`,
  );

test.each([
  ["DB1", ["a0", "a1"]],
  ["http://10.0.0.1:7070", ["a0", "a1"]],
  ["10.0.0.1", ["a0", "a1"]],
  ["10.0.0.1:7270", ["a1"]],
  ["10.0.0.1:7071", ["a0"]],
  ["a100", ["a1"]],
])("%s names %j", (name, ids) => {
  expect(leavers(name, [...A, ...B])).toEqual(ids);
});

test("a name that fits more than one machine is refused", () => {
  expect(() => leavers("7070", [...A, ...B])).toThrow(/ambiguous/);
  expect(() => leavers("b000", [...machine("b000", 1, "a", 2), ...B])).toThrow(/ambiguous/);
  expect(() => leavers("db3", [...A, ...B])).toThrow(/machines: db1, db2/);
});

test.each(["db1", "10.0.0.1:7070"])("the leave of %s can be repeated at any time", (name) => {
  expect(leavers(name, [...A.slice(1), ...B], A.slice(0, 1))).toEqual(["a1"]);
  expect(leavers(name, B, A)).toEqual(["a0"]);
});

test("a replacement pairs the members by stripe, and can be repeated at any time", () => {
  const waiting = machine("db3", 3, "c", 2, false).toReversed();
  expect(pairs("db1", "db3", [...A, ...waiting])).toEqual(["a0>c0", "a1>c1"]);
  const joined = machine("db3", 3, "c", 2);
  expect(pairs("db1", "db3", [...A.slice(1), ...joined], A.slice(0, 1))).toEqual(["a1>c1"]);
  expect(pairs("db1", "db3", joined, A)).toEqual(["a0>c0"]);
});

test("a machine that returns with an empty disk replaces itself", () => {
  const lost = A.map((member) => ({ ...member, state: "down" }));
  const waiting = machine("db1", 1, "c", 2, false);
  expect(pairs("db1", "db1", [...lost, ...waiting])).toEqual(["a0>c0", "a1>c1"]);
  // A repetition must not replace the member that has joined with another of its machine.
  const half = [...machine("db1", 1, "c", 1), ...waiting.slice(1)];
  expect(pairs("db1", "db1", half, lost)).toEqual(["a0>c0"]);
});

test("a supervisor that waits may have any number of members, and a machine that has joined needs as many", () => {
  expect(pairs("db1", "db3", [...A, ...machine("db3", 3, "c", 3, false)])).toEqual([
    "a0>c0",
    "a1>c0",
  ]);
  expect(() => pairs("db1", "db3", [...A, ...machine("db3", 3, "c", 1)])).toThrow(
    "they have 2 and 1 node",
  );
});

test("one address names both a single node and the one that waits at it", () => {
  const single = (host: number, digit: string, inLayout: boolean) =>
    machine("", host, digit, 1, inLayout).map(({ machine: _, stripe: __, ...node }) => node);
  const replace = (name: string, nodes: ReturnType<typeof single>) =>
    parseOrder({ replace: [{ node: name, by: name }] }, nodes, []).replace;
  const lost = single(1, "a", true);
  expect(replace("10.0.0.1", [...lost, ...single(1, "c", false)])).toMatchObject([
    { node: expect.stringMatching(/^a0/), by: expect.stringMatching(/^c0/) },
  ]);
  expect(() => replace("7070", [...lost, ...single(2, "c", false)])).toThrow(/ambiguous/);
});
