/** The types of the methods that manage access tokens (docs/operations/security.md#access-tokens). */
import type { CallOptions } from "./call-options.ts";

type AdminCallOptions = Omit<CallOptions, "namespace">;

export interface TokenMethods {
  /** Needs the permission `admin`. Only the result has the secret, so the call is never repeated. */
  createToken(options: TokenOptions): Promise<CreatedToken>;
  /** Needs the permission `admin`. It is permanent, and may be repeated. An unknown id rejects with `not_found`. */
  revokeToken(id: string, options?: AdminCallOptions): Promise<RevokedToken>;
}

export interface TokenOptions extends AdminCallOptions {
  /** For people, in lists and logs. It need not be unique. */
  readonly name?: string | undefined;
  readonly grants: readonly Grant[];
  /** In Unix seconds. Default: never. */
  readonly expires?: number | null | undefined;
  /** Accepts a prefix that ends in a letter or digit, although `user:4` also opens `user:42`. */
  readonly allowPartialPrefix?: boolean | undefined;
}

export type Grant = KeyGrant | ClusterGrant;

export interface KeyGrant {
  readonly allow: readonly ("read" | "list" | "write")[];
  /** A name, or `*` for all. */
  readonly namespace: string;
  /** Leave it out for the whole namespace. An empty or undefined one is refused. */
  readonly prefix?: string;
}

export interface ClusterGrant {
  readonly allow: readonly ("metrics" | "backup" | "admin")[];
  readonly namespace?: never;
  readonly prefix?: never;
}

export interface CreatedToken extends TokenChange {
  /** The secret, for the option `token` of `createClient`. */
  readonly token: string;
  readonly name: string;
  readonly grants: readonly Grant[];
  /** In Unix seconds, or null for never. */
  readonly expires: number | null;
}

export interface RevokedToken extends TokenChange {
  readonly revoked: true;
}

interface TokenChange {
  /** Names the token in `revokeToken`, lists and logs. It is no secret. */
  readonly id: string;
  /** The nodes that did not respond. They learn of the change when they are reachable again. */
  readonly away: readonly { readonly id: string; readonly url: string }[];
}
