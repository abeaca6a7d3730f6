/** Tests the routes on Node, against a store in memory. Run `node --test`, or in a clone of Gyre `npx tsx --test`. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import { createTestStore, type TestStore } from "gyre/testing";
import app from "./worker.ts";

const PASSWORD = "open-sesame";
const TARGET = "https://example.com/a/long/path";
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

let store: TestStore;
let cookie: string;

beforeEach(async () => {
  store = await createTestStore({
    namespaces: {
      links: {},
      sessions: {},
      logins: { kind: "atomic" },
      clicks: { kind: "counters", windowSeconds: 86_400 },
    },
  });
  cookie = "";
});
afterEach(() => store.close());

/** A POST if there is a form. Keeps the session's cookie, and waits for the work that the Worker does afterwards. */
async function send(path: string, form?: Record<string, string>): Promise<Response> {
  const env = { NODES: { eu: [await store.listen()], us: [], ap: [] }, TEAM_PASSWORD: PASSWORD };
  const later: Promise<unknown>[] = [];
  const context = {
    waitUntil: (work: Promise<unknown>) => later.push(work),
    passThroughOnException: () => undefined,
    props: {},
  };
  const post = form && { method: "POST", body: new URLSearchParams(form) };
  const response = await app.request(path, { ...post, headers: { cookie } }, env, context);
  await Promise.all(later);
  cookie = /session=\w+/.exec(response.headers.get("set-cookie") ?? "")?.[0] ?? cookie;
  return response;
}

async function logIn(password = PASSWORD): Promise<number> {
  return (await send("/login", { user: "ann", password })).status;
}

/** Logs in, and returns the path of a new link. */
async function createLink(): Promise<string> {
  // The clicks begin at 0 each midnight, UTC, so let the test start just after one.
  await store.advance(DAY_MS - (store.now() % DAY_MS));
  await logIn();
  return new URL(await (await send("/links", { url: TARGET })).text()).pathname;
}

async function clicksOn(path: string): Promise<number> {
  return (await (await send(`${path}/clicks`)).json()).today;
}

test("a link redirects, and counts the clicks of the day", async () => {
  const path = await createLink();
  assert.equal((await send(path)).headers.get("location"), TARGET);
  assert.equal(await clicksOn(path), 1);
  await store.advance(DAY_MS);
  await logIn();
  assert.equal(await clicksOn(path), 0);
});

test("a session ends after eight hours", async () => {
  await logIn();
  await store.advance(7 * HOUR_MS);
  assert.equal((await send("/links", { url: TARGET })).status, 201);
  await store.advance(2 * HOUR_MS);
  assert.equal((await send("/links", { url: TARGET })).status, 401);
});

test("ten wrong passwords block logins", async () => {
  for (let attempt = 0; attempt < 10; attempt++) assert.equal(await logIn("guess"), 401);
  assert.equal(await logIn(), 429);
});

test("a click whose response is lost is logged, and counts once", async (t) => {
  const warn = t.mock.method(console, "warn", () => undefined);
  const path = await createLink();
  store.loseNextResponse();
  assert.equal((await send(path)).status, 302);
  assert.equal(warn.mock.callCount(), 1);
  assert.equal(await clicksOn(path), 1);
});

test("nobody logs in during an outage", async (t) => {
  // Hono logs the error.
  t.mock.method(console, "error", () => undefined);
  const end = store.outage();
  assert.equal(await logIn(), 500);
  end();
  assert.equal(await logIn(), 200);
});
