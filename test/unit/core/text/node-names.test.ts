import { expect, test } from "bun:test";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import { type NamedNode, nodesNamed } from "../../../../src/core/text/node-names.ts";

const NODES: readonly NamedNode[] = [
  { id: "ab12".repeat(8) as NodeId, url: "http://gyre-3.nodes:7070", peerUrl: "" },
  { id: "cd34".repeat(8) as NodeId, url: "http://10.0.0.4:7070", peerUrl: "http://10.0.0.4:7071" },
];

function named(text: string): number[] {
  return nodesNamed(text, NODES).map((node) => NODES.indexOf(node));
}

test("a node is named by its id prefix, address, host or port", () => {
  const names = ["AB12", "gyre-3", "https://10.0.0.4:7070/", "10.0.0.4", "7071", "7070"];
  expect(names.map(named)).toEqual([[0], [0], [1], [1], [1], [0, 1]]);
});

test("a short id prefix, a part of an IP address and an empty text name no node", () => {
  expect(["ab1", "10", ""].map(named)).toEqual([[], [], []]);
});
