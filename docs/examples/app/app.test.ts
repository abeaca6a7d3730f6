/** Tests the routes against a store in memory that enforces tokens. Run `node --test`. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import { createTestStore, type TestStore } from "gyre/testing";
import type { GyreClient } from "gyre-client";
import { createApp } from "./app.ts";
import { runJobs } from "./erasures.ts";
import { addPost } from "./feed.ts";
import { setUp } from "./setup.ts";
import { tenantOf } from "./tenants.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const password = "correct horse";
const allow = ["read", "write", "list"] as const;
const app = createApp();

let store: TestStore;
let admin: GyreClient;
let gyre: GyreClient;

beforeEach(async () => {
  // Counters begin at 0 each midnight, UTC, so start just after one.
  store = await createTestStore({
    requireTokens: true,
    now: Math.ceil(Date.now() / DAY_MS) * DAY_MS,
  });
  admin = store.client({ token: store.adminToken, namespace: "board" });
  await setUp(admin);
  const { token } = await admin.createToken({
    grants: [{ namespace: "*", allow }],
  });
  gyre = store.client({ token, namespace: "board" });
});
afterEach(() => store.close());

/** A browser with its own IP address. It keeps its cookie even after a logout. */
class Visitor {
  readonly address = crypto.randomUUID();
  cookie = "";
  tenantId = "";

  async send(route: string, body?: object): Promise<Response> {
    const [method = "", path = ""] = route.split(" ");
    const headers = { cookie: this.cookie, "content-type": "application/json" };
    const init = { method, headers, body: body ? JSON.stringify(body) : null };
    const response = await app.request(path, init, { gyre, address: this.address });
    this.cookie =
      /session=[\w.]+/.exec(response.headers.get("set-cookie") ?? "")?.[0] ?? this.cookie;
    return response;
  }

  async status(route: string, body?: object): Promise<number> {
    return (await this.send(route, body)).status;
  }

  async json(route: string, body?: object) {
    return await (await this.send(route, body)).json();
  }
}

const formOf = (name: string) => ({ name, email: `${name}@example.com`, password });

async function signUp(name: string): Promise<Visitor> {
  const visitor = new Visitor();
  visitor.tenantId = (await visitor.json("POST /signup", formOf(name))).tenantId;
  return visitor;
}

test("of concurrent sign-ups with one address, one wins", async () => {
  const statuses = await Promise.all(
    ["ann", "Ann", "ANN"].map((name) => new Visitor().status("POST /signup", formOf(name))),
  );
  assert.deepEqual(statuses.toSorted(), [201, 409, 409]);
  assert.equal(await admin.count({ prefix: "account:" }), 1);
});

test("a login needs the password, and a logout ends only its own session", async () => {
  const [first, second] = [await signUp("ann"), new Visitor()];
  assert.equal(
    await second.status("POST /session", { ...formOf("ann"), password: "wrong horse" }),
    401,
  );
  assert.equal(await second.status("POST /session", formOf("nobody")), 401);
  assert.equal(await second.status("POST /session", formOf("ann")), 201);
  assert.equal(await first.status("DELETE /session"), 204);
  assert.equal(await first.status("GET /tenant"), 401);
  assert.deepEqual(await second.json("GET /tenant"), { name: "ann" });
});

test("the store holds neither the password nor the cookie", async () => {
  const { cookie } = await signUp("ann");
  const stored = await Array.fromAsync(
    admin.list({ values: true }),
    (item) => item.name + item.text(),
  );
  for (const secret of [password, cookie.slice(-32)]) assert(!stored.join().includes(secret));
});

test("a session ends after a day without a request", async () => {
  const ann = await signUp("ann");
  for (const [hours, status] of [
    [23, 200],
    [23, 200],
    [25, 401],
  ] as const) {
    await store.advance(hours * HOUR_MS);
    assert.equal(await ann.status("GET /tenant"), status);
  }
});

test("ten attempts block logins from that IP address only", async () => {
  const ann = await signUp("ann");
  const guesses = await Promise.all(
    Array.from({ length: 10 }, () => ann.status("POST /session", formOf("nobody"))),
  );
  assert.deepEqual(guesses.toSorted(), [...Array(9).fill(401), 429]);
  assert.equal(await ann.status("POST /session", formOf("ann")), 429);
  assert.equal(await new Visitor().status("POST /session", formOf("ann")), 201);
});

test("a tenant's limit leaves the others alone, and ends with its window", async () => {
  const [ann, bob] = [await signUp("ann"), await signUp("bob")];
  await tenantOf(gyre, ann.tenantId).add("limit:requests", 599, { namespace: "board-limits" });
  assert.equal(await ann.status("GET /tenant"), 200);
  const refused = await ann.send("GET /tenant");
  assert.deepEqual([refused.status, refused.headers.has("retry-after")], [429, true]);
  assert.equal(await bob.status("GET /tenant"), 200);
  await store.advance(60_000);
  assert.equal(await ann.status("GET /tenant"), 200);
});

test("the number of posts is cached for a minute, and requests are counted by the day", async () => {
  const ann = await signUp("ann");
  assert.deepEqual(await ann.json("GET /stats"), { posts: 0, requestsToday: 1 });
  await ann.send("POST /posts", { text: "Hello" });
  assert.deepEqual(await ann.json("GET /stats"), { posts: 0, requestsToday: 3 });
  await store.advance(23 * HOUR_MS);
  assert.deepEqual(await ann.json("GET /stats"), { posts: 1, requestsToday: 4 });
  await store.advance(2 * HOUR_MS);
  assert.deepEqual(await ann.json("GET /stats"), { posts: 1, requestsToday: 1 });
});

test("a request is served although it cannot be counted", async (t) => {
  const warn = t.mock.method(console, "warn", () => undefined);
  const ann = await signUp("ann");
  const grants = ["board", "board-limits"].map((namespace) => ({ namespace, allow }));
  gyre = store.client({ token: (await admin.createToken({ grants })).token, namespace: "board" });
  assert.equal(await ann.status("GET /tenant"), 200);
  assert.equal(warn.mock.callCount(), 1);
});

test("a flag closes the sign-up", async () => {
  await admin.putJson("signup-closed", true, { namespace: "board-flags" });
  assert.equal(await new Visitor().status("POST /signup", formOf("ann")), 403);
});

test("the feed has the newest posts first, page by page", async () => {
  const ann = await signUp("ann");
  const posts = [];
  for (let number = 0; number < 22; number++) {
    const text = `Post ${number}`;
    posts.push({ ...(await ann.json("POST /posts", { text })), text });
  }
  posts.sort((a, b) => (a.id < b.id ? 1 : -1));
  assert.deepEqual(await ann.json("GET /posts"), posts.slice(0, 20));
  assert.deepEqual(await ann.json(`GET /posts?before=${posts[19].id}`), posts.slice(20));
});

test("a session opens only its own tenant", async () => {
  const [ann, bob] = [await signUp("ann"), await signUp("bob")];
  await ann.send("POST /posts", { text: "Private" });
  assert.equal((await ann.json("GET /stats")).posts, 1);
  assert.deepEqual(await bob.json("GET /posts"), []);
  assert.deepEqual(await bob.json("GET /stats"), { posts: 0, requestsToday: 2 });
  bob.cookie = bob.cookie.replace(bob.tenantId, ann.tenantId);
  assert.equal(await bob.status("GET /posts"), 401);
});

test("a tenant's token reads only its own posts, until it is revoked", async () => {
  const [ann, bob] = [await signUp("ann"), await signUp("bob")];
  await ann.send("POST /posts", { text: "Private" });
  const { id, token } = await admin.createToken({
    grants: [
      { namespace: "board", prefix: `tenant:${ann.tenantId}:post:`, allow: ["read", "list"] },
    ],
  });
  const client = store.client({ token, namespace: "board" });
  const postsOf = ({ tenantId }: Visitor) => tenantOf(client, tenantId).count({ prefix: "post:" });
  assert.equal(await postsOf(ann), 1);
  await assert.rejects(postsOf(bob), { code: "forbidden" });
  await assert.rejects(tenantOf(client, ann.tenantId).put("post:1", "x"), { code: "forbidden" });
  await admin.revokeToken(id);
  await assert.rejects(postsOf(ann), { code: "unauthorized" });
});

test("erasing closes a tenant at once, and a job deletes its keys and no others", async () => {
  const [ann, bob] = [await signUp("ann"), await signUp("bob")];
  for (const visitor of [ann, bob]) await visitor.send("POST /posts", { text: "Hello" });
  await ann.send("GET /stats");
  assert.equal(await ann.status("DELETE /tenant"), 202);
  assert.equal(await ann.status("GET /posts"), 401);
  const erased = tenantOf(gyre, ann.tenantId);
  assert.equal(await addPost(erased, { text: "From a request that was under way" }), undefined);
  await signUp("ann");
  await runJobs(gyre);
  for (const namespace of ["board", "board-cache"])
    assert.equal(await erased.count({ namespace }), 0);
  assert.equal((await bob.json("GET /posts")).length, 1);
  assert.equal(await new Visitor().status("POST /session", formOf("ann")), 201);
});

test("bad input is refused", async () => {
  const ann = await signUp("ann");
  for (const wrong of [{ email: "ann" }, { password: "short" }, { name: 7 }])
    assert.equal(await ann.status("POST /signup", { ...formOf("bob"), ...wrong }), 400);
  assert.equal(await ann.status("POST /posts"), 400);
  assert.equal(await ann.status("POST /posts", { text: "x".repeat(20_000) }), 413);
  assert.equal(await ann.status("GET /posts?before=.."), 400);
  const form = { method: "POST", body: JSON.stringify(formOf("ann")) };
  assert.equal((await app.request("/session", form, { gyre, address: "" })).status, 415);
  for (const cookie of ["", "session=..", `session=${"a".repeat(999)}`]) {
    ann.cookie = cookie;
    assert.equal(await ann.status("GET /tenant"), 401);
  }
});

test("an outage gives 503, and logs nobody out", async (t) => {
  t.mock.method(console, "error", () => undefined);
  const ann = await signUp("ann");
  const end = store.outage();
  assert.equal(await ann.status("GET /tenant"), 503);
  assert.equal(await ann.status("POST /session", formOf("ann")), 503);
  end();
  assert.equal(await ann.status("GET /tenant"), 200);
});
