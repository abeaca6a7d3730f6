import { expect, test } from "bun:test";
import { PASS_OUTCOME } from "../../../../src/replication/atomic/pass-message.ts";

test.each([false, true])(
  "a passed call's timeout tells of contention (indeterminate: %p)",
  (indeterminate) => {
    const acks = { primary: 1, fallback: 0, of: 3 };
    const timeout = { status: "quorum-not-reached", acks, needed: 2, indeterminate } as const;
    for (const outcome of [timeout, { ...timeout, isContended: true } as const])
      expect(PASS_OUTCOME.decode(PASS_OUTCOME.encode(outcome))).toEqual(outcome);
  },
);
