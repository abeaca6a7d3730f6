import { expect, test } from "bun:test";
import { type OnHost, sharedHosts } from "../../../../src/core/layout/shared-hosts.ts";

const machinesOnSharedHosts = (...nodes: Partial<OnHost>[]): number[] =>
  sharedHosts(
    nodes.map((node, at) => ({ id: `n${at}`, region: "eu", role: "storage", host: "w", ...node })),
  ).map(({ machines }) => machines);

test.each<[string, Partial<OnHost>[], number[]]>([
  ["nodes without labels", [{}, {}, {}], [3]],
  ["the members of one machine", [{ machine: "a" }, { machine: "a" }], []],
  ["two machines", [{ machine: "a" }, { machine: "a" }, { machine: "b" }], [2]],
  ["a machine and a node without a label", [{ machine: "a" }, {}], [2]],
  ["a node and a gateway", [{}, { role: "gateway" }], []],
  ["a member and a node that only asks to join", [{}, { inLayout: false }], []],
  ["nodes of two regions", [{}, { region: "us" }], []],
  ["nodes that report none", [{ host: undefined }, { host: undefined }], []],
])("the machines on a host with %s", (_, nodes, expected) => {
  expect(machinesOnSharedHosts(...nodes)).toEqual(expected);
});
