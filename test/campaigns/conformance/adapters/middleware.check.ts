/** Rate limits in Express and Hono, and sessions in Express. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import process from "node:process";
import express, { type ErrorRequestHandler, type Express, type RequestHandler } from "express";
import { rateLimit } from "express-rate-limit";
import session from "express-session";
import { Hono } from "hono";
import { rateLimiter } from "hono-rate-limiter";
import { Hono as Hono4, type MiddlewareHandler as Middleware4 } from "hono4";
import {
  createSessionStore,
  type SessionStore,
  type SessionStoreOptions,
} from "../../../../src/adapters/express-session.ts";
import { createRateLimitStore } from "../../../../src/adapters/rate-limit-store.ts";
import { createClient } from "../../../../src/client/client.ts";
import { check, finish } from "../harness.ts";
import { example } from "./guide.ts";
import { burst, cookieOf, HOUR_MS, NODES, namespaceOf, outage, serve } from "./setup.ts";

declare module "express-session" {
  interface SessionData {
    user: string;
    cart: string[];
  }
}

const secret = randomUUID();
process.env["SESSION_SECRET"] = secret;
const on = await namespaceOf("atomic");
const textAt = async (url: string, init = {}) => await (await fetch(url, init)).text();
const nameError: ErrorRequestHandler = (error, _request, response, _next) =>
  response.status(500).send(error.name);
const serveBehind = (...handlers: RequestHandler[]) =>
  serve(
    express()
      .use(...handlers)
      .use((request, response) => response.send(request.session?.user ?? "nobody"))
      .use(nameError),
  );

/** An app of the guide, once for each node. */
const appsOf = <App>(heading: string) =>
  Promise.all(NODES.map(async (node) => (await example<{ app: App }>(heading, on(node))).app));

await check("three Express apps let exactly 20 of 120 concurrent requests pass", async () => {
  const urls = await Promise.all((await appsOf<Express>("Express")).map(serve));
  assert.deepEqual(await burst(urls, fetch), { 200: 20, 429: 100 });
  const waitSeconds = Number((await fetch(urls[0] ?? "")).headers.get("retry-after"));
  assert(waitSeconds > 500 && waitSeconds <= 901);
});

await check("three Hono apps let exactly 20 of 120 concurrent requests pass", async () => {
  const headers = { "x-user": "long".repeat(200) };
  const counts = await burst(await appsOf<Hono>("Hono"), (app) => app.request("/", { headers }));
  assert.deepEqual(counts, { 200: 20, 429: 100 });
});

await check("so do three apps on Hono 4, which the limiter declares as its peer", async () => {
  const apps = NODES.map((node) => {
    const store = createRateLimitStore({ ...on(node), prefix: "hono4:" });
    const limiter = rateLimiter({ store, limit: 20, windowMs: HOUR_MS, keyGenerator: () => "k" });
    // The limiter's types name the package `hono`, which here is version 5.
    return new Hono4().use(limiter as unknown as Middleware4).get("/", (c) => c.text("ok"));
  });
  assert.deepEqual(await burst(apps, (app) => app.request("/")), { 200: 20, 429: 100 });
});

await check("a request that the limiter skips is taken back", async () => {
  const store = createRateLimitStore({ ...on(2), prefix: "skip:" });
  const options = { store, limit: 1, windowMs: HOUR_MS, skipFailedRequests: true };
  const app = new Hono()
    .use(rateLimiter({ ...options, keyGenerator: () => "k" }))
    .get("/", (c) => c.text("ok"));
  const statuses = [];
  for (const path of ["/missing", "/", "/"]) statuses.push((await app.request(path)).status);
  assert.deepEqual(statuses, [404, 200, 429]);
});

await check("a token that may only read and write the prefix is enough", async () => {
  const { namespace } = on(0);
  const grants = [{ allow: ["read", "write"], namespace, prefix: "rate-limit:" }];
  const { body } = await createClient(on(0)).send({
    method: "POST",
    target: "/v1/tokens",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ name: namespace, grants }),
    repeatable: false,
    accept: [200, 201],
  });
  const { token } = JSON.parse(new TextDecoder().decode(body));
  const store = createRateLimitStore({ ...on(0), token });
  store.init({ windowMs: HOUR_MS });
  assert.equal((await store.increment("long".repeat(200))).totalHits, 1);
});

await check("a limiter fails in an outage, and in a plain namespace", async () => {
  const cases = {
    GyreConnectionError: await outage(),
    WrongKindError: { ...on(0), namespace: "default" },
  };
  for (const [name, options] of Object.entries(cases)) {
    const url = await serveBehind(
      rateLimit({ store: createRateLimitStore({ ...options, prefix: "fails:" }) }),
    );
    assert.equal(await textAt(url), name);
  }
});

await check("a second limiter with the default prefix and window lets nothing pass", async () => {
  const options = {
    windowMs: 2 * HOUR_MS,
    logger: { error: () => undefined, warn: () => undefined },
  };
  const limited = () => serveBehind(rateLimit({ ...options, store: createRateLimitStore(on(0)) }));
  assert.deepEqual(
    [await textAt(await limited()), await textAt(await limited())],
    ["nobody", "TypeError"],
  );
});

await check("a session continues on each of three Express apps", async () => {
  const urls = await Promise.all((await appsOf<Express>("express-session")).map(serve));
  const cookie = cookieOf(await finished(urls[0] ?? ""));
  for (const [index, url] of urls.entries())
    assert.equal(await textAt(url, cookie), `${index + 2}`);
});

/** express-session sends the headers first, and ends the body once the session is saved. */
async function finished(url: string, init = {}): Promise<Response> {
  const response = await fetch(url, init);
  await response.text();
  return response;
}

function serveSessions(options: SessionStoreOptions, handler: RequestHandler): Promise<string> {
  const store = createSessionStore(session, options);
  // The intersection with the host's class would hide a mismatch.
  store as SessionStore satisfies Pick<session.Store, keyof SessionStore>;
  return serveBehind(session({ store, secret, resave: false, saveUninitialized: false }), handler);
}

const login = await serveSessions(on(0), (request, _response, next) =>
  request.session.regenerate((error) => {
    request.session.user = "ann";
    next(error);
  }),
);
const logout = await serveSessions(on(1), (request, _response, next) =>
  request.session.destroy(next),
);
const whoami = await serveSessions(on(2), (_request, _response, next) => next());

await check("a regenerated session replaces the old one", async () => {
  const old = cookieOf(await finished(login));
  const fresh = cookieOf(await finished(login, old));
  assert.deepEqual([await textAt(whoami, old), await textAt(whoami, fresh)], ["nobody", "ann"]);
});

for (const [act, user] of Object.entries({ touches: "ann", saves: "changed" })) {
  await check(`a request that ${act} its session after a logout does not revive it`, async () => {
    const cookie = cookieOf(await finished(login));
    const slow = await serveSessions(on(2), async (request, _response, next) => {
      assert.equal(request.session.user, "ann");
      await finished(logout, cookie);
      request.session.user = user;
      next();
    });
    assert.equal(await textAt(slow, cookie), user);
    assert.equal(await textAt(whoami, cookie), "nobody");
  });
}

type Change = (session: express.Request["session"]) => unknown;

/** Runs `quick` after `slow` has loaded the session, and before it ends. Returns what a later request leaves. */
async function overlap(slow: Change, quick: Change) {
  const serveChange = (node: number, change: Change) =>
    serveSessions(on(node), async (request, response) => {
      await change(request.session);
      response.json(request.sessionID);
    });
  const start = await serveChange(0, (data) => {
    Object.assign(data, { user: "ann", cart: ["tea"] }).cookie.maxAge = HOUR_MS;
  });
  const cookie = cookieOf(await finished(start));
  const [quickUrl, idleUrl] = [await serveChange(1, quick), await serveChange(2, () => undefined)];
  await finished(
    await serveChange(0, (data) => finished(quickUrl, cookie).then(() => slow(data))),
    cookie,
  );
  const got = await createClient(on(0)).get(`session:${JSON.parse(await textAt(idleUrl, cookie))}`);
  assert(got.status === "found");
  const { user, cart } = got.value.json<Partial<session.SessionData>>();
  return {
    user,
    cart,
    hours: Math.round((Number(got.value.expires) * 1000 - Date.now()) / HOUR_MS),
  };
}

await check("a slow request keeps another's item, logout and lifetime", async () => {
  const buy =
    (item: string): Change =>
    (data) =>
      data.cart?.push(item);
  const remember: Change = (data) => Object.assign(data.cookie, { maxAge: 720 * HOUR_MS });
  const leave: Change = (data) => delete data.user;
  const usual = { user: "ann", cart: ["tea", "jam"], hours: 1 };
  assert.deepEqual(await overlap(buy("jam"), buy("egg")), {
    ...usual,
    cart: ["tea", "egg", "jam"],
  });
  assert.deepEqual(await overlap(buy("jam"), leave), { ...usual, user: undefined });
  assert.deepEqual(await overlap(buy("jam"), remember), { ...usual, hours: 720 });
  assert.deepEqual(await overlap(() => undefined, remember), {
    ...usual,
    cart: ["tea"],
    hours: 720,
  });
});

for (const savesFirst of [true, false]) {
  const when = savesFirst ? "has saved" : "has not yet saved";
  await check(`a logout is final against a login that ${when}, and still responds`, async () => {
    const release = Promise.withResolvers<void>();
    const slow = await serveSessions(on(0), async (request, response) => {
      await new Promise((resolve) => request.session.regenerate(resolve));
      request.session.user = "guest";
      if (savesFirst) await new Promise((resolve) => request.session.save(resolve));
      response.write("welcome");
      await release.promise;
      request.session.user = "ann";
      response.end();
    });
    const page = await fetch(slow);
    await finished(logout, cookieOf(page));
    release.resolve();
    await page.text();
    assert.equal(await textAt(whoami, cookieOf(page)), "nobody");
  });
}

await check("a session of 1 MiB continues on another node, until its logout", async () => {
  const user = "é".repeat(2 ** 19);
  const large = await serveSessions(on(0), (request, _response, next) => {
    request.session.user = user;
    next();
  });
  const cookie = cookieOf(await finished(large));
  assert((await textAt(whoami, cookie)) === user);
  await finished(logout, cookie);
  assert.equal(await textAt(whoami, cookie), "nobody");
});

await check("an outage fails the request, instead of starting a new session", async () => {
  const down = await serveSessions(await outage(), (_request, _response, next) => next());
  assert.equal(await textAt(down, cookieOf(await finished(login))), "GyreConnectionError");
});

finish();
