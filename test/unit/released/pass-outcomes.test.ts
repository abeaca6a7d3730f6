/** The timeout of a pass is read in both directions by today's code and the real code of 0.6.0. */
import { afterAll, describe, expect, test } from "bun:test";
import * as today from "../../../src/replication/atomic/pass-message.ts";
import { RELEASE_0_6, takeReleased } from "../../support/harness/released-program.ts";

const released = takeReleased(RELEASE_0_6, "tsconfig.json");
const file = `${released?.root}src/replication/atomic/pass-message.ts`;
const old = (released && (await import(file))) as typeof today;

afterAll(() => released?.remove());

describe.skipIf(released === null).each([false, true])("indeterminate: %p", (indeterminate) => {
  const acks = { primary: 1, fallback: 0, of: 3 };
  const timeout = { status: "quorum-not-reached", acks, needed: 2, indeterminate } as const;
  const contended = { ...timeout, isContended: true } as const;

  test("0.6.0 reads a contended timeout as a plain one", () => {
    const fields = today.PASS_OUTCOME.encode(contended);
    expect(today.PASS_OUTCOME.decode(fields)).toEqual(contended);
    expect(old.PASS_OUTCOME.decode(fields)).toEqual(timeout);
  });

  test("a timeout from 0.6.0 is never contended", () => {
    expect(today.PASS_OUTCOME.decode(old.PASS_OUTCOME.encode(contended))).toEqual(timeout);
  });
});
