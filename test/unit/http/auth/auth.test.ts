import { describe, expect, test } from "bun:test";
import { systemCrypto } from "../../../../runtimes/system/system-crypto.ts";
import { Keyring } from "../../../../src/cluster/peers/auth/keyring.ts";
import { hideTokens } from "../../../../src/core/access/access-token.ts";
import {
  SEAL_LIFE_MS,
  sealedBytes,
  sealedKeyText,
} from "../../../../src/core/access/sealed-key.ts";
import { sealFirstToken } from "../../../../src/offline/first-token.ts";
import { addToken, bearer } from "../../../support/access-tokens.ts";
import {
  createHttpWorld,
  type HttpWorld,
  problemOf,
  START_MS,
} from "../../../support/http-world.ts";

const READ = [{ allow: ["read"], namespace: "default", prefix: "" }] as const;
const ADMIN = [{ allow: ["admin"], namespace: null, prefix: "" }] as const;
const KEY = "/v1/kv/default/k";

async function statusAndDetail(
  world: HttpWorld,
  token: string | null,
  target = KEY,
): Promise<string> {
  const response = await world.call("GET", target, {
    headers: token === null ? {} : bearer(token),
  });
  if (response.status === 200) return "200";
  const { status, detail } = await problemOf(response);
  return `${status} ${detail}`;
}

/** With the id of the token and another secret. */
function withoutSecret(token: string): string {
  return `${token.slice(0, -40)}${"0".repeat(40)}`;
}

/** Sealed with the given secret; by default the node's own. */
function seal(madeAtMs: number, secret = 7): string {
  const { key } = new Keyring(systemCrypto, [new Uint8Array(32).fill(secret)]).active(
    "first-token",
  );
  return sealedKeyText({ madeAtMs, mac: systemCrypto.hmacSha256(key, sealedBytes(madeAtMs)) });
}

describe("authentication", () => {
  test("challenges as RFC 6750 says, with an error only if a bearer token was sent", async () => {
    const world = await createHttpWorld();
    const reader = addToken(world.access, READ);
    const revoked = addToken(world.access, READ, { isRevoked: true });
    world.access.state = "closed";
    const bare = 'Bearer realm="gyre"';
    for (const [method, target] of [
      ["PUT", KEY],
      ["GET", "/v1/tokens"],
    ] as const) {
      const challengeTo = async (headers: Record<string, string>) =>
        (await world.call(method, target, { headers })).headers.get("www-authenticate");
      expect(await challengeTo({})).toBe(bare);
      expect(await challengeTo({ authorization: "Basic YTpi" })).toBe(bare);
      for (const token of ["other", withoutSecret(reader), revoked])
        expect(await challengeTo(bearer(token))).toBe(`${bare}, error="invalid_token"`);
      expect(await challengeTo(bearer(reader))).toBe(`${bare}, error="insufficient_scope"`);
      expect(await challengeTo({ origin: "https://elsewhere.example" })).toBeNull();
    }
  });

  test("reveals that a token is revoked or expired only to a caller with its secret", async () => {
    const world = await createHttpWorld();
    const revoked = addToken(world.access, READ, { isRevoked: true });
    const expired = addToken(world.access, READ, { expiresAtMs: START_MS });
    expect(await statusAndDetail(world, revoked)).toMatch(
      /^401 The token gyre_[0-9a-f]{16}_... was revoked/,
    );
    expect(await statusAndDetail(world, expired)).toContain(
      "expired on Thu, 01 Jan 2026 00:00:00 GMT",
    );
    const strangers = [withoutSecret(revoked), withoutSecret(expired), "gyre_nothing"];
    const responses = new Set(
      await Promise.all(strangers.map((token) => statusAndDetail(world, token))),
    );
    expect(responses.size).toBe(1);
    expect([...responses][0]).toMatch(/^401 .*`gyre token list`/);
  });

  test("checks a token's expiry each time, and verifies it again after any change", async () => {
    const world = await createHttpWorld();
    await world.call("PUT", KEY, { body: "v" });
    const token = addToken(world.access, READ, { expiresAtMs: START_MS + 1_000 });
    const other = addToken(world.access, READ);
    expect([await statusAndDetail(world, token), await statusAndDetail(world, other)]).toEqual([
      "200",
      "200",
    ]);
    world.advance(1_000);
    expect(await statusAndDetail(world, token)).toContain("expired");
    expect(await statusAndDetail(world, other)).toBe("200");
    await world.access.revoke(other.slice(5, 21));
    expect(await statusAndDetail(world, other)).toContain("was revoked");
  });

  test("judges an access token on an open node too, and leaves the log-in of a proxy alone", async () => {
    const world = await createHttpWorld();
    await world.call("PUT", KEY, { body: "v" });
    const revoked = addToken(world.access, READ, { isRevoked: true });
    world.access.isOpenAnyway = true;
    expect(await statusAndDetail(world, null)).toBe("200");
    expect(await statusAndDetail(world, revoked)).toContain("was revoked");
    const headers = { authorization: "Basic dXNlcjpwYXNz" };
    expect((await world.call("GET", KEY, { headers })).status).toBe(200);
  });

  test("refuses a token with rights that this version does not know", async () => {
    const world = await createHttpWorld();
    const token = addToken(world.access, null);
    expect(await statusAndDetail(world, token)).toMatch(/^403/);
    expect(await statusAndDetail(world, token)).toContain("upgrade");
  });

  test("admits no caller while the node does not know who may use it", async () => {
    const world = await createHttpWorld();
    world.access.state = "unknown";
    expect(await statusAndDetail(world, null)).toMatch(/^503/);
    expect(await statusAndDetail(world, `gyre_${"0".repeat(16)}_${"0".repeat(40)}`)).toMatch(
      /^503/,
    );
    expect(await statusAndDetail(world, null, "/livez")).toBe("200");
    world.layout = undefined;
    expect(await statusAndDetail(world, null)).toContain("still forming");
  });

  // 401 ended a watch for good when it resumed at a new machine.
  test("does not call a token invalid before the node has joined its cluster", async () => {
    const world = await createHttpWorld();
    const token = `gyre_${"0".repeat(16)}_${"0".repeat(40)}`;
    expect(await statusAndDetail(world, token)).toMatch(/^401/);
    world.access.isIncomplete = true;
    expect(await statusAndDetail(world, token)).toMatch(/^503/);
    world.access.isIncomplete = false;
    world.layout = undefined;
    expect(await statusAndDetail(world, token)).toMatch(/^503/);
  });

  test("waits for the node to catch up, and times out with 503", async () => {
    const world = await createHttpWorld();
    await world.call("PUT", KEY, { body: "v" });
    const token = addToken(world.access, READ);
    let arrive = (): void => undefined;
    world.catchingUp = new Promise((resolve) => (arrive = resolve));
    world.isBehind = true;
    const early = statusAndDetail(world, token);
    await world.access.revoke(token.slice(5, 21));
    world.isBehind = false;
    arrive();
    expect(await early).toContain("was revoked");

    world.catchingUp = new Promise(() => undefined);
    world.isBehind = true;
    const late = statusAndDetail(world, addToken(world.access, READ));
    await Promise.resolve();
    world.advance(1_000);
    expect(await late).toMatch(/^503 .*revoked/);
  });

  test("takes a sealed admin token for tokens alone, near its time, under the secret that signs", async () => {
    const world = await createHttpWorld();
    world.access.state = "closed";
    const tokens = (sealed: string) => statusAndDetail(world, sealed, "/v1/tokens");
    expect(await tokens(seal(START_MS - SEAL_LIFE_MS))).toBe("200");
    expect(await tokens(seal(START_MS + SEAL_LIFE_MS))).toBe("200");
    expect(await tokens(seal(START_MS - SEAL_LIFE_MS - 1_000))).toContain("301 s before");
    expect(await tokens(seal(START_MS + SEAL_LIFE_MS + 1_000))).toContain("301 s after");
    expect(await tokens(seal(START_MS, 8))).toContain("cluster secret");
    expect(await statusAndDetail(world, seal(START_MS))).toMatch(/^401/);
    expect(await statusAndDetail(world, seal(START_MS), "/v1/namespaces")).toMatch(/^401/);
  });

  test("gives a token that was sealed for metrics no other right, even under another name", async () => {
    const world = await createHttpWorld();
    world.access.state = "closed";
    const sealFor = (madeAtMs: number, secret = 7) =>
      sealFirstToken(systemCrypto, new Uint8Array(32).fill(secret), madeAtMs, "metrics");
    const view = sealFor(START_MS);
    const statusOf = async (token: string, target: string) =>
      (await statusAndDetail(world, token, target)).slice(0, 3);
    const targets = ["/v1/cluster", "/v1/namespaces", KEY, "/v1/cluster/backup", "/v1/tokens"];
    expect(await Promise.all(targets.map((target) => statusOf(view, target)))).toEqual([
      ...["200", "200", "403", "403", "403"],
    ]);
    expect(await statusOf(view.replace("view", "seal"), "/v1/tokens")).toBe("401");
    expect(await statusOf(sealFor(START_MS - SEAL_LIFE_MS - 1_000), "/v1/cluster")).toBe("401");
    expect(await statusOf(sealFor(START_MS, 8), "/v1/cluster")).toBe("401");
    expect(hideTokens(view)).toBe("gyre_view_...");
  });

  test("wants an administrator for tokens where all else is open", async () => {
    const world = await createHttpWorld();
    expect(await statusAndDetail(world, null, "/v1/tokens")).toMatch(
      /^401 .*--cluster-secret-file/,
    );
    const admin = addToken(world.access, ADMIN);
    const reader = addToken(world.access, READ);
    world.access.isOpenAnyway = true;
    expect(await statusAndDetail(world, null, "/v1/tokens")).toMatch(/^401/);
    expect(await statusAndDetail(world, reader, "/v1/tokens")).toMatch(/^403/);
    expect(await statusAndDetail(world, admin, "/v1/tokens")).toBe("200");
  });

  test("no log line and no problem shows more of a token than its id", async () => {
    const world = await createHttpWorld();
    const token = addToken(world.access, ADMIN);
    world.store.get = () => {
      throw new Error(`met ${token}`);
    };
    expect(await statusAndDetail(world, token)).toMatch(/^500/);
    expect(JSON.stringify(world.errors)).toContain(`met ${token.slice(0, 22)}...`);
    expect(JSON.stringify(world.errors)).not.toContain(token.slice(22));
    expect(await statusAndDetail(world, token, `${KEY}?${token}`)).toContain(
      `"${token.slice(0, 22)}...`,
    );
  });
});
