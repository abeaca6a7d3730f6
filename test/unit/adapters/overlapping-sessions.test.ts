/** express-session's requests that have loaded one session at the same time. */
import { expect } from "bun:test";
import type { SessionStoreOptions } from "../../../src/adapters/express-session.ts";
import type { ClientCluster } from "../../support/client-cluster.ts";
import { reasonOf } from "../../support/client-world.ts";
import { inTime, withCluster } from "./cluster.ts";
import { sessionsOf } from "./hosts.ts";

const claim = withCluster();
const HOUR_MS = 3_600_000;

interface Session {
  cookie: { originalMaxAge: number; expires: Date };
  [field: string]: unknown;
}

const cookieOf = (originalMaxAge: number) => ({
  originalMaxAge,
  expires: new Date(Date.now() + originalMaxAge),
});

/** Two processes, and a session of one hour as 0.8.0 stored it. */
async function start(
  cluster: ClientCluster,
  id: string,
  options: Partial<SessionStoreOptions> = {},
) {
  const clients = [cluster.client(0, { retries: 0 }), cluster.client(1)] as const;
  const data = { cookie: cookieOf(HOUR_MS), user: { name: "ann" } };
  await clients[0].put(`session:${id}`, JSON.stringify(data), { ttl: 3_600 });
  const [one, other] = clients.map((client) => {
    const sessions = sessionsOf({
      ...options,
      client: inTime(cluster, client),
    } as SessionStoreOptions);
    /** Loads the session, and ends as the middleware does. */
    return async () => {
      const loaded = (await sessions.get(id)) as Session;
      const session = sessions.store.createSession({ sessionID: id }, loaded) as Session;
      const end =
        (write: typeof sessions.set) =>
        async (changes: object = {}) => {
          Object.assign(session, changes);
          session.cookie = cookieOf(session.cookie.originalMaxAge);
          await write(id, session);
        };
      return { session, save: end(sessions.set), touch: end(sessions.touch) };
    };
  });
  if (!(one && other)) throw new Error("Two clients make two processes");
  const hoursLeft = async () => {
    const got = await clients[1].get(`session:${id}`);
    const expires = (got.status === "found" && got.value.expires) || 0;
    return Math.round((expires * 1000 - cluster.nodes.clock.wallMs()) / HOUR_MS);
  };
  const fields = async () => ({
    ...(await clients[1].getJson<object>(`session:${id}`)),
    cookie: undefined,
  });
  return { client: clients[0], one, other, hoursLeft, fields };
}

claim("a slow save keeps a cart and a logout, in one process and in two", async (cluster) => {
  const { one, other, fields } = await start(cluster, "slow");
  const [slow, buying, leaving] = [await one(), await one(), await other()];
  await buying.save({ cart: ["tea"] });
  await leaving.save({ user: undefined });
  await one();
  await slow.save({ page: 1, user: { name: "ann", seen: 1 } });
  await slow.save({ page: 2 });
  expect<unknown>(await fields()).toEqual({ cart: ["tea"], page: 2 });
});

claim("sixty concurrent saves all stay, and share their writes", async (cluster) => {
  const { client, one, other, fields } = await start(cluster, "many");
  const requests = await Promise.all(Array.from({ length: 60 }, (_, i) => (i % 2 ? one : other)()));
  await Promise.all(requests.map(({ save }, i) => save({ cart: [i] })));
  const { cart = [] }: { cart?: number[]; cookie: undefined } = await fields();
  expect(cart.toSorted((a, b) => a - b)).toEqual([...requests.keys()]);
  expect(client.sent.filter(({ method }) => method === "PUT").length).toBeLessThan(10);
});

claim("a large session is merged too", async (cluster) => {
  const { one, other } = await start(cluster, "large");
  const text = "x".repeat(70_000);
  const [slow, quick] = [await one(), await other()];
  await quick.save({ text });
  await slow.save({ page: 1 });
  expect((await other()).session).toMatchObject({ text, page: 1 });
});

claim(
  "a request's saves take effect in their order, also after an unknown outcome",
  async (cluster) => {
    const { client, one, fields } = await start(cluster, "order");
    const { save } = await one();
    await Promise.all([save({ admin: true }), save({ admin: undefined })]);
    expect(await fields()).not.toHaveProperty("admin");
    client.intercept = async ({ method }, deliver) => {
      const response = await deliver();
      return method === "GET" ? response : Promise.reject(new TypeError("lost"));
    };
    await reasonOf(save({ admin: true }));
    client.intercept = (_request, deliver) => deliver();
    expect(await fields()).toHaveProperty("admin");
    await save({ admin: undefined });
    expect(await fields()).not.toHaveProperty("admin");
  },
);

for (const [hours, how] of [
  [720, "save"],
  [720, "touch"],
  [0.1, "touch"],
] as const) {
  claim(
    `a lifetime of ${hours} hours from a ${how} outlasts slow and later requests`,
    async (cluster) => {
      const { one, other, hoursLeft } = await start(cluster, `${hours}${how}`);
      const [touching, saving, setting] = [await one(), await one(), await other()];
      await setting[how]({ cookie: cookieOf(hours * HOUR_MS) });
      await cluster.sleep(2_000);
      await touching.touch();
      expect(await hoursLeft()).toBe(Math.round(hours));
      await saving.save({ page: 1 });
      await (await one()).touch();
      expect(await hoursLeft()).toBe(Math.round(hours));
    },
  );
}

claim("a function as ttl judges the merged session", async (cluster) => {
  const ttl = (session: object) => ("remember" in session ? 720 : 1) * 3_600;
  const { one, other, hoursLeft } = await start(cluster, "function", { ttl });
  const [touching, saving] = [await one(), await one()];
  await (await other()).save({ remember: true });
  await cluster.sleep(2_000);
  await touching.touch();
  await saving.save({ page: 1 });
  expect(await hoursLeft()).toBe(720);
});

claim("a touch of an object that was not loaded only lengthens a lifetime", async (cluster) => {
  const { client, hoursLeft } = await start(cluster, "foreign");
  for (const hours of [5, 2]) {
    await sessionsOf({ client }).touch("foreign", { cookie: cookieOf(hours * HOUR_MS) });
    expect(await hoursLeft()).toBe(5);
  }
});

claim(
  "a request without an overlap writes once, and a touch that gains little not at all",
  async (cluster) => {
    const { client, one } = await start(cluster, "cost");
    const requestsOf = async (end: "save" | "touch", changes?: object) => {
      const request = await one();
      client.sent.length = 0;
      await request[end](changes);
      return client.sent.length;
    };
    expect(await requestsOf("save", { page: 1 })).toBe(1);
    expect(await requestsOf("touch")).toBe(0);
    // 1 % of the hour is 36 s.
    await cluster.sleep(33_000);
    expect(await requestsOf("touch")).toBe(0);
    await cluster.sleep(4_000);
    expect(await requestsOf("touch")).toBe(1);
  },
);

claim("a cookie that ends with the browser does not undo a lifetime", async (cluster) => {
  const { client, hoursLeft } = await start(cluster, "browser");
  const { get, set, touch } = sessionsOf({ client });
  await client.putJson("session:browser", { cookie: { expires: false, originalMaxAge: false } });
  const [slow, quick] = [await get("browser"), await get("browser")];
  await set("browser", Object.assign(quick as Session, { cookie: cookieOf(720 * HOUR_MS) }));
  await touch("browser", slow as Session);
  expect(await hoursLeft()).toBe(720);
});

claim("a promise in a session is refused", async (cluster) => {
  const { one, fields } = await start(cluster, "promise");
  const refusal = await reasonOf((await one()).save({ user: Promise.resolve(null) }));
  expect(String(refusal)).toMatch(/^TypeError: .*"user".*await/);
  expect<unknown>(await fields()).toEqual({ user: { name: "ann" } });
});
