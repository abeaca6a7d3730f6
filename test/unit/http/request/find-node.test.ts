import { describe, expect, test } from "bun:test";
import { parseNodeId } from "../../../../src/core/base/ids.ts";
import { findNode, shortId } from "../../../../src/http/request/find-node.ts";

const node = (start: string, url: string, peerUrl = "") => ({
  id: parseNodeId(start.padEnd(32, "0")),
  url,
  peerUrl,
});
const DEV = [
  node("129b5f54", "http://127.0.0.1:7101", "http://127.0.0.1:8101"),
  node("809c6ac8", "http://127.0.0.1:7102", "http://127.0.0.1:8102"),
  node("eaa7abdf", ""),
];
const PODS = [0, 1, 2].map((number) =>
  node(
    `${number}abc`,
    `http://gyre-${number}.gyre-nodes:7070`,
    `http://gyre-${number}.gyre-nodes:7071`,
  ),
);

describe("a node is found", () => {
  test.each([
    ["129b5f54", 0],
    ["129B", 0],
    ["129b5f54".padEnd(32, "0"), 0],
    ["http://127.0.0.1:7102/", 1],
    ["127.0.0.1:8102", 1],
    ["7102", 1],
    ["eaa7", 2],
  ])("among those of this machine by %j", (text, index) => {
    expect(findNode(text, DEV)).toBe(DEV[index]?.id as never);
  });

  test.each([["gyre-2"], ["GYRE-2.gyre-nodes"], ["http://gyre-2.gyre-nodes:7070"], ["2abc"]])(
    "among pods by %j",
    (text) => {
      expect(findNode(text, PODS)).toBe(PODS[2]?.id as never);
    },
  );
});

describe("a name that matches no single node is refused with advice", () => {
  test.each([
    [
      DEV,
      "809c6ac9",
      'There is no node "809c6ac9". Did you mean 809c6ac8 (http://127.0.0.1:7102)?',
    ],
    [DEV, "127.0.0.1", "129b5f54 (http://127.0.0.1:7101), 809c6ac8 (http://127.0.0.1:7102): "],
    [DEV, "12", "809c6ac8 (http://127.0.0.1:7102), eaa7abdf"],
    [DEV, "", 'There is no node ""'],
    // One typo away from each of them: no guess is offered, since it might be followed.
    [DEV, "7109", 'There is no node "7109": want'],
    [DEV, "elsewhere.example", "eaa7abdf"],
    [PODS, "7070", "give more of the id"],
  ])("%#: %j", (nodes, text, message) => {
    expect(() => findNode(text, nodes)).toThrow(message);
  });
});

test("a short id grows until no other node has it", () => {
  const twins = [node("129b5f54a1", ""), node("129b5f54a2", "")];
  expect(shortId(twins[0]?.id as never, twins)).toBe("129b5f54a1");
  expect(shortId(DEV[0]?.id as never, DEV)).toBe("129b5f54");
});
