/** Runs @keyv/test-suite, which is written for Keyv 5 and vitest's runner, as checks. */
import assert from "node:assert/strict";
import {
  keyvApiTests,
  keyvIteratorTests,
  keyvNamespaceTest,
  keyvValueTests,
} from "@keyv/test-suite";
import { Keyv } from "keyv5";
import { expect } from "vitest";
import { check } from "../harness.ts";

type Step = (context: { expect: typeof expect }) => unknown;
type CreateStore = (prefix: string) => unknown;

/** This test gives one store two namespaces, which is refused: the `clear` of one would delete the other's entries. */
const SHARES_A_STORE = "iterator() doesn't yield values from other namespaces";

/** Each test has its own prefix: some do not await their last set or delete, which would race with the next test. */
let testNumber = 0;

/** All parts that test a store. The remaining one is for compression adapters. */
export async function checkKeyvSuite(createStore: CreateStore): Promise<void> {
  for (const part of [keyvApiTests, keyvValueTests, keyvNamespaceTest, keyvIteratorTests])
    await checkPart(part, createStore);
}

async function checkPart(declare: typeof keyvApiTests, createStore: CreateStore): Promise<void> {
  const before: Step[] = [];
  const after: Step[] = [];
  const tests: [name: string, body: Step][] = [];
  const runner = {
    beforeEach: (step: Step) => before.push(step),
    afterEach: (step: Step) => after.push(step),
    it: (name: string, body: Step) =>
      tests.push([name, name === SHARES_A_STORE ? refused(body) : body]),
  };
  // The suite's declarations resolve to the Keyv 6 of this workspace.
  declare(runner as never, Keyv as never, () => createStore(`suite-${testNumber}:`));
  for (const [name, body] of tests) {
    await check(`@keyv/test-suite: ${name}`, async () => {
      testNumber++;
      expect.setState({ assertionCalls: 0, expectedAssertionsNumber: null });
      for (const step of [...before, body, ...after]) await step({ expect });
      const { assertionCalls, expectedAssertionsNumber } = expect.getState();
      assert.equal(assertionCalls, expectedAssertionsNumber ?? assertionCalls);
    });
  }
}

function refused(body: Step): Step {
  return (context) => assert.rejects(async () => await body(context), /its own store/);
}
