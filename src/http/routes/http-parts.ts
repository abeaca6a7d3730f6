import type { Auth } from "../auth/auth.ts";
import type { HttpDeps, KeyDeps } from "../message/deps.ts";
import type { Representations } from "../response/representation.ts";

/** Shared by all routes; built once in app.ts. */
export interface KeyParts {
  readonly deps: KeyDeps;
  readonly auth: Auth;
  readonly representations: Representations;
}

/** For administration. */
export interface HttpParts extends KeyParts {
  readonly deps: HttpDeps;
}
