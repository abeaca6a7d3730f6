/** The option `schema`, with real libraries. The compiler checks the annotations. */
import { beforeEach, describe, expect, test } from "bun:test";
import { inspect } from "node:util";
import * as v from "valibot";
import { z } from "zod";
import { createTestStore } from "../../../runtimes/testing.ts";
import { GyreSchemaError, type Schema } from "../../../src/client/client.ts";
import { type ClientScene, createClientScene, reasonOf } from "../../support/client-world.ts";
import { typed } from "../../support/typed.ts";

type Stored = { price: number; tags?: string[] | undefined };
type Read = { price: number; tags: string[] };

const cents = (price: number): number => price * 100;
const ZOD = z.object({ price: z.number().transform(cents), tags: z.array(z.string()).default([]) });
const VALIBOT = v.object({
  price: v.pipe(v.number(), v.transform(cents)),
  tags: v.optional(v.array(v.string()), []),
});
const ASYNC = ZOD.refine(() => Promise.resolve(true));
const WRONG = { price: "secret", tags: ["a", 1] };

let scene: ClientScene;
beforeEach(async () => {
  scene = await createClientScene();
});

async function expectUnfit(call: Promise<unknown>): Promise<void> {
  const error = await reasonOf(call);
  expect(error).toBeInstanceOf(GyreSchemaError);
  expect(error).toMatchObject({ key: "k", issues: [{}, {}] });
  expect(String(error)).toMatch(/"k".* price, tags\.1$/);
  expect(inspect(error, { depth: null }) + JSON.stringify(error)).not.toContain("secret");
}

describe.each<[string, Schema<Stored, Read>]>([
  ["zod", ZOD],
  ["valibot", VALIBOT],
  ["asynchronous zod", ASYNC],
])("with %s", (_, schema) => {
  test("transforms and defaults apply to reads, and never to what is stored", async () => {
    const { client } = scene;
    const newer = { price: 2, added: true };
    await client.putJson("k", newer, { schema });
    await client.updateJson("k", (old) => old && { ...old, price: old.price + 1 }, { schema });
    expect(await client.getText("k")).toBe('{"price":3,"added":true}');
    expect(await client.getJson("k", { schema })).toEqual({ price: 300, tags: [] });
    expect(await client.getJson("missing", { schema })).toBeUndefined();
  });

  test("a wrong value is not written", async () => {
    const { client, sent } = scene;
    await expectUnfit(client.putJson("k", WRONG as never, { schema }));
    expect(sent).toEqual([]);
    await expectUnfit(client.updateJson("k", () => WRONG as never, { schema }));
    await expectUnfit(client.getOrSet("k", () => WRONG as never, { schema, ttl: 60 }));
    expect(await client.getText("k")).toBeUndefined();
  });

  test("a wrong stored value fails reads and updates, and a cache replaces it", async () => {
    const { client } = scene;
    await client.putJson("k", WRONG);
    await expectUnfit(client.getJson("k", { schema }));
    await expectUnfit(client.updateJson("k", () => ({ price: 1 }), { schema }));
    for (const price of [1, 2]) {
      const got: Read = await client.getOrSet("k", () => ({ price }), { schema, ttl: 60 });
      expect(got).toEqual({ price: 100, tags: [] });
    }
    expect(await client.getText("k")).toBe('{"price":1}');
  });
});

test("a write is refused if its JSON could not be read back", async () => {
  const call = scene.client.putJson("k", new Date(), { schema: z.date() });
  expect(String(await reasonOf(call))).toContain("at its top level");
});

test("values and transactions take a synchronous schema", async () => {
  const { client } = scene;
  await client.putJson("k", { price: 1 });
  const got = await client.get("k");
  if (got.status !== "found") throw new Error(got.status);
  expect(got.value.json({ schema: VALIBOT }).price).toBe(100);
  expect(() => got.value.json({ schema: z.string() })).toThrow('"k"');
  expect(() => got.value.json({ schema: ASYNC })).toThrow(TypeError);
  const transaction = client.transaction();
  expect(() => transaction.putJson("k", WRONG as never, { schema: ZOD })).toThrow(GyreSchemaError);
  expect(() => transaction.putJson("k", { price: 1 }, { schema: ASYNC })).toThrow(TypeError);
});

test("a transaction stores the value as given, and a mirror validates it", async () => {
  const store = await createTestStore();
  try {
    const client = store.client({ namespace: "a" });
    await client.ensureNamespace("a", { kind: "atomic" });
    await client.transaction().putJson("k", { price: 1 }, { schema: ZOD }).commit();
    await using mirror = await client.mirror("k");
    expect(mirror.getJson<Stored>("k")).toEqual({ price: 1 });
    expect(mirror.getJson("k", { schema: ZOD })?.price).toBe(100);
    expect(() => mirror.getJson("k", { schema: z.string() })).toThrow(GyreSchemaError);
  } finally {
    await store.close();
  }
});

test("a misplaced or false schema is refused before any request", async () => {
  const { client, sent } = scene;
  for (const options of [ZOD, VALIBOT, { schema: {} }, { schema: null }] as never[])
    for (const call of [
      client.getJson("k", options),
      client.putJson("k", 1, options),
      client.updateJson("k", () => 1, options),
      client.getOrSet("k", () => 1, Object.assign(Object.create(options), { ttl: 1 })),
    ].map(reasonOf))
      expect(String(await call)).toMatch(/^TypeError.*(pass \{ schema \}|want a Standard Schema)/);
  expect(sent).toEqual([]);
});

test("types come from the schema", async () => {
  const { client } = scene;
  await client.putJson<Stored>("k", { price: 1 });
  const read: Read | undefined = await client.getJson("k", { schema: VALIBOT });
  expect(read?.tags).toEqual([]);
  const plans = z.object({ plan: z.enum(["free", "pro"]) });
  await client.updateJson("p", (old) => ({ ...old, plan: "pro" }), { schema: plans });
  await client.getOrSet("p", async () => ({ plan: "pro" as const }), { schema: plans, ttl: 1 });
  const find = (): Stored | undefined => undefined;
  const found = await client.getOrSet("none", find, { schema: ZOD, ttl: 1 });
  expect(typed<Read | undefined>()(found)).toBeUndefined();
  const got = await client.getJson("k", { schema: ZOD });
  typed<Read | undefined>()(got);
  await client.updateJson("k", (old) => typed<Stored | undefined>()(old), { schema: ZOD });
  type Puts<Value> = typeof client.putJson extends (
    key: string,
    value: Value,
    options: { schema: typeof ZOD },
  ) => unknown
    ? true
    : false;
  typed<[true, false]>()([true, false] as [Puts<Stored>, Puts<{ price: string }>]);
});
