import { expect, test } from "bun:test";
import { JOB_OUTCOME } from "../../../../src/replication/atomic/forward-message.ts";

test.each([false, true])(
  "a forwarded call's timeout tells of contention (indeterminate: %p)",
  (indeterminate) => {
    const acks = { primary: 1, fallback: 0, of: 3 };
    const timeout = { status: "quorum-not-reached", acks, needed: 2, indeterminate } as const;
    for (const outcome of [timeout, { ...timeout, isContended: true } as const])
      expect(JOB_OUTCOME.decode(JOB_OUTCOME.encode(outcome))).toEqual(outcome);
  },
);
