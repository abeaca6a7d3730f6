/** A runtime that lacks what the client needs. */
import { expect, test } from "bun:test";
import { createKeyvStore } from "../../../src/adapters/keyv.ts";
import { createClient } from "../../../src/client/client.ts";

/** What `act` throws while `owner` lacks the method. Nothing else may run meanwhile, so it is synchronous. */
function errorWithout(owner: object, name: string, act: () => unknown): unknown {
  const method = Object.getOwnPropertyDescriptor(owner, name) as PropertyDescriptor;
  Reflect.deleteProperty(owner, name);
  try {
    act();
    return undefined;
  } catch (error) {
    return error;
  } finally {
    Object.defineProperty(owner, name, method);
  }
}

test.each([
  ["fromBase64", Uint8Array],
  ["getOrInsertComputed", Map.prototype],
])("without %s, creating a client or an adapter names the Node that it needs", (name, owner) => {
  for (const create of [createClient, createKeyvStore]) {
    const error = errorWithout(owner, name, () => create({ endpoints: "http://node" }));
    expect(String(error)).toContain("needs Node.js 26 or newer");
  }
});
