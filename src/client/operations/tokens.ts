/** Creates and revokes access tokens. */

import { cannotUse, checkString, fieldsOf, isObject } from "../contract/checks.ts";
import type { HttpResponse } from "../contract/http.ts";
import { toJson } from "../contract/json.ts";
import { type Known, refuseUnknown } from "../contract/known-options.ts";
import type { CreatedToken, RevokedToken, TokenOptions } from "../contract/token-types.ts";
import type { CallOptions } from "../contract/types.ts";
import { CONTENT_TYPE, JSON_TYPE } from "../contract/wire.ts";
import { limitsOf, withInherited } from "../encoding/inherited.ts";
import { readSuccess } from "../encoding/responses.ts";
import { errorOf, jsonOf } from "../transport/failures.ts";
import type { Requester } from "../transport/request.ts";

const REVOKE_OPTIONS: Known<Omit<CallOptions, "namespace">> = { timeoutMs: true, signal: true };

const CREATE_OPTIONS: Known<TokenOptions> = {
  name: true,
  grants: true,
  expires: true,
  allowPartialPrefix: true,
  ...REVOKE_OPTIONS,
};

export async function createToken(sender: Requester, options: TokenOptions): Promise<CreatedToken> {
  fieldsOf(options, '{ grants: [{ allow: ["read"], namespace: "shop" }] }');
  refuseUnknown("createToken", options, CREATE_OPTIONS);
  const { timeoutMs, signal, ...given } = withInherited(options);
  const grants = Array.isArray(given.grants) ? given.grants.map(checkedGrant) : given.grants;
  const response = await sender.send({
    method: "POST",
    target: "/v1/tokens",
    headers: { [CONTENT_TYPE]: JSON_TYPE },
    body: toJson("the options of createToken", { ...given, grants }),
    repeatable: false,
    accept: [201],
    timeoutMs,
    signal,
  });
  return readSuccess(response, readChange<CreatedToken>);
}

/** JSON would drop an undefined or inherited prefix, and the token would open the whole namespace. */
function checkedGrant(grant: unknown): unknown {
  if (!isObject(grant)) return grant;
  if ("prefix" in grant && grant.prefix === undefined)
    throw cannotUse("an undefined prefix in a grant: for the whole namespace, leave it out");
  return withInherited(grant);
}

export async function revokeToken(
  sender: Requester,
  id: string,
  options: Omit<CallOptions, "namespace">,
): Promise<RevokedToken> {
  checkString("the id of a token", id);
  // A whole token must not reach a URL, which proxies log, nor a message.
  if (!/^[0-9a-f]{16}$/.test(id))
    throw cannotUse("this id of a token: want the 16 hex digits of the id from createToken");
  refuseUnknown("revokeToken", options, REVOKE_OPTIONS);
  const response = await sender.send({
    method: "DELETE",
    target: `/v1/tokens/${id}`,
    repeatable: true,
    accept: [200],
    ...limitsOf(options),
  });
  return readSuccess(response, readChange<RevokedToken>);
}

function readChange<T>(response: HttpResponse): T {
  // `tooOld` is only for the commands of 0.8.0.
  const { tooOld: _, ...change } = jsonOf(response);
  if (!change["id"]) throw errorOf(response);
  return change as T;
}
