/** The HTTP layer's view of access tokens. Implemented by access-tokens.ts; faked in tests. */
import type { Grant } from "../../core/access/permit.ts";
import type { NodeId } from "../../core/base/ids.ts";

/** `open`: requests need no token. `unknown`: this node has not learned the mode yet, and rejects all requests. */
export type Openness = "open" | "closed" | "unknown";

/** Fixed when the token is created. */
export interface TokenContent {
  /** SHA-256 of the secret. */
  readonly digest: Uint8Array;
  /** A label for people; "" if none. */
  readonly name: string;
  /** In ms since 1970. */
  readonly createdAtMs: number;
  /** 0 for never. */
  readonly expiresAtMs: number;
  /** Null if this version does not understand the grants. It must then reject the token. */
  readonly grants: readonly Grant[] | null;
}

export interface TokenView extends TokenContent {
  readonly id: string;
  readonly isRevoked: boolean;
}

/** The members that have not stored a change. All others have it on disk. */
export interface Unreached {
  /** Members that did not respond. They get the change when they return. */
  readonly away: readonly NodeId[];
}

export interface NewToken extends Omit<TokenContent, "createdAtMs"> {
  readonly id: string;
  readonly grants: readonly Grant[];
}

/** A token as nodes store it. `body` holds the hash of its secret and its grants, in a form that any version keeps. */
export interface StoredToken {
  readonly id: string;
  readonly isRevoked: boolean;
  readonly body: Uint8Array;
}

export interface ClientAccess {
  /** Increases whenever a token or the openness changes. */
  readonly version: number;
  openness(): Openness;
  /** This node is new, and has not yet synced with a member that has the tokens. One that it lacks may be valid. */
  readonly isIncomplete: boolean;
  /** This node is configured to accept requests without a token, even in a closed cluster. */
  readonly isOpenAnyway: boolean;
  find(id: string): TokenView | undefined;
  /** In the order of their creation. */
  all(): readonly TokenView[];
  /** For a backup, in the same order. Their grants name no ids, and say whether they have ended. */
  stored(): readonly StoredToken[];
  /**
   * Merges the tokens of a backup, which closes the cluster. A revoked token stays revoked. `stored`: a majority of the
   * voters has them. @throws DiskFullError
   */
  load(tokens: readonly StoredToken[]): Promise<"stored" | "uncertain" | "full" | "malformed">;
  /** The first token closes the cluster permanently. `full`: TOKENS_MAX are not revoked. @throws DiskFullError */
  create(token: NewToken): Promise<Unreached | "full">;
  /**
   * `isCertain`: a majority of the voters stored the revocation, so no node accepts the token after its next start or
   * pause. Returns undefined if no reachable member knows the token. @throws DiskFullError
   */
  revoke(id: string): Promise<(Unreached & { readonly isCertain: boolean }) | undefined>;
}
