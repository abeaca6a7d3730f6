/** The client's methods for tokens and settings, against a test store that enforces tokens. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { createTestStore, type TestStore } from "../../../runtimes/testing.ts";
import { createClient, type Grant, type GyreClient } from "../../../src/client/client.ts";
import { reasonOf } from "../../support/client-world.ts";

const ACME = { allow: ["read", "list", "write"], namespace: "shop", prefix: "acme:" } as const;

let store: TestStore;
let admin: GyreClient;

beforeAll(async () => {
  store = await createTestStore({ namespaces: { shop: { kind: "atomic" } }, requireTokens: true });
  admin = store.client({ namespace: "shop" });
});
beforeEach(() => store.reset());
afterAll(() => store.close());

async function clientWith(grant: Grant): Promise<GyreClient> {
  const { token } = await admin.createToken({ grants: [grant] });
  return store.client({ namespace: "shop", token });
}

async function countTokens(): Promise<number> {
  const headers = { authorization: `Bearer ${store.adminToken}` };
  const response = await store.fetch(`${store.url}/v1/tokens`, { headers });
  return ((await response.json()) as { tokens: unknown[] }).tokens.length;
}

describe("a store that requires tokens", () => {
  test.each([undefined, "gyre_0000000000000000_wrong"])("refuses the token %s", async (token) => {
    expect(await reasonOf(store.client({ token }).get("a"))).toMatchObject({ status: 401 });
  });

  test("keeps a tenant within its prefix", async () => {
    await admin.put("globex:plan", "secret");
    const acme = await clientWith(ACME);
    await acme.put("acme:plan", "pro");
    expect(await acme.count({ prefix: "acme:" })).toBe(1);
    for (const call of [
      () => acme.get("globex:plan"),
      () => acme.count({ prefix: "globex:" }),
      () => acme.createToken({ grants: [ACME] }),
      () => acme.updateNamespace("shop", { bytesMax: null }),
    ]) {
      expect(await reasonOf(call())).toMatchObject({ code: "forbidden" });
    }
  });

  test("enforces them on its listener too", async () => {
    const endpoints = await store.listen();
    expect(await reasonOf(createClient({ endpoints }).get("a"))).toMatchObject({ status: 401 });
    const { token } = await admin.createToken({ grants: [ACME] });
    const acme = createClient({ endpoints, token, namespace: "shop" });
    expect(await acme.getText("acme:a")).toBeUndefined();
    expect(await reasonOf(acme.get("globex:a"))).toMatchObject({ status: 403 });
  });

  test("forgets created tokens at a reset, and keeps its own", async () => {
    const acme = await clientWith(ACME);
    await store.reset();
    expect(await reasonOf(acme.get("acme:a"))).toMatchObject({ status: 401 });
    expect(await admin.getText("acme:a")).toBeUndefined();
  });
});

describe("createToken", () => {
  test("makes a token that expires by the store's clock", async () => {
    const expires = Math.ceil(store.now() / 1000) + 60;
    const created = await admin.createToken({ name: "acme", grants: [ACME], expires });
    expect(created).toMatchObject({ name: "acme", grants: [ACME], expires, away: [] });
    const acme = store.client({ namespace: "shop", token: created.token });
    await acme.put("acme:a", "1");
    await store.advance(62_000);
    expect(await reasonOf(acme.get("acme:a"))).toMatchObject({ status: 401 });
  });

  test.each([
    ["an undefined prefix", { grants: [{ ...ACME, prefix: undefined }] }, "undefined prefix"],
    ["an empty prefix", { grants: [{ ...ACME, prefix: "" }] }, "opens every key"],
    ["a partial prefix", { grants: [{ ...ACME, prefix: "acme" }] }, "letter or digit"],
    ["a misspelled prefix", { grants: [{ ...ACME, prefx: "a:" }] }, "prefx"],
    ["an expiry of NaN", { grants: [ACME], expires: Number.NaN }, "NaN"],
    ["an unknown option", { grants: [ACME], ttl: 60 }, "no option ttl"],
    ["no grants", {}, "grants"],
  ])("refuses %s", async (_name, options, message) => {
    expect(String(await reasonOf(admin.createToken(options as never)))).toContain(message);
    expect(await countTokens()).toBe(0);
  });

  test("keeps a prefix that the grant inherits", async () => {
    const grant = Object.assign(Object.create({ prefix: "acme:" }), {
      allow: ["read"],
      namespace: "shop",
    });
    expect((await admin.createToken({ grants: [grant] })).grants[0]?.prefix).toBe("acme:");
  });

  test("does not make a second token after a lost response", async () => {
    const fetch = async (url: string, init: RequestInit): Promise<Response> => {
      await store.fetch(url, init);
      throw new TypeError("fetch failed", { cause: { code: "ECONNRESET" } });
    };
    const client = createClient({ endpoints: store.url, fetch, token: store.adminToken });
    const error = await reasonOf(client.createToken({ grants: [ACME] }));
    expect(error).toMatchObject({ maybeSent: true });
    expect(await countTokens()).toBe(1);
  });
});

describe("revokeToken", () => {
  test("ends a token, and may be repeated", async () => {
    const { id, token } = await admin.createToken({ grants: [ACME] });
    const acme = store.client({ namespace: "shop", token });
    await acme.put("acme:a", "1");
    expect(await admin.revokeToken(id)).toMatchObject({ id, revoked: true });
    expect(await admin.revokeToken(id)).toMatchObject({ id, revoked: true });
    expect(await reasonOf(acme.get("acme:a"))).toMatchObject({ status: 401 });
  });

  test("rejects an unknown id, and a whole token without repeating its secret", async () => {
    expect(await reasonOf(admin.revokeToken("0".repeat(16)))).toMatchObject({ code: "not_found" });
    const { token } = await admin.createToken({ grants: [ACME] });
    const error = await reasonOf(admin.revokeToken(token));
    expect(error).toBeInstanceOf(TypeError);
    expect(String(error)).not.toContain(token);
  });
});

describe("updateNamespace", () => {
  test("changes the given settings, and keeps the others", async () => {
    await admin.updateNamespace("shop", { bytesMax: 1_000_000, protected: true });
    const changed = await admin.updateNamespace("shop", { bytesMax: null, valueBytesMax: 4 });
    expect(changed).toMatchObject({ kind: "atomic", bytesMax: null, protected: true });
    expect(await reasonOf(admin.put("a", "12345"))).toMatchObject({ status: 413 });
  });

  test("refuses a limit of NaN, which JSON would turn into none", async () => {
    const changes = { bytesMax: Number.NaN };
    expect(await reasonOf(admin.updateNamespace("shop", changes))).toBeInstanceOf(TypeError);
    expect(await reasonOf(admin.createNamespace("new", changes))).toBeInstanceOf(TypeError);
  });

  test("refuses another kind", async () => {
    const error = await reasonOf(admin.updateNamespace("shop", { kind: "plain" } as object));
    expect(error).toMatchObject({ code: "kind_fixed" });
  });

  test("creates no namespace, also if it is deleted during the call", async () => {
    const missing = { code: "namespace_not_found" };
    expect(await reasonOf(admin.updateNamespace("shp", { strict: true }))).toMatchObject(missing);
    const fetch = async (url: string, init: RequestInit): Promise<Response> => {
      if (init.method === "PUT") await store.fetch(url, { ...init, method: "DELETE", body: null });
      return await store.fetch(url, init);
    };
    const client = createClient({ endpoints: store.url, fetch, token: store.adminToken });
    expect(await reasonOf(client.updateNamespace("shop", { strict: true }))).toMatchObject(missing);
    expect(await reasonOf(admin.get("a"))).toMatchObject(missing);
  });
});
