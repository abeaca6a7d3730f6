/** `getOrSet` keeps tenants apart, on a store that enforces tokens. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { createTestStore, type TestStore } from "../../../../runtimes/testing.ts";
import type { GyreClient } from "../../../../src/client/client.ts";
import { reasonOf } from "../../../support/client-world.ts";

const TTL = { ttl: 60 };

let store: TestStore;
beforeAll(async () => {
  store = await createTestStore({ requireTokens: true, namespaces: { other: {} } });
});
afterAll(() => store.close());

async function clientFor(prefix: string, ...allow: ("read" | "write")[]): Promise<GyreClient> {
  const grants = [{ allow, namespace: "default", prefix }];
  const { token } = await store.client().createToken({ grants });
  return store.client({ token });
}

test("a token needs only read and write for its prefix, and gets no other's load", async () => {
  const [acme, globex, reader] = [
    await clientFor("acme:", "read", "write"),
    await clientFor("globex:", "read", "write"),
    await clientFor("acme:", "read"),
  ];
  const load = async (): Promise<unknown[]> => {
    const calls = [globex, reader].map((client) => client.getOrSet("acme:plan", () => 1, TTL));
    return (await Promise.all(calls.map(reasonOf))).map((error) => Object(error).code);
  };
  const codes = ["forbidden", "forbidden"];
  expect(await acme.getOrSet("acme:plan", load, TTL)).toEqual(codes);
  expect(await reader.getOrSet<unknown>("acme:plan", () => 1, TTL)).toEqual(codes);
});
