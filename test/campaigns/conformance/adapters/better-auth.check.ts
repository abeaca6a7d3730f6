import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import process from "node:process";
import { type Auth, betterAuth } from "better-auth";
import { memoryAdapter } from "better-auth/adapters/memory";
import {
  createSecondaryStorage,
  type SecondaryStorageOptions,
} from "../../../../src/adapters/better-auth.ts";
import { createClient } from "../../../../src/client/client.ts";
import { check, finish } from "../harness.ts";
import { example } from "./guide.ts";
import { burst, cookieOf, namespaceOf, outage } from "./setup.ts";

process.env["BETTER_AUTH_TELEMETRY"] = "0";
process.env["BETTER_AUTH_SECRET"] = randomUUID() + randomUUID();

/** Nothing connects to it: requests go straight to the handler. */
const BASE_URL = "http://127.0.0.1:3000";
const on = await namespaceOf("atomic");
const tables = { user: [], account: [], session: [], verification: [] };
const resetToken = Promise.withResolvers<string>();
const user = { name: "Ann", email: "ann@example.com", password: "correct horse" };

const authOf = (options: SecondaryStorageOptions) =>
  betterAuth({
    baseURL: BASE_URL,
    telemetry: { enabled: false },
    logger: { disabled: true },
    database: memoryAdapter(tables),
    secondaryStorage: createSecondaryStorage(options),
    rateLimit: { enabled: true, storage: "secondary-storage", max: 20, window: 3600 },
    emailAndPassword: {
      enabled: true,
      sendResetPassword: async ({ token }) => resetToken.resolve(token),
      // Real hashing would take most of this program's time.
      password: {
        hash: async (text) => text,
        verify: async ({ hash, password }) => hash === password,
      },
    },
  });
const apps = [authOf(on(0)), authOf(on(1)), authOf(on(2))] as const;

await check("a session is valid on every node until its sign-out, despite an outage", async () => {
  const cookie = cookieOf(await apps[0].api.signUpEmail({ body: user, asResponse: true }));
  assert.deepEqual(tables.session, []);
  await assert.rejects(authOf(await outage()).api.getSession(cookie), { statusCode: 500 });
  for (const { api } of apps) assert.equal((await api.getSession(cookie))?.user.name, "Ann");
  await apps[1].api.signOut(cookie);
  for (const { api } of apps) assert.equal(await api.getSession(cookie), null);
});

await check(
  "a user with a picture of 1 MiB signs in, and her sessions follow a change",
  async () => {
    const body = { ...user, email: "picture@example.com" };
    const image = `data:image/png;base64,${"A".repeat(2 ** 20)}`;
    const first = cookieOf(await apps[0].api.signUpEmail({ body, asResponse: true }));
    await apps[0].api.updateUser({ ...first, body: { image } });
    const second = cookieOf(await apps[1].api.signInEmail({ body, asResponse: true }));
    await apps[1].api.updateUser({ ...second, body: { name: "Changed" } });
    const found = (await apps[2].api.getSession(first))?.user;
    assert.deepEqual([found?.name, found?.image === image], ["Changed", true]);
  },
);

await check("six sign-ins at once are all listed, and all revoked", async () => {
  const body = { ...user, email: "racing@example.com" };
  const own = cookieOf(await apps[0].api.signUpEmail({ body, asResponse: true }));
  const responses = await Promise.all(
    [...apps, ...apps].map(({ api }) => api.signInEmail({ body, asResponse: true })),
  );
  assert.equal((await apps[1].api.listSessions(own)).length, 7);
  await apps[1].api.revokeOtherSessions(own);
  for (const response of responses)
    assert.equal(await apps[2].api.getSession(cookieOf(response)), null);
  assert.equal((await apps[2].api.listSessions(own)).length, 1);
});

/** A process whose first write of a session waits for `meanwhile`. */
function slowAuth(meanwhile: () => Promise<unknown>) {
  let waited: Promise<unknown> | undefined;
  const slowFetch = async (url: string, init: RequestInit): Promise<Response> => {
    if (init.method === "PUT" && !url.includes("active-sessions-")) {
      waited ??= meanwhile();
      await waited;
    }
    return await fetch(url, init);
  };
  return authOf({ ...on(0), fetch: slowFetch });
}

await check(
  "a change of the user and a sign-out hold against a renewal and a sign-in",
  async () => {
    const body = { ...user, email: "slow@example.com" };
    const own = cookieOf(await apps[0].api.signUpEmail({ body, asResponse: true }));
    const rename = (name: string) => () => apps[1].api.updateUser({ ...own, body: { name } });
    const nameAt = async (cookie: typeof own) => (await apps[2].api.getSession(cookie))?.user.name;
    const token = (await apps[0].api.getSession(own))?.session.token ?? "";
    const renewBeside = async (meanwhile: () => Promise<unknown>) => {
      const { internalAdapter } = await slowAuth(meanwhile).$context;
      await internalAdapter.updateSession(token, { expiresAt: new Date(Date.now() + 1e9) });
    };
    await renewBeside(rename("Second"));
    assert.equal(await nameAt(own), "Second");
    const signedIn = await slowAuth(rename("Third")).api.signInEmail({ body, asResponse: true });
    assert.equal(await nameAt(cookieOf(signedIn)), "Third");
    await renewBeside(() => apps[1].api.signOut(own));
    assert.equal(await nameAt(own), undefined);
  },
);

await check("a reset token works for one of three concurrent requests", async () => {
  await apps[0].api.requestPasswordReset({ body: { email: user.email } });
  const body = { token: await resetToken.promise, newPassword: "battery staple" };
  assert.deepEqual(tables.verification, []);
  const responses = await Promise.all(
    apps.map(({ api }) => api.resetPassword({ body, asResponse: true })),
  );
  assert.deepEqual(responses.map(({ status }) => status).sort(), [200, 400, 400]);
});

await check("its rate limit lets exactly 20 of 120 concurrent requests pass", async () => {
  const headers = { "x-forwarded-for": "192.0.2.1" };
  const counts = await burst(apps, ({ handler }) =>
    handler(new Request(`${BASE_URL}/api/auth/ok`, { headers })),
  );
  assert.deepEqual(counts, { 200: 20, 429: 100 });
});

await check("the guide's example keeps its sessions in Gyre", async () => {
  const { auth } = await example<{ auth: Auth }>("better-auth", on(2));
  const { token } = await auth.api.signUpEmail({ body: user });
  assert.equal((await createClient(on(0)).get(`auth:${token}`)).status, "found");
});

finish();
