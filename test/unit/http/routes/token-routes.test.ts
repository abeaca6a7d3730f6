import { describe, expect, test } from "bun:test";
import { TOKEN_GRANTS_MAX } from "../../../../src/core/base/limits.ts";
import { addToken, bearer } from "../../../support/access-tokens.ts";
import {
  createHttpWorld,
  type HttpWorld,
  NODE_B,
  problemOf,
  START_MS,
} from "../../../support/http-world.ts";

const ADMIN = [{ allow: ["admin"], namespace: null, prefix: "" }] as const;
const READ = { allow: ["read"], namespace: "default" };

async function worldWithAdmin() {
  const world = await createHttpWorld();
  const headers = bearer(addToken(world.access, ADMIN));
  const create = (body: unknown) =>
    world.call("POST", "/v1/tokens", { headers, body: JSON.stringify(body) });
  const refused = async (body: unknown) => {
    const { code, detail } = await problemOf(await create(body));
    return `${code}: ${detail}`;
  };
  return { world, headers, create, refused };
}

async function statusWith(world: HttpWorld, token: string, target: string): Promise<number> {
  return (await world.call("GET", target, { headers: bearer(token) })).status;
}

describe("/v1/tokens", () => {
  test("creates a token that works at once and is shown only then", async () => {
    const { world, headers, create } = await worldWithAdmin();
    const grants = [{ allow: ["read", "list"], namespace: "default", prefix: "user:" }];
    const expires = START_MS / 1000 + 60.5;
    const response = await create({ name: "web shop", grants, expires });
    expect(response.status).toBe(201);
    const created = (await response.json()) as { id: string; token: string };
    expect(created).toMatchObject({ name: "web shop", grants, expires, isFirst: false });
    expect(await statusWith(world, created.token, "/v1/kv/default/user:1")).toBe(404);
    expect(await statusWith(world, created.token, "/v1/kv/default/other")).toBe(403);
    const listed = await (await world.call("GET", "/v1/tokens", { headers })).text();
    expect(listed).toContain(created.id);
    expect(listed).not.toContain(created.token.slice(22));
  });

  test("reports the nodes that missed a change, and those that accept all requests", async () => {
    const { world, headers, create } = await worldWithAdmin();
    world.access.untold = { away: [NODE_B] };
    const created = (await (await create({ grants: [READ] })).json()) as { id: string };
    expect(created).toMatchObject({
      away: [{ id: NODE_B, url: "http://us.test" }],
      tooOld: [],
      openAnyway: [],
    });
    world.access.isCertain = false;
    const revoke = () => world.call("DELETE", `/v1/tokens/${created.id}`, { headers });
    expect(await problemOf(await revoke())).toMatchObject({
      status: 503,
      code: "unavailable",
      indeterminate: true,
      away: [{ id: NODE_B, url: "http://us.test" }],
    });
    world.access.isCertain = true;
    expect((await revoke()).status).toBe(200);
  });

  test("refuses what it does not understand, and names it", async () => {
    const { refused } = await worldWithAdmin();
    const wrong: readonly (readonly [unknown, string])[] = [
      [[], "want a JSON object"],
      [{ grants: [READ], role: "x" }, 'Unknown field "role"'],
      [{ grants: [{ ...READ, key: "x" }] }, 'Unknown field "key" in grants[0]'],
      [{ grants: [] }, '"grants"'],
      [{ grants: Array.from({ length: TOKEN_GRANTS_MAX + 1 }, () => READ) }, '"grants"'],
      [
        { grants: [{ allow: ["read"] }] },
        '"grants[0].namespace": want the name of a namespace, or "*"',
      ],
      [{ grants: [{ allow: ["delete"], namespace: "*" }] }, '"grants[0].allow[0]"'],
      [{ grants: [{ allow: ["read", "read"], namespace: "*" }] }, "each once"],
      [{ grants: [{ allow: ["metrics"], namespace: "*" }] }, "rights of the whole cluster"],
      [{ grants: [{ allow: ["admin"], prefix: "a" }] }, "rights of the whole cluster"],
      [{ grants: [{ allow: ["admin", "read"] }] }, "rights of the whole cluster"],
      [{ grants: [{ ...READ, prefix: "\ud800" }] }, '"grants[0].prefix"'],
      [{ grants: [{ ...READ, prefix: "\u00e9".repeat(257) }] }, '"grants[0].prefix"'],
      [{ grants: [READ], name: "two\nlines" }, '"name"'],
      [{ grants: [READ], expires: START_MS / 1000 }, '"expires"'],
      [{ grants: [READ], expires: "tomorrow" }, "unix seconds"],
    ];
    for (const [body, reason] of wrong) {
      const response = await refused(body);
      expect(response).toMatch(/^bad_request: /);
      expect(response).toContain(reason);
    }
  });

  test("refuses a prefix that opens other tenants' keys, unless that is asked for", async () => {
    const { world, create, refused } = await worldWithAdmin();
    const grantsWith = (prefix: string) => [READ, { ...READ, prefix }];
    for (const more of [{}, { allowPartialPrefix: false }]) {
      for (const prefix of ["user:1", "caf\u00e9"]) {
        expect(await refused({ grants: grantsWith(prefix), ...more })).toMatch(
          /^bad_request: .*"grants\[1\].prefix".*"allowPartialPrefix": true/,
        );
      }
    }
    for (const more of [{}, { allowPartialPrefix: true }]) {
      expect(await refused({ grants: grantsWith(""), ...more })).toMatch(
        /^bad_request: .*empty "grants\[1\].prefix".*omit the field/,
      );
    }
    expect(world.access.all()).toHaveLength(1);
    const partial = { ...READ, prefix: "user:1" };
    const response = await create({ grants: [partial], allowPartialPrefix: true });
    const { token } = (await response.json()) as { token: string };
    expect(await statusWith(world, token, "/v1/kv/default/user:10")).toBe(404);
    expect(await statusWith(world, token, "/v1/kv/default/user:2")).toBe(403);
  });

  test("limits the number of tokens", async () => {
    const { world, refused } = await worldWithAdmin();
    world.access.isFull = true;
    expect(await refused({ grants: [READ] })).toMatch(/^too_many_tokens: /);
  });
});
