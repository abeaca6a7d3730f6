import { expect, test } from "bun:test";
import type { Operation } from "../chaos/history.ts";
import { checkFailures, ROUTED } from "./failures.ts";

const OUTAGE = { machine: 1, fromMs: 100, untilMs: 200 };
const FAILED_PUT: Operation = {
  group: "strict",
  kind: "put",
  key: "k",
  process: 0,
  session: null,
  node: 1,
  invokedMs: 90,
  completedMs: 110,
  outcome: "info",
  response: "503 quorum_not_reached",
  write: 0,
  past: 0n,
  shown: [],
};

function isAllowed(change: Partial<Operation>): boolean {
  return checkFailures([{ ...FAILED_PUT, ...change }], [OUTAGE]).length === 0;
}

test("a request to the impaired machine may fail, but only while it is impaired", () => {
  expect(isAllowed({})).toBe(true);
  expect(isAllowed({ response: "ECONNRESET" })).toBe(true);
  expect(isAllowed({ completedMs: 99 })).toBe(false);
  expect(isAllowed({ invokedMs: 201, completedMs: 210 })).toBe(false);
});

test("no outage explains a status that the API does not document for it", () => {
  for (const response of ["500 internal", "502 ", "503 ", "404 namespace_not_found"])
    expect(isAllowed({ response })).toBe(false);
});

test("another machine may refuse only what needs every owner, and must respond", () => {
  expect(isAllowed({ node: 0 })).toBe(false);
  expect(isAllowed({ node: 0, group: "listed" })).toBe(true);
  expect(isAllowed({ node: 0, group: "listed", response: "ECONNRESET" })).toBe(false);
});

test("the routing client may lose a put to an outage, but no get", () => {
  expect(isAllowed({ node: ROUTED })).toBe(true);
  expect(isAllowed({ node: ROUTED, kind: "get" })).toBe(false);
});
