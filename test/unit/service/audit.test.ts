/** What the audit log holds, and what it never does. test/unit/http/one-entry.test.ts checks that no route is missing. */
import { beforeEach, expect, test } from "bun:test";
import { AuditLog } from "../../../src/service/audit.ts";
import { addToken, bearer } from "../../support/access-tokens.ts";
import { createHttpWorld, type HttpWorld } from "../../support/http-world.ts";

const ADMIN = [{ allow: ["admin"], namespace: null, prefix: "" }] as const;
let world: HttpWorld;
let token: string;
let tokenId: string;

beforeEach(async () => {
  world = await createHttpWorld();
  token = addToken(world.access, ADMIN, { name: "ops" });
  tokenId = token.split("_")[1] ?? "";
});

function call(method: string, path: string, body?: unknown, as = token): Promise<Response> {
  const headers = { ...bearer(as), "content-type": "application/json" };
  return world.call(method, path, {
    headers,
    ...(body !== undefined && { body: JSON.stringify(body) }),
  });
}

test("a change names who made it, in which request, and the fields before and after", async () => {
  await call("PUT", "/v1/namespaces/shop", { bytesMax: 5 });
  const response = await call("PUT", "/v1/namespaces/shop", { bytesMax: 9, protected: true });
  await call("DELETE", "/v1/namespaces/shop");
  expect(world.audits).toMatchObject([
    { action: "namespace.create", target: "shop", outcome: "ok", status: 201 },
    {},
    { action: "namespace.delete", target: "shop", outcome: "refused", code: "namespace_protected" },
  ]);
  expect(world.audits[1]).toEqual({
    action: "namespace.update",
    target: "shop",
    tokenId,
    tokenName: "ops",
    requestId: response.headers.get("x-request-id"),
    outcome: "ok",
    status: 200,
    address: "127.0.2.7",
    changes: '{"bytesMax":9,"protected":true}',
    before: '{"bytesMax":5,"protected":false}',
  });
});

test("a change that may have taken effect has an unknown outcome", async () => {
  world.storesSettings = false;
  await call("PUT", "/v1/namespaces/default", { strict: true });
  expect(world.audits).toMatchObject([{ outcome: "unknown", status: 503 }]);
});

test("a 503 that has changed nothing is a refusal", async () => {
  await call("PUT", "/v1/namespaces/shop", {});
  world.unreached = ["a".repeat(32)];
  await call("DELETE", "/v1/namespaces/shop");
  expect(world.audits[1]).toMatchObject({ outcome: "refused", status: 503 });
});

test("no event holds a token or a value, wherever a caller puts one", async () => {
  await call("PUT", "/v1/namespaces/default", { auditWrites: true });
  const created = await call("POST", "/v1/tokens", { name: token, grants: [{ allow: ["admin"] }] });
  const { token: second } = (await created.json()) as { readonly token: string };
  await call("PUT", `/v1/kv/default/${token}`, "a stored value", second);
  await call("DELETE", `/v1/tokens/${token}`);
  await call("DELETE", `/v1/namespaces/${token}`);
  await call("GET", "/v1/cluster", undefined, `${token}0`);
  const text = JSON.stringify(world.audits);
  expect(world.audits).toHaveLength(6);
  for (const secret of [token.split("_")[2], second.split("_")[2], "a stored value"])
    expect(text).not.toContain(secret ?? "");
  expect(JSON.parse(String(world.audits[1]?.["changes"])).grants).toEqual([{ allow: ["admin"] }]);
});

test("auditWrites logs each write of a request or a batch, and no read", async () => {
  await call("PUT", "/v1/kv/default/before", 1);
  await call("PUT", "/v1/namespaces/default", { auditWrites: true });
  await call("PUT", "/v1/kv/default/a", 1);
  await call("GET", "/v1/kv/default/a");
  await call("POST", "/v1/batch/default", { ops: [{ op: "delete", key: "a" }] });
  const write = { target: "default", key: "a", tokenId, tokenName: "ops", outcome: "ok" };
  expect(world.audits.slice(1)).toEqual([
    { action: "key.put", ...write, address: "127.0.2.7" },
    { action: "key.delete", ...write, address: "127.0.2.7" },
  ]);
});

test("a backup is one event, and a later page without its first one is logged too", async () => {
  const page = (query: string) => call("GET", `/v1/cluster/backup/records${query}`);
  for (const query of ["", "?cursor=a", "?cursor=b", "", "?cursor=a"]) await page(query);
  expect(world.audits.map(({ action }) => action)).toEqual(["cluster.backup", "cluster.backup"]);
  world.advance(60_000);
  await page("?cursor=c");
  expect(world.audits).toHaveLength(3);
});

test("a flood of bad tokens logs at most ten lines in any minute, and counts each request", async () => {
  const revoked = Array.from({ length: 20 }, () =>
    addToken(world.access, ADMIN, { isRevoked: true }),
  );
  const linesBySecond: number[] = [];
  let requests = 0;
  for (let second = 0; second < 200; second++) {
    const unknown = `gyre_${String(second).padStart(16, "0")}_${"0".repeat(40)}`;
    for (const bad of [unknown, revoked[second % revoked.length]]) {
      expect((await call("GET", "/v1/kv/default/k", undefined, bad)).status).toBe(401);
      requests++;
    }
    world.advance(1_000);
    world.service.audit.tick();
    linesBySecond.push(world.audits.length);
  }
  const perMinute = linesBySecond.map((lines, second) => lines - (linesBySecond[second - 60] ?? 0));
  expect(Math.max(...perMinute)).toBe(10);
  world.service.audit.flush();
  expect(world.audits.reduce((sum, { count }) => sum + Number(count), 0)).toBe(requests);
  expect(world.audits.map((event) => event["tokenId"])).toContain(revoked[1]?.split("_")[1]);
});

test("a token without the right is named", async () => {
  const reader = addToken(world.access, [{ allow: ["read"], namespace: "default", prefix: "" }], {
    name: "web",
  });
  await call("DELETE", "/v1/namespaces/default", undefined, reader);
  expect(world.audits).toMatchObject([
    { action: "token.refuse", code: "forbidden", tokenName: "web", count: 1 },
  ]);
});

test("a denied administrative request names its action and target, before any flood", async () => {
  const web = addToken(world.access, [{ allow: ["read"], namespace: "default", prefix: "" }]);
  for (let index = 0; index < 40; index++)
    await call("DELETE", `/v1/namespaces/n${index % 10}`, undefined, "gyre_bad");
  await call("DELETE", "/v1/namespaces/shop", undefined, web);
  await call("DELETE", `/v1/tokens/${tokenId}`, undefined, web);
  await call("DELETE", "/client/v4/accounts/a/storage/kv/namespaces/blog", undefined, web);
  world.service.audit.flush();
  const refusal = { action: "token.refuse", count: 1, address: "127.0.2.7" };
  expect(world.audits.slice(0, 4)).toMatchObject([
    { ...refusal, attempted: "namespace.delete", target: "n0", tokenId: null },
    { ...refusal, attempted: "namespace.delete", target: "shop", code: "forbidden" },
    { ...refusal, attempted: "token.revoke", target: tokenId },
    { ...refusal, attempted: "namespace.delete", target: "blog" },
  ]);
});

test("a summary tells only so many targets apart, and counts the rest together", async () => {
  for (let index = 0; index < 300; index++)
    await call("DELETE", `/v1/namespaces/n${index}`, undefined, "gyre_bad");
  world.service.audit.flush();
  expect(world.audits[1]).toMatchObject({ attempted: "namespace.delete", target: null, count: 43 });
});

test("an event has the end of X-Forwarded-For beside the address of the connection", async () => {
  const headers = { ...bearer(token), "x-forwarded-for": `${"x".repeat(200)}, 198.51.100.1` };
  await world.call("DELETE", "/v1/namespaces/none", { headers });
  const forwardedFor = `${"x".repeat(114)}, 198.51.100.1`;
  expect(world.audits).toMatchObject([{ address: "127.0.2.7", forwardedFor }]);
});

test("a logger without a method for audit events gets them as info", () => {
  const events: string[] = [];
  const { audit: _, ...logger } = {
    ...world.env.logger,
    info: (event: string) => events.push(event),
  };
  const log = new AuditLog({ env: { ...world.env, logger }, tokenName: () => undefined });
  log.record({ action: "a", target: null, tokenId: null, outcome: "ok" });
  expect(events).toEqual(["audit"]);
});
