import { expect, test } from "bun:test";
import type { Consistency } from "../../../src/core/layout/consistency.ts";
import { holdersOfWrite } from "../../../src/service/session-holders.ts";

const ONE: Consistency = { level: "one" };
const QUORUM: Consistency = { level: "quorum" };

test.each([
  { asked: ONE, primary: 1, fallback: 0, of: 1, holders: "majority" },
  { asked: ONE, primary: 1, fallback: 0, of: 3, holders: "owner" },
  { asked: ONE, primary: 2, fallback: 0, of: 3, holders: "majority" },
  { asked: ONE, primary: 0, fallback: 1, of: 3, holders: "any" },
  { asked: QUORUM, primary: 1, fallback: 1, of: 3, holders: "owner" },
])("the acks of a write tell its holders: %j", ({ asked, holders, ...acks }) => {
  expect<string>(holdersOfWrite(asked, acks, true)).toBe(holders);
});

test.each([
  { asked: QUORUM, primary: 2, fallback: 0, of: 4, holders: "majority" },
  { asked: QUORUM, primary: 3, fallback: 1, of: 5, holders: "any" },
  { asked: ONE, primary: 3, fallback: 0, of: 5, holders: "owner" },
  { asked: { count: 2 }, primary: 2, fallback: 0, of: 3, holders: "majority" },
  { asked: { count: 2 }, primary: 3, fallback: 0, of: 5, holders: "owner" },
])(
  "while shards move, only what is true of both sets counts: %j",
  ({ asked, holders, ...acks }) => {
    expect<string>(holdersOfWrite(asked, acks, false)).toBe(holders);
  },
);
