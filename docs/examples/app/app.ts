/** A message board for many tenants. The routes are the same on every runtime. */
import { type GyreClient, GyreConnectionError, GyreError } from "gyre-client";
import { createRateLimiter, type RateLimiterOptions } from "gyre-client/rate-limit";
import { type Context, Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import { deleteCookie, getCookie, setCookie } from "hono/cookie";
import { HTTPException } from "hono/http-exception";
import { z } from "zod";
import { erasures } from "./erasures.ts";
import { addPost, Page, Post, readFeed } from "./feed.ts";
import { sha256 } from "./secrets.ts";
import { findSession, type Session, startSession } from "./sessions.ts";
import { closeTenant, Login, logIn, SignUp, signUp } from "./tenants.ts";

interface Env {
  /** A client of the namespace `board`, and the visitor's IP address. */
  Bindings: { readonly gyre: GyreClient; readonly address: string };
  Variables: { session: Session };
}

const LOGINS: RateLimiterOptions = {
  algorithm: "sliding",
  limit: 10,
  windowSeconds: 600,
  prefix: "logins:",
};
const REQUESTS: RateLimiterOptions = {
  algorithm: "local",
  limit: 600,
  namespace: "board-limits",
  prefix: "limit:",
};

function parse<T>(schema: z.ZodType<T>, input: unknown): T {
  const { success, data, error } = schema.safeParse(input);
  if (!success) throw new HTTPException(400, { message: z.prettifyError(error) });
  return data;
}

/** Another site's form cannot send this content type, which prevents forged requests. */
async function bodyOf<T>(c: Context<Env>, schema: z.ZodType<T>): Promise<T> {
  if (!c.req.header("content-type")?.startsWith("application/json"))
    throw new HTTPException(415, { message: "Send JSON" });
  return parse(schema, await c.req.json().catch(() => undefined));
}

async function limit(client: GyreClient, options: RateLimiterOptions, key: string): Promise<void> {
  const { allowed, resetMs } = await createRateLimiter(client, options).limit(key);
  if (allowed) return;
  const headers = { "retry-after": String(Math.max(1, Math.ceil((resetMs - Date.now()) / 1000))) };
  throw new HTTPException(429, { res: new Response("Too many requests", { headers }) });
}

async function welcome(c: Context<Env>, tenantId: string): Promise<Response> {
  const cookie = await startSession(c.env.gyre, tenantId);
  setCookie(c, "session", cookie, { httpOnly: true, secure: true, sameSite: "Lax" });
  return c.json({ tenantId }, 201);
}

/** `requests` limits each tenant. */
export function createApp(requests = REQUESTS): Hono<Env> {
  const app = new Hono<Env>();
  app.use(bodyLimit({ maxSize: 16_384 }));

  app.post("/signup", async (c) => {
    const { gyre, address } = c.env;
    const form = await bodyOf(c, SignUp);
    const flags = gyre.with({ namespace: "board-flags" });
    if (await flags.getJson("signup-closed", { consistency: "one", schema: z.boolean() }))
      return c.text("Sign-up is closed", 403);
    await limit(gyre, LOGINS, sha256(address));
    const tenantId = await signUp(gyre, form);
    return tenantId === undefined ? c.text("The address is taken", 409) : welcome(c, tenantId);
  });

  app.post("/session", async (c) => {
    const { gyre, address } = c.env;
    const form = await bodyOf(c, Login);
    // Count before the check, so that parallel guesses cannot pass the limit.
    await limit(gyre, LOGINS, sha256(address));
    const tenantId = await logIn(gyre, form);
    return tenantId === undefined ? c.text("Wrong address or password", 401) : welcome(c, tenantId);
  });

  // Every route below needs a session.
  app.use(async (c, next) => {
    const session = await findSession(c.env.gyre, getCookie(c, "session"));
    if (session === undefined) return c.text("Log in first", 401);
    const { tenant } = session;
    await limit(tenant, { ...requests, onOutage: "allow" }, "requests");
    await tenant
      .add("requests", 1, { namespace: "board-usage", consistency: "one" })
      .catch((error) => console.warn(`Unsure whether a request was counted: ${error}`));
    c.set("session", session);
    return await next();
  });

  app.get("/tenant", (c) => c.json({ name: c.var.session.name }));

  app.delete("/session", async (c) => {
    await c.var.session.tenant.delete(c.var.session.key);
    deleteCookie(c, "session");
    return c.body(null, 204);
  });

  app.post("/posts", async (c) => {
    const id = await addPost(c.var.session.tenant, await bodyOf(c, Post));
    return id === undefined ? c.text("Log in first", 401) : c.json({ id }, 201);
  });

  app.get("/posts", async (c) => {
    const { before } = parse(Page, c.req.query());
    return c.json(await readFeed(c.var.session.tenant, before));
  });

  app.get("/stats", async (c) => {
    const { tenant } = c.var.session;
    const countPosts = () => tenant.count({ prefix: "post:" });
    const posts = await tenant.getOrSet("posts", countPosts, { namespace: "board-cache", ttl: 60 });
    const today = await tenant.getText("requests", { namespace: "board-usage" });
    return c.json({ posts, requestsToday: Number(today ?? 0) });
  });

  app.delete("/tenant", async (c) => {
    const { tenantId } = c.var.session;
    // The job comes first: it also closes the tenant if this process dies now.
    await erasures(c.env.gyre).add(tenantId);
    await closeTenant(c.env.gyre, tenantId);
    return c.body(null, 202);
  });

  app.onError((error, c) => {
    if (error instanceof HTTPException) return error.getResponse();
    console.error(error);
    const isOutage =
      error instanceof GyreConnectionError || (error instanceof GyreError && error.status >= 500);
    return isOutage ? c.text("Please try again", 503) : c.text("Internal error", 500);
  });
  return app;
}
