/** A tenant's keys all begin with `tenant:ID:`, in every namespace. Only its account lies outside. */
import type { GyreClient } from "gyre-client";
import { z } from "zod";
import { hashPassword, isPassword, randomId, sha256 } from "./secrets.ts";

export const Login = z.object({
  email: z.email().max(254).toLowerCase(),
  password: z.string().min(10).max(200),
});
export const SignUp = Login.extend({ name: z.string().min(1).max(100) });
export const Profile = z.object({ name: z.string(), email: z.string() });
const Account = z.object({ tenantId: z.string(), passwordHash: z.string() });

const prefixOf = (tenantId: string): string => `tenant:${tenantId}:`;
/** Keys appear in lists and in the logs of proxies, so the address is hashed. */
const accountKey = (email: string): string => `account:${sha256(email)}`;

export function tenantOf(gyre: GyreClient, tenantId: string): GyreClient {
  return gyre.with({ prefix: prefixOf(tenantId) });
}

/** The new tenant's id, or undefined if the address is taken. */
export async function signUp(
  gyre: GyreClient,
  form: z.infer<typeof SignUp>,
): Promise<string | undefined> {
  const { name, email, password } = form;
  const tenantId = randomId();
  const passwordHash = await hashPassword(password);
  const { ok } = await gyre
    .transaction()
    .check(accountKey(email), null)
    .putJson(accountKey(email), { tenantId, passwordHash })
    .putJson(`${prefixOf(tenantId)}profile`, { name, email })
    .commit();
  return ok ? tenantId : undefined;
}

/** The tenant's id, or undefined if the address or the password is wrong. */
export async function logIn(
  gyre: GyreClient,
  form: z.infer<typeof Login>,
): Promise<string | undefined> {
  const account = await gyre.getJson(accountKey(form.email), { schema: Account });
  return (await isPassword(form.password, account?.passwordHash)) ? account?.tenantId : undefined;
}

/** Ends the tenant's logins, sessions and writes, and frees its address. It may be repeated. */
export async function closeTenant(gyre: GyreClient, tenantId: string): Promise<void> {
  await gyre.transact([`${prefixOf(tenantId)}profile`], ([profile], transaction) => {
    if (profile.value === undefined) return;
    const { email } = Profile.parse(profile.value.json());
    transaction.delete(profile.key).delete(accountKey(email));
  });
}

/** It may be repeated. The tenant's counters end with their windows. */
export async function eraseTenant(gyre: GyreClient, tenantId: string): Promise<void> {
  await closeTenant(gyre, tenantId);
  for (const namespace of ["board", "board-cache"])
    await gyre.deleteAll({ namespace, prefix: prefixOf(tenantId) });
}
