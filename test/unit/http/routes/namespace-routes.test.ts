import { beforeEach, describe, expect, test } from "bun:test";
import { parseNamespaceId } from "../../../../src/core/base/ids.ts";
import { VALUE_BYTES_MAX } from "../../../../src/core/base/limits.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { addToken } from "../../../support/access-tokens.ts";
import {
  createHttpWorld,
  type HttpWorld,
  layoutOf,
  problemOf,
} from "../../../support/http-world.ts";

let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
});

function put(name: string, body: unknown) {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  return world.call("PUT", `/v1/namespaces/${name}`, { body: text });
}

const DEFAULT = {
  name: "default",
  id: 1,
  policy: "default",
  placement: { n: 3 },
  conflict: "majority",
  kind: "plain",
  consistency: "quorum",
  defaultTtlSeconds: 0,
  valueBytesMax: VALUE_BYTES_MAX,
  maxAgeSeconds: null,
  strict: false,
  bytesMax: null,
  requestsPerSecondPerNode: null,
  protected: false,
  auditWrites: false,
};

describe("a namespace", () => {
  test("gets 507 when the disk has no space for its settings", async () => {
    world.settings.set = () => {
      throw new DiskFullError("full");
    };
    const response = await put("default", { conflict: "siblings" });
    expect(response.status).toBe(507);
    expect(await problemOf(response)).toMatchObject({ code: "disk_full" });
  });

  test("default always exists and is shown with its settings", async () => {
    const list = await world.call("GET", "/v1/namespaces");
    expect(await list.json()).toEqual({ namespaces: [DEFAULT] });
    expect(await (await world.call("GET", "/v1/namespaces/default")).json()).toEqual(DEFAULT);
  });

  test("is created with 201, by an empty body too, and can be used at once", async () => {
    const created = await put("shop", "");
    expect(created.status).toBe(201);
    expect(await created.json()).toMatchObject({ name: "shop", policy: "default" });
    // This announces it to all nodes. Regression: a node confused it with a deleted one of that name.
    expect([...world.settings.values()]).toMatchObject([{ named: [] }]);
    expect((await world.call("PUT", "/v1/kv/shop/a", { body: "x" })).status).toBe(204);
    expect((await world.call("GET", "/v1/kv/default/a")).status).toBe(404);
  });

  test("keeps its kind and window: the same are taken, others are 409 kind_fixed", async () => {
    const hits = { kind: "counters", windowSeconds: 60 };
    expect(await (await put("hits", hits)).json()).toMatchObject(hits);
    for (const same of [hits, { kind: "counters" }, { strict: true }]) {
      expect(await (await put("hits", same)).json()).toMatchObject(hits);
    }
    for (const other of [{ kind: "plain" }, { kind: "atomic" }, { windowSeconds: 61 }]) {
      expect(await problemOf(await put("hits", other))).toMatchObject({ code: "kind_fixed" });
    }
    expect((await put("default", { kind: "atomic" })).status).toBe(409);
  });

  test("keeps its partition key: the same or an omitted one is taken, others are 409", async () => {
    const partitionKey = { delimiter: ":", depth: 2 };
    const created = await put("users", { kind: "atomic", partitionKey });
    expect([created.status, await created.json()]).toMatchObject([201, { partitionKey }]);
    for (const same of [{ partitionKey }, { maxAgeSeconds: 5 }]) {
      expect(await (await put("users", same)).json()).toMatchObject({ partitionKey });
    }
    const fixed = { status: 409, code: "partition_key_fixed" };
    for (const other of [null, { delimiter: "/", depth: 2 }, { delimiter: ":", depth: 1 }]) {
      expect(await problemOf(await put("users", { partitionKey: other }))).toMatchObject(fixed);
    }
    expect(await problemOf(await put("default", { partitionKey }))).toMatchObject(fixed);
    expect(await (await put("default", { partitionKey: null })).json()).toEqual(DEFAULT);
  });

  test.each([
    [{ partitionKey: ":" }, '"partitionKey": want a JSON object { delimiter, depth }'],
    [{ partitionKey: { delimiter: ":" } }, '"partitionKey.depth": want a whole number from 1 to 7'],
    [{ partitionKey: { delimiter: ":", depth: 8 } }, '"partitionKey.depth"'],
    [{ partitionKey: { delimiter: "", depth: 1 } }, '"partitionKey.delimiter"'],
    [{ partitionKey: { delimiter: ":;", depth: 1 } }, '"partitionKey.delimiter"'],
    [{ partitionKey: { delimiter: "a", depth: 1 } }, "ASCII punctuation marks"],
    [{ kind: "counters" }, 'use add in a namespace of the kind "atomic"'],
    [{ kind: "counters", windowSeconds: 0.5 }, "a whole number"],
    [{ kind: "atomic", windowSeconds: 60 }, "has windowSeconds"],
    [{ kind: "atomic", consistency: "one" }, "Cannot set consistency"],
    [{ kind: "counter" }, "plain, atomic or counters"],
  ])("is not created with %j", async (body, advice) => {
    const problem = await problemOf(await put("other", body));
    expect(problem).toMatchObject({ status: 400, detail: expect.stringContaining(advice) });
    expect((await world.call("GET", "/v1/namespaces/other")).status).toBe(404);
  });

  test("gets 409 members_too_old if a voter says that it must wait for an upgrade", async () => {
    world.createOutcome = { status: "members-too-old", reason: "Upgrade these" };
    const problem = await problemOf(await put("locks", { kind: "atomic" }));
    expect(problem).toMatchObject({ status: 409, code: "members_too_old" });
  });

  test("is created with a policy by name or spelled out, and settings", async () => {
    const body = { policy: { regions: { eu: 3 } }, conflict: "latest", maxAgeSeconds: 5 };
    const created = await put("shop", body);
    expect(created.status).toBe(201);
    expect(await created.json()).toMatchObject({
      policy: "eu-only",
      placement: { regions: { eu: 3 } },
      conflict: "latest",
      maxAgeSeconds: 5,
    });
    expect((await put("other", { policy: "eu-only" })).status).toBe(201);
  });

  test("that was just deleted elsewhere is created again, not reported as existing", async () => {
    await put("shop", {});
    world.onRefresh = () => {
      world.onRefresh = () => undefined;
      world.layout = layoutOf([{ id: parseNamespaceId(1), name: "default", policy: "default" }]);
    };
    expect((await put("shop", { strict: true })).status).toBe(201);
    expect((await world.call("GET", "/v1/namespaces/shop")).status).toBe(200);
  });

  test("changes only the settings that the body names", async () => {
    await put("default", { conflict: "siblings", defaultTtlSeconds: 1.5 });
    const changed = await put("default", { strict: true });
    expect(changed.status).toBe(200);
    expect(await changed.json()).toMatchObject({
      conflict: "siblings",
      defaultTtlSeconds: 1.5,
      strict: true,
    });
    // The others are not written again: another node may know of later values.
    expect(world.settings.get(1)).toMatchObject({ named: ["strict"] });
  });

  test("keeps its policy: the same is taken, another is 409 policy_fixed", async () => {
    expect((await put("default", { policy: "default" })).status).toBe(200);
    expect((await put("default", { policy: { n: 3 } })).status).toBe(200);
    for (const policy of ["eu-only", { n: 2 }, { regions: { eu: 3 } }]) {
      const response = await put("default", { policy, strict: true });
      expect(response.status).toBe(409);
      expect((await problemOf(response))["code"]).toBe("policy_fixed");
    }
    expect(world.settings.size).toBe(0);
  });

  test("is deleted with 204, then unknown; default is never deleted", async () => {
    await put("shop", {});
    expect((await world.call("DELETE", "/v1/namespaces/shop")).status).toBe(204);
    expect((await world.call("DELETE", "/v1/namespaces/shop")).status).toBe(404);
    expect((await world.call("GET", "/v1/namespaces/shop")).status).toBe(404);
    const refused = await world.call("DELETE", "/v1/namespaces/default");
    expect(refused.status).toBe(409);
    expect((await problemOf(refused))["code"]).toBe("namespace_fixed");
  });
});

describe("a refused namespace", () => {
  test("malformed settings are 400 and name the field", async () => {
    const bad: [unknown, string][] = [
      ["[]", "object"],
      ["{", "JSON"],
      [{ colour: "red" }, "colour"],
      [{ conflict: "newest" }, "conflict"],
      [{ consistency: 2 }, "consistency"],
      [{ defaultTtlSeconds: -1 }, "defaultTtlSeconds"],
      [{ valueBytesMax: VALUE_BYTES_MAX + 1 }, "valueBytesMax"],
      [{ valueBytesMax: 0 }, "valueBytesMax"],
      [{ maxAgeSeconds: 1.5 }, "maxAgeSeconds"],
      [{ strict: "yes" }, "strict"],
      [{ policy: { n: 0 } }, "policy.n"],
      [{ policy: { n: 17 } }, "policy.n"],
      [{ policy: { n: 1, regions: {} } }, "policy"],
      [{ policy: { regions: {} } }, "policy"],
      [{ policy: { regions: { "E U": 1 } } }, "policy.regions"],
      [{ policy: { regions: { eu: 1.5 } } }, "policy.regions.eu"],
      [{ policy: 3 }, "policy"],
    ];
    for (const [body, name] of bad) {
      const response = await put("default", body);
      expect(response.status).toBe(400);
      expect((await problemOf(response))["detail"]).toContain(name);
    }
  });

  test("a name that no namespace can have is 400 before anything is decided", async () => {
    expect((await put("Shop", {})).status).toBe(400);
    expect((await world.call("DELETE", "/v1/namespaces/Shop")).status).toBe(400);
    expect((await world.call("GET", "/v1/namespaces/a?x=1")).status).toBe(400);
  });

  test("each outcome of the layout decision has its own response", async () => {
    const outcomes = [
      ["conflict", 409],
      ["invalid", 400],
      ["unavailable", 503],
    ] as const;
    for (const [status, code] of outcomes) {
      world.createOutcome = { status, reason: "because" };
      expect((await put("shop", {})).status).toBe(code);
    }
    world.createOutcome = null;
    world.storesSettings = false;
    expect((await put("default", { strict: true })).status).toBe(503);
    world.layout = undefined;
    expect((await world.call("GET", "/v1/namespaces")).status).toBe(503);
  });
});

test("deleting a namespace lists the access tokens that would grant access to a new one of that name", async () => {
  await put("shop", {});
  const grants = (namespace: string) => [{ allow: ["read"], namespace, prefix: "" }] as const;
  const token = addToken(world.access, grants("shop"));
  addToken(world.access, grants("shop"), { isRevoked: true });
  addToken(world.access, grants("default"));
  world.access.isOpenAnyway = true;
  const response = await world.call("DELETE", "/v1/namespaces/shop");
  expect([response.status, response.headers.get("gyre-tokens")]).toEqual([204, token.slice(5, 21)]);
});
