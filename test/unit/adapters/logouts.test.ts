import { expect } from "bun:test";
import { EventEmitter } from "node:events";
import type { SessionData } from "../../../src/adapters/express-session.ts";
import { reasonOf } from "../../support/client-world.ts";
import { withCluster } from "./cluster.ts";
import { sessionsOf } from "./hosts.ts";

const claim = withCluster();

/** A new session of a request, as express-session's middleware generates it. */
function generate({ store }: ReturnType<typeof sessionsOf>, id: string, cookieId?: string) {
  const req = {
    sessionID: cookieId,
    res: Object.assign(new EventEmitter(), { headersSent: false }),
  };
  Object.assign(store, { generate: () => Object.assign(req, { sessionID: id }) }).generate.call(
    store,
    ...([req] as unknown as []),
  );
  return Object.defineProperty({ cookie: {}, req }, "req", { enumerable: false });
}

claim("a login that has saved its session does not bring it back", async (cluster) => {
  const [login, logout] = [
    sessionsOf({ client: cluster.client(0) }),
    sessionsOf({ client: cluster.client(1) }),
  ];
  const session = generate(login, "saved");
  await Promise.all([
    login.set("saved", session),
    login.set("saved", Object.assign(session, { step: 2 })),
  ]);
  expect(await logout.get("saved")).toMatchObject({ step: 2 });
  await logout.destroy("saved");
  await login.set("saved", session);
  expect(await logout.get("saved")).toBeNull();
});

claim("nor does one that has only sent its cookie", async (cluster) => {
  const client = cluster.client();
  const [login, logout] = [sessionsOf({ client }), sessionsOf({ client: cluster.client(1) })];
  const logouts: Record<string, () => Promise<void>> = {
    byId: () => logout.destroy("byId"),
    byCookie: () => {
      generate(logout, "fresh", "byCookie");
      return logout.destroy("fresh");
    },
  };
  for (const [id, logOut] of Object.entries(logouts)) {
    const session = generate(login, id);
    session.req.res.headersSent = true;
    await logOut();
    await login.set(id, session);
    expect(await logout.get(id)).toBeNull();
  }
  expect(client.sent.filter(({ method }) => method !== "GET")).toEqual([]);
  expect(await logout.length()).toBe(0);
});

claim("nor does a first save that the logout overtakes", async (cluster) => {
  const client = cluster.client();
  const [login, logout] = [sessionsOf({ client }), sessionsOf({ client: cluster.client(1) })];
  const session = generate(login, "late");
  client.onNextWrite(async (deliver) => {
    session.req.res.headersSent = true;
    await logout.destroy("late");
    return await deliver();
  });
  await login.set("late", session);
  expect(await logout.get("late")).toBeNull();
});

claim(
  "nor one whose first save had an unknown outcome, and its next save says so",
  async (cluster) => {
    const client = cluster.client(0, { retries: 0, endpoints: "http://node:1" });
    const login = sessionsOf({ client });
    const session = generate(login, "doubt");
    client.onNextWrite((deliver) => deliver().then(() => Promise.reject(new TypeError("lost"))));
    const failure = await reasonOf(login.set("doubt", session));
    await sessionsOf({ client: cluster.client(1) }).destroy("doubt");
    expect(await reasonOf(login.set("doubt", session))).toBe(failure);
    expect(await login.get("doubt")).toBeNull();
  },
);

claim("a usual login and logout leave no key behind", async (cluster) => {
  const client = cluster.client();
  const sessions = sessionsOf({ client, prefix: "usual:" });
  generate(sessions, "anonymous");
  await sessions.destroy("anonymous");
  const session = generate(sessions, "user");
  session.req.res.headersSent = true;
  await sessions.set("user", session);
  expect(await sessions.length()).toBe(1);
  await sessions.destroy("user");
  expect((await client.listPage({ prefix: "usual:" })).keys).toEqual([]);
});

claim("a program can store its own data under a destroyed id", async (cluster) => {
  const { get, set, destroy } = sessionsOf({ client: cluster.client(), prefix: "own:" });
  const data = { cookie: {} };
  await set("id", data);
  for (const id of ["id", "id"]) await destroy(id);
  await set("id", data);
  expect(await get("id")).toEqual(data);
});

claim(
  "data from store.get or store.all does not bring a session back, nor a copy",
  async (cluster) => {
    const { get, set, all, destroy } = sessionsOf({ client: cluster.client(), prefix: "direct:" });
    const loads = [
      () => get("id"),
      async () => ({ ...(await get("id")) }),
      async () => (await all())?.["id"],
    ];
    for (const load of loads) {
      await set("id", { cookie: {} });
      const data = Object.assign((await load()) as SessionData, { note: "seen" });
      await set("id", data);
      expect(await get("id")).toMatchObject({ note: "seen" });
      await destroy("id");
      await set("id", data);
      expect(await get("id")).toBeNull();
      await set("other", data);
      expect(await get("other")).toEqual(data);
    }
  },
);
