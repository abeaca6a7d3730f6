/** better-auth's calls on its storage, in the orders that overlapping requests give them. */
import { expect, test } from "bun:test";
import { Reads } from "../../../src/adapters/better-auth/reads.ts";
import {
  createSecondaryStorage,
  type SecondaryStorage,
} from "../../../src/adapters/better-auth.ts";
import { MISSING } from "../../../src/adapters/keyspace/values.ts";
import { systemWorld } from "../../../src/client/transport/system-world.ts";
import type { ClientCluster } from "../../support/client-cluster.ts";
import { withCluster } from "./cluster.ts";

const claim = withCluster();
const LIST = "active-sessions-7";
const TTL = 3_600;
const userOf = (role: string, seconds: number) => ({ role, updatedAt: new Date(seconds * 1000) });
const ADMIN = userOf("admin", 100);
const sessionOf = (token: string, user: object = ADMIN) =>
  JSON.stringify({ session: { token, userId: "7" }, user });
const read = async (storage: SecondaryStorage, key: string) =>
  JSON.parse((await storage.get(key)) ?? "null");
const tokensOf = async (storage: SecondaryStorage): Promise<string[]> =>
  ((await read(storage, LIST)) ?? []).map(({ token }: { token: string }) => token).sort();

async function list(storage: SecondaryStorage, token: string): Promise<void> {
  const entry = { token, expiresAt: Date.now() + TTL * 1000 };
  await storage.set(LIST, JSON.stringify([...((await read(storage, LIST)) ?? []), entry]), TTL);
}

async function signIn(storage: SecondaryStorage, token: string): Promise<void> {
  await list(storage, token);
  await storage.set(token, sessionOf(token), TTL);
}

/** Reads a session or a one-time token. The result writes it back with changes. */
async function begin(storage: SecondaryStorage, key: string) {
  const old = await read(storage, key);
  return ({ session, ...changes }: Record<string, unknown> = {}) => {
    const next = {
      ...old,
      ...changes,
      session: old.session && { ...old.session, ...Object(session) },
    };
    return storage.set(key, JSON.stringify(next), TTL);
  };
}

function processesOf(cluster: ClientCluster, prefix: string) {
  const on = (node: number) => createSecondaryStorage({ client: cluster.client(node), prefix });
  return [on(0), on(1)] as const;
}

claim("racing sign-ins all stay listed, until each is deleted", async (cluster) => {
  const [one, other] = processesOf(cluster, "racing:");
  await Promise.all([..."abcdef"].map((token, i) => signIn(i % 2 ? one : other, token)));
  // The sign-out of what it took for the last session.
  await one.delete(LIST);
  await one.delete("a");
  expect(await tokensOf(other)).toEqual([..."bcdef"]);
  await Promise.all([..."bcdef"].map(other.delete));
  expect(await one.get(LIST)).toBeNull();
});

claim("a list drops its expired entries, and lasts as long as its longest", async (cluster) => {
  const [one, other] = processesOf(cluster, "expiry:");
  const entry = (token: string, leftMs: number) => ({ token, expiresAt: Date.now() + leftMs });
  await cluster
    .client()
    .put(`expiry:${LIST}`, JSON.stringify([entry("old", -1), entry("a", 600_000)]));
  await one.set(LIST, JSON.stringify([entry("a", 1_000), entry("b", 60_000)]), 1);
  await cluster.sleep(2_000);
  expect(await tokensOf(other)).toEqual(["a", "b"]);
});

claim("a sign-out holds against a write of the session, read before or not", async (cluster) => {
  const [one, other] = processesOf(cluster, "out:");
  await signIn(one, "a");
  const renew = await begin(one, "a");
  await other.delete("a");
  await renew({ session: { renewed: true } });
  await other.delete("a");
  await one.set("a", sessionOf("a"), TTL);
  expect(await other.get("a")).toBeNull();
});

claim("so does one that leaves no marker, as that of 0.8.0", async (cluster) => {
  const [one] = processesOf(cluster, "bare:");
  await signIn(one, "a");
  const renew = await begin(one, "a");
  await cluster.client().delete("bare:a");
  await renew({ session: { renewed: true } });
  expect(await one.get("a")).toBeNull();
});

claim("a revocation holds against a sign-in that is only listed", async (cluster) => {
  const [one, other] = processesOf(cluster, "listed:");
  await list(one, "a");
  for (const token of await tokensOf(other)) await other.delete(token);
  await one.set("a", sessionOf("a"), TTL);
  expect(await other.get("a")).toBeNull();
});

claim("a demotion and a renewal keep each other, in either order", async (cluster) => {
  const [one, other] = processesOf(cluster, "demoted:");
  for (const token of "ab") {
    await signIn(one, token);
    const [renew, demote] = [await begin(one, token), await begin(other, token)];
    const writes = [
      () => renew({ session: { renewed: true } }),
      () => demote({ user: userOf("user", 200) }),
    ];
    for (const write of token === "a" ? writes : writes.toReversed()) await write();
    expect(await read(one, token)).toMatchObject({
      session: { renewed: true },
      user: { role: "user" },
    });
  }
});

claim(
  "a user whose age is in doubt is left to the database, until a later change",
  async (cluster) => {
    const [one] = processesOf(cluster, "doubt:");
    for (const [token, seconds] of Object.entries({ behind: 90, same: 100, close: 100.5 })) {
      await signIn(one, token);
      const roleAfter = async (user: object) => {
        await (await begin(one, token))({ user });
        return (await read(one, token)).user?.role;
      };
      expect(await roleAfter(userOf("user", seconds))).toBeUndefined();
      expect(await roleAfter(ADMIN)).toBeUndefined();
      expect(await roleAfter(userOf("guest", 200))).toBe("guest");
    }
  },
);

claim("a demotion holds against a sign-in that has read the user before", async (cluster) => {
  const [one, other] = processesOf(cluster, "early:");
  await list(one, "a");
  for (const token of await tokensOf(other)) expect(await other.get(token)).toBeNull();
  await one.set("a", sessionOf("a"), TTL);
  const { session, user } = await read(other, "a");
  expect([session.token, user]).toEqual(["a", undefined]);
});

claim("of many overlapping renewals one is written", async (cluster) => {
  const client = cluster.client();
  const storage = createSecondaryStorage({ client, prefix: "renewals:" });
  await signIn(storage, "a");
  const renewals = await Promise.all(Array.from({ length: 20 }, () => begin(storage, "a")));
  let written = 0;
  client.intercept = async ({ method }, deliver) => {
    const response = await deliver();
    if (method === "PUT" && response.ok) written++;
    return response;
  };
  const endMs = Date.now() + TTL * 1000;
  await Promise.all(
    renewals.map((renew, i) => renew({ session: { expiresAt: new Date(endMs + i) } })),
  );
  expect(written).toBe(1);
  expect((await read(storage, "a")).session).toHaveProperty("expiresAt");
});

claim("the time of a revocation never goes back", async (cluster) => {
  const [one, other] = processesOf(cluster, "revoked:");
  for (const time of ["100", "2000", "300"]) await one.set("revoked-sessions-before-7", time, TTL);
  expect(await other.get("revoked-sessions-before-7")).toBe("2000");
});

claim("a change of a one-time token brings back no used or replaced one", async (cluster) => {
  const [one, other] = processesOf(cluster, "once:");
  const key = "verification:otp";
  const issue = (storage: SecondaryStorage, createdAt: number) =>
    storage.set(key, JSON.stringify({ createdAt }), TTL);
  await issue(one, 1);
  await (await begin(one, key))({ sent: 2 });
  expect(await read(one, key)).toEqual({ createdAt: 1, sent: 2 });
  await issue(one, 2);
  const late = await begin(one, key);
  await issue(other, 3);
  await late({ sent: 2 });
  const later = await begin(one, key);
  expect(await other.getAndDelete(key)).toBe('{"createdAt":3}');
  await later({ sent: 2 });
  expect(await other.get(key)).toBeNull();
});

test("two reads that end in one turn are each the base of their own write", async () => {
  const reads = new Reads(systemWorld());
  const baseAfter = async (text: string) => {
    await reads.read("k", () => Promise.resolve({ text, snapshot: MISSING }));
    return await reads.write("k", async (base) => base?.text);
  };
  expect(await Promise.all([..."abc"].map(baseAfter))).toEqual([..."abc"]);
});
