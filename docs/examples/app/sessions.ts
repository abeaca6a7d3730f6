/** A cookie is `TENANT.SECRET`. Only a hash of the secret is stored, so a backup logs nobody in. */
import type { GyreClient } from "gyre-client";
import { randomId, sha256 } from "./secrets.ts";
import { Profile, tenantOf } from "./tenants.ts";

/** A session ends after a day without a request. It is renewed at most every ten minutes. */
const ttl = 86_400;
const ifTtlBelow = ttl - 600;
const COOKIE = /^([0-9a-f]{32})\.([0-9a-f]{32})$/;

export interface Session {
  readonly tenantId: string;
  /** Reaches only this tenant's keys. */
  readonly tenant: GyreClient;
  readonly name: string;
  /** The session's own key, within the tenant. */
  readonly key: string;
}

/** Returns the cookie. */
export async function startSession(gyre: GyreClient, tenantId: string): Promise<string> {
  const secret = randomId();
  await tenantOf(gyre, tenantId).put(`session:${sha256(secret)}`, "", { ttl });
  return `${tenantId}.${secret}`;
}

export async function findSession(gyre: GyreClient, cookie = ""): Promise<Session | undefined> {
  const [, tenantId, secret] = COOKIE.exec(cookie) ?? [];
  if (tenantId === undefined || secret === undefined) return undefined;
  const tenant = tenantOf(gyre, tenantId);
  const key = `session:${sha256(secret)}`;
  const [session, profile] = await Promise.all([
    tenant.getAndTouch(key, { ttl, ifTtlBelow }),
    tenant.getJson("profile", { schema: Profile }),
  ]);
  return session && profile && { tenantId, tenant, name: profile.name, key };
}
