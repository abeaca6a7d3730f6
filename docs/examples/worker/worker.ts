/** A team's link shortener: members log in and create links, and anyone may follow them. */
import { createRateLimiter } from "gyre-client/rate-limit";
import { Hono } from "hono";
import { deleteCookie, getCookie, setCookie } from "hono/cookie";
import { createMiddleware } from "hono/factory";
import { timingSafeEqual } from "hono/utils/buffer";
import { connect, type GyreBindings, type Store } from "./connect.ts";

interface App {
  Bindings: GyreBindings & { readonly TEAM_PASSWORD?: string };
  Variables: { store: Store; user: string };
}

interface Session {
  readonly user: string;
}

interface Link {
  readonly url: string;
  readonly createdBy: string;
}

const SESSION_SECONDS = 8 * 3600;
const LOGIN_LIMIT = {
  algorithm: "sliding",
  limit: 10,
  windowSeconds: 600,
  prefix: "login:",
} as const;
const SESSION_ID = /^[0-9a-f]{32}$/;

function randomHex(bytes: number): string {
  const random = crypto.getRandomValues(new Uint8Array(bytes));
  return Array.from(random, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

const app = new Hono<App>();

app.use(async (c, next) => {
  c.set("store", connect(c.req.raw, c.env));
  await next();
});

app.post("/login", async (c) => {
  const { logins, sessions } = c.var.store;
  const address = c.req.header("cf-connecting-ip") ?? "unknown";
  const { allowed } = await createRateLimiter(logins, LOGIN_LIMIT).limit(address);
  if (!allowed) return c.text("Too many attempts\n", 429);

  const { user, password } = await c.req.parseBody();
  if (typeof user !== "string" || typeof password !== "string")
    return c.text("Send the form fields user and password\n", 400);
  if (!c.env.TEAM_PASSWORD) throw new Error("Cannot log anyone in: set the secret TEAM_PASSWORD");
  if (!(await timingSafeEqual(password, c.env.TEAM_PASSWORD)))
    return c.text("Wrong password\n", 401);

  const id = randomHex(16);
  await sessions.putJson(id, { user } satisfies Session, { ttl: SESSION_SECONDS });
  setCookie(c, "session", id, { httpOnly: true, secure: true, sameSite: "Lax" });
  return c.text(`Hello ${user}\n`);
});

app.post("/logout", async (c) => {
  const id = deleteCookie(c, "session") ?? "";
  if (SESSION_ID.test(id)) await c.var.store.sessions.delete(id);
  return c.text("Goodbye\n");
});

const loggedIn = createMiddleware<App>(async (c, next) => {
  const id = getCookie(c, "session") ?? "";
  const session = SESSION_ID.test(id) ? await c.var.store.sessions.getJson<Session>(id) : undefined;
  if (session === undefined) return c.text("Log in first\n", 401);
  c.set("user", session.user);
  return await next();
});

app.post("/links", loggedIn, async (c) => {
  const { url } = await c.req.parseBody();
  const target = typeof url === "string" ? URL.parse(url) : null;
  if (target?.protocol !== "https:") return c.text("Send an https URL in the field url\n", 400);

  // A random key needs no condition, and a second copy of the put stores the same link.
  const id = randomHex(8);
  await c.var.store.links.putJson(id, { url: target.href, createdBy: c.var.user } satisfies Link);
  return c.text(`${new URL(`/${id}`, c.req.url)}\n`, 201);
});

app.get("/:id{[0-9a-f]{16}}", async (c) => {
  const { links, clicks } = c.var.store;
  const id = c.req.param("id");
  // Links never change, so any replica will do. Only a new link may not have reached it yet.
  const link =
    (await links.getJson<Link>(id, { consistency: "one" })) ?? (await links.getJson<Link>(id));
  if (link === undefined) return c.notFound();

  // A failed add may have counted, so do not repeat it. The visitor does not wait for it.
  const counted = clicks
    .add(id)
    .catch((error) => console.warn(`Unsure of a click on ${id}: ${error}`));
  c.executionCtx.waitUntil(counted);
  return c.redirect(link.url);
});

app.get("/:id{[0-9a-f]{16}}/clicks", loggedIn, async (c) => {
  const today = await c.var.store.clicks.getText(c.req.param("id"));
  return c.json({ today: Number(today ?? 0) });
});

export default app;
