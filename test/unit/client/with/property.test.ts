/** A tenant's client among neighbours, against a client that has a store to itself. */
import { afterAll, expect, test } from "bun:test";
import * as fc from "fast-check";
import { createTestStore } from "../../../../runtimes/testing.ts";
import type { GyreClient } from "../../../../src/client/client.ts";
import { coalesce } from "../../../../src/client/coalesce/coalesce.ts";
import { routing } from "../../../../src/client/routing/routing.ts";
import { BUILT, CONFINED, type Input, REFUSED } from "./calls.ts";

const namespaces = {
  atomic: { kind: "atomic" },
  grouped: { kind: "atomic", partitionKey: { delimiter: ":", depth: 2 } },
} as const;
const NAMESPACES = ["default", "atomic", "grouped"];
const PREFIXES = ["t:1:", "t/1/", "é +&?#%/../"];
const KEYS = [
  "a",
  "a:",
  "a:b",
  "b",
  ".",
  "..",
  "../10/a",
  "/a",
  "t:1:a",
  "?key=a",
  "%2e%2e/",
  "\0",
];
const USES = { ...CONFINED, ...BUILT };
/** They depend on the key's name or on the time. */
const UNSTABLE = ["etag", "context", "cursor", "revision", "expires", "expiration", "requestId"];

const [alone, shared] = [
  await createTestStore({ namespaces }),
  await createTestStore({ namespaces, requireTokens: true }),
];
afterAll(() => Promise.all([alone.close(), shared.close()]));

const key = fc.constantFrom(...KEYS);
const input: fc.Arbitrary<Input> = fc.record({
  keys: fc.tuple(key, key).filter(([one, other]) => one !== other),
  text: fc.constantFrom("7", '"json"', "text"),
  call: fc.constantFrom({}, {}, { namespace: "default" }, { namespace: "grouped" }),
  range: fc.oneof(
    fc.constantFrom({}, { prefix: "" }, { prefix: "a" }),
    fc.record(
      { prefix: key, start: fc.constantFrom("", ...KEYS), end: fc.constantFrom("\uffff", ...KEYS) },
      { requiredKeys: [] },
    ),
  ),
  flag: fc.boolean(),
});
/** Each run has every use, in an order of its own. */
const steps = fc
  .shuffledSubarray(Object.keys(USES), { minLength: Object.keys(USES).length })
  .chain((names) => fc.tuple(...names.map((name) => fc.tuple(fc.constant(name), input))));

/** The keys next to the prefix, and those that a call would reach without it or with a dot segment resolved. */
function neighboursOf(prefix: string): string[] {
  const stem = prefix.slice(0, -1);
  const next = stem + String.fromCharCode(prefix.charCodeAt(stem.length) + 1);
  const all = [stem, next, `${stem}0${prefix.at(-1)}a`, "t/10/a", "\uffff", ...KEYS];
  return [...new Set(all)].filter((each) => !each.startsWith(prefix));
}

async function fill(client: GyreClient, keys: readonly string[], text: string): Promise<void> {
  const puts = keys.map((key) => ({ op: "put", key, text }) as const);
  for (const namespace of NAMESPACES) await client.batch(puts, { namespace });
}

async function tokenFor(root: GyreClient, prefix: string): Promise<string> {
  const allow = ["read", "write", "list"] as const;
  const grants = NAMESPACES.map((namespace) => ({ namespace, prefix, allow }));
  return (await root.createToken({ grants })).token;
}

async function dump(client: GyreClient) {
  const pages = NAMESPACES.map((namespace) => client.listPage({ namespace, values: true }));
  return (await Promise.all(pages)).map(({ keys }) => keys);
}

function stable(value: unknown): unknown {
  const text = JSON.stringify([value], (name, part) => (UNSTABLE.includes(name) ? !!part : part));
  return JSON.parse(text)[0];
}

async function outcomeOf(name: string, client: GyreClient, given: Input): Promise<unknown> {
  try {
    return stable(await USES[name as keyof typeof CONFINED](client, given));
  } catch (error) {
    return stable({ ...(error as Error), message: (error as Error).message });
  }
}

test.each([
  ["a client with every right", {}, false],
  ["a client with routing and coalescing", { routing, coalesce }, false],
  ["a client whose token has only the prefix", { routing, coalesce }, true],
])(
  "a tenant of %s acts as if it were alone, and changes no other key",
  async (_, options, isLimited) => {
    const property = fc.asyncProperty(
      fc.constantFrom(...PREFIXES),
      fc.subarray(KEYS, { minLength: 4 }),
      steps,
      async (prefix, present, calls) => {
        await Promise.all([alone.reset(), shared.reset()]);
        const model = alone.client({ namespace: "atomic" });
        const root = shared.client({ namespace: "atomic", ...options });
        await fill(root, neighboursOf(prefix), "99");
        const before = await dump(root);
        await fill(model, present, "1");
        await fill(
          root,
          present.map((each) => prefix + each),
          "1",
        );
        const parent = isLimited
          ? shared.client({ namespace: "atomic", ...options, token: await tokenFor(root, prefix) })
          : root;
        for (const [name, given] of calls) {
          const actual = await outcomeOf(name, parent.with({ prefix }), given);
          expect([name, actual]).toEqual([name, await outcomeOf(name, model, given)]);
        }
        const after = await dump(root);
        const others = after.map((keys) => keys.filter(({ name }) => !name.startsWith(prefix)));
        expect<unknown>(others).toEqual(before);
        const own = after.map((keys) =>
          keys
            .filter(({ name }) => name.startsWith(prefix))
            .map((each) => ({ ...each, name: each.name.slice(prefix.length) })),
        );
        expect(stable(own)).toEqual(stable(await dump(model)));
      },
    );
    await fc.assert(property, { numRuns: 8, endOnFailure: true });
  },
);

const PLAIN: Input = { keys: ["a", "b"], text: "7", call: {}, range: {}, flag: true };

test("every member of a client is either confined or refused", () => {
  const client = shared.client();
  const members = [...Object.keys(client), ...Reflect.ownKeys(Object.getPrototypeOf(client))];
  const known = [
    ...Object.keys({ ...CONFINED, ...REFUSED }),
    "constructor",
    "prefix",
    "time",
    "origin",
  ];
  expect(members.sort()).toEqual(known.sort());
});

test.each(Object.entries(REFUSED))("a tenant and its sessions refuse %s", async (_, use) => {
  const root = shared.client();
  for (const options of [{ prefix: "t:1:" }, { namespace: "default" }]) {
    const tenant = root.with(options);
    for (const client of [tenant, tenant.session(), root.session().with(options)])
      await expect(use(client, PLAIN)).rejects.toThrow("send or administration");
  }
});

const { namespace: _n, timeoutMs: _t, ensureNamespace: _e, ...WITH_KEYS } = USES;

test.each(Object.entries(WITH_KEYS))("%s cannot leave a namespace of with", async (_, use) => {
  const root = shared.client();
  const tenant = root.with({ namespace: "atomic" });
  const given = { ...PLAIN, call: { namespace: "grouped" } };
  const before = await dump(root);
  for (const client of [tenant, root.session().with({ namespace: "atomic" })])
    await expect((async () => await use(client, given))()).rejects.toThrow("has confined");
  expect(await dump(root)).toEqual(before);
});
