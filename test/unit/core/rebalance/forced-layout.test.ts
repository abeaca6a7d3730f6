import { expect, test } from "bun:test";
import { atOnce } from "../../../../src/core/base/steps.ts";
import { validateLayout } from "../../../../src/core/layout/layout-checks.ts";
import { forcedLayout } from "../../../../src/core/rebalance/forced-layout.ts";
import { withMembers } from "../../../support/layout-at-once.ts";
import { first, hash, next } from "../../../support/layout-cases.ts";
import { member, nodeId } from "../../../support/placement-cases.ts";

const three = next(withMembers(first(), [member(1), member(2)], [], hash));

test("a forced layout has a higher generation, a much higher version, and live voters", () => {
  const lost = [nodeId(0), nodeId(1)];
  const mayVote = (id: string) => !lost.includes(id as never);
  const input = { current: three, parentHash: hash, lost, mayVote, nonce: 7 };
  const forced = next(atOnce(forcedLayout(input)));
  expect(validateLayout(forced)).toBeNull();
  expect(forced.generation).toBe(1);
  expect(forced.version).toBeGreaterThan(1_000_000);
  expect(forced.change?.moved).toBe(forced.version);
  expect(forced.voters).toEqual([nodeId(2)]);
  expect(new Set(forced.assignments["default"]?.flat())).toEqual(new Set([nodeId(2)]));
  expect(atOnce(forcedLayout({ ...input, mayVote: () => false })).status).toBe("invalid");
});
