/**
 * Authentication: turns a request's access token into a permit, before its body, session or namespace is read. It uses
 * this node's own copy of the tokens and asks no peer, once the node has caught up on the changes that it missed.
 */
import type { ClientAccess, TokenView } from "../../cluster/access/client-access.ts";
import { parseToken } from "../../core/access/access-token.ts";
import {
  EVERYTHING,
  type Grant,
  hasRight,
  METRICS_ONLY,
  type Permit,
  permitOf,
  type Right,
} from "../../core/access/permit.ts";
import {
  parseSealedKey,
  SEAL_LIFE_MS,
  type SealedKey,
  type SealPurpose,
  sealedBytes,
} from "../../core/access/sealed-key.ts";
import { utf8Encode } from "../../core/base/bytes.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { hasEnded } from "../../core/layout/deletions.ts";
import { sleep } from "../../env/worker.ts";
import { forbidden } from "../../service/permissions.ts";
import { notFormed, notReady, type Refusal } from "../../service/refusal.ts";
import type { HttpDeps } from "../message/deps.ts";
import { httpDate } from "../message/http-date.ts";
import type { HttpRequest } from "../message/http-request.ts";
import { challenge, HttpProblem } from "../message/problem.ts";
import { signOfProxy } from "./direct-request.ts";

/**
 * What a route requires: a right, any valid token, or a right even on an open node. Rights on keys are checked later,
 * by the service.
 */
export type Access = Right | "any-token" | "admin-always" | "backup-always";

interface Accepted {
  readonly permit: Permit;
  /** 0 for never. */
  readonly expiresAtMs: number;
}

/** Size of the cache of accepted Authorization headers. It is cleared when full. */
const ACCEPTED_MAX = 1_000;
const BEARER = /^bearer +/i;
const HOW_TO_GET_IN =
  "send it as `Authorization: Bearer gyre_...`. `gyre token create` makes one; for the first, run it beside a node with `--cluster-secret-file FILE` or `--data DIR`";

export class Auth {
  readonly #deps: HttpDeps;
  readonly #access: ClientAccess;
  /** Keyed by header value. Cleared whenever a token or the layout changes. */
  readonly #accepted = new Map<string, Accepted>();
  /** The most recent header: one string comparison is cheaper than a map lookup. */
  #lastHeader = "";
  #last: Accepted | undefined;
  #version = -1;
  #layout: ActiveLayout | undefined;

  constructor(deps: HttpDeps) {
    this.#deps = deps;
    this.#access = deps.access;
  }

  /**
   * Returns the caller's permit, or a promise while this node is catching up.
   * @throws HttpProblem or Refusal: 401, 403; 503 while the node cannot decide.
   */
  enter(req: HttpRequest, access: Access): Permit | Promise<Permit> {
    const { membership } = this.#deps;
    if (membership.catchingUp() !== null || membership.isBehind) {
      return this.#catchUp(req).then(() => withRestore(req, this.#authorize(req, access)));
    }
    return withRestore(req, this.#authorize(req, access));
  }

  /** Needed after a start or a process pause. Waits at most a fifth of the timeout, to leave time for the rest. */
  async #catchUp(req: HttpRequest): Promise<void> {
    const { membership, env, config } = this.#deps;
    const done = membership.catchingUp();
    if (done !== null) await Promise.race([done, sleep(env.clock, config.requestTimeoutMs / 5)]);
    if (!membership.isBehind || this.#isOpenAnywayTo(req)) return;
    throw notReady(
      "This node has not yet learned which tokens were revoked during its absence. Nothing was done; retry, or use another node",
    );
  }

  #authorize(req: HttpRequest, access: Access): Permit {
    if (req.isHost) return EVERYTHING;
    const authorization = req.headers.get("authorization");
    if (access === "admin-always") return this.#authorizeAlways(req, authorization ?? "", "admin");
    if (access === "backup-always")
      return this.#authorizeAlways(req, authorization ?? "", "backup");
    if (req.isHttps && !isAccessToken(authorization ?? "")) {
      throw noAccessToken(
        authorization ?? "",
        `HTTPS requires an access token, even in an open cluster: ${HOW_TO_GET_IN}`,
      );
    }
    const permit =
      authorization === null ? this.#anonymous(req) : this.#permitOf(req, authorization);
    if (access === "any-token" || hasRight(permit, access)) return permit;
    throw forbidden(permit, access, "anywhere");
  }

  #authorizeAlways(req: HttpRequest, authorization: string, right: Right): Permit {
    if (!isAccessToken(authorization)) {
      throw noAccessToken(
        authorization,
        "Managing tokens needs an admin token, even on an open node: `gyre token create --cluster-secret-file FILE` or `--data DIR` creates the first one",
      );
    }
    const sealed = parseSealedKey(tokenIn(authorization), "client-tokens");
    if (sealed !== undefined) return this.#verifySealed(sealed, "client-tokens");
    const permit = this.#permitOf(req, authorization);
    if (hasRight(permit, right)) return permit;
    throw forbidden(permit, right, "anywhere");
  }

  /** Accepts the active cluster secret only, not one that is being retired. @throws HttpProblem 401 */
  #verifySealed({ madeAtMs, mac }: SealedKey, purpose: SealPurpose): Permit {
    const [name, permit] =
      purpose === "metrics" ? ["token", METRICS_ONLY] : ["admin token", EVERYTHING];
    const { env, keyring } = this.#deps;
    const { key } = keyring.active("first-token");
    if (!env.crypto.equal(env.crypto.hmacSha256(key, sealedBytes(madeAtMs, purpose)), mac)) {
      throw invalidToken(
        `The ${name} was not sealed with this node's first cluster secret: pass the secret file or data directory that this node uses`,
      );
    }
    const offSeconds = Math.round((madeAtMs - env.clock.wallMs()) / 1000);
    if (Math.abs(offSeconds) * 1000 <= SEAL_LIFE_MS) return permit;
    throw invalidToken(
      `The ${name} was sealed ${Math.abs(offSeconds)} s ${offSeconds < 0 ? "before" : "after"} this node's time, want at most ${SEAL_LIFE_MS / 1000}: correct the clock of one of the two machines`,
    );
  }

  #isOpenAnywayTo(req: HttpRequest): boolean {
    return this.#access.isOpenAnyway && !isAccessToken(req.headers.get("authorization") ?? "");
  }

  /**
   * The rule for requests without a token, on every interface: they are served if the operator has opened this node, or
   * if they come directly from this machine while the cluster is open.
   * @throws HttpProblem 401; Refusal 503 when this node does not know whether it is open.
   */
  #anonymous(req: HttpRequest): Permit {
    if (this.#access.isOpenAnyway) return EVERYTHING;
    switch (this.#access.openness()) {
      case "open": {
        const sign = signOfProxy(req);
        if (sign === null) return EVERYTHING;
        throw noAccessToken(
          req.headers.get("authorization") ?? "",
          `This request requires an access token, because it does not seem to come directly from the node's machine (${sign}): ${HOW_TO_GET_IN}. To serve everybody without one, start the node with --insecure-allow-anonymous`,
        );
      }
      case "closed":
        throw noAccessToken(
          "",
          `This node requires an access token, because its cluster has one or is meant to be reached from other machines: ${HOW_TO_GET_IN}`,
        );
      case "unknown":
        throw this.#unknown();
    }
  }

  #unknown(): Refusal {
    if (this.#deps.membership.layout() === undefined) return notFormed();
    return notReady(
      "This node has not yet learned who may use it. Nothing was done; retry, or use another node",
    );
  }

  #permitOf(req: HttpRequest, authorization: string): Permit {
    const layout = this.#deps.membership.layout();
    if (this.#version !== this.#access.version || this.#layout !== layout) {
      this.#accepted.clear();
      this.#last = undefined;
      this.#version = this.#access.version;
      this.#layout = layout;
    }
    const isLast = this.#last !== undefined && authorization === this.#lastHeader;
    const known = isLast ? this.#last : this.#accepted.get(authorization);
    if (known !== undefined && !this.#hasExpired(known.expiresAtMs)) {
      this.#lastHeader = authorization;
      this.#last = known;
      return known.permit;
    }
    // The header may be meant for a proxy with its own login.
    if (!isAccessToken(authorization)) return this.#foreignHeader(req, authorization);
    const sealed = parseSealedKey(tokenIn(authorization), "metrics");
    if (sealed !== undefined) return this.#verifySealed(sealed, "metrics");
    const accepted = this.#accept(authorization);
    if (this.#accepted.size >= ACCEPTED_MAX) this.#accepted.clear();
    this.#accepted.set(authorization, accepted);
    return accepted.permit;
  }

  #foreignHeader(req: HttpRequest, authorization: string): Permit {
    if (this.#access.isOpenAnyway || this.#access.openness() !== "closed")
      return this.#anonymous(req);
    throw noAccessToken(
      authorization,
      "The Authorization header holds no access token: want `Bearer ` and the token that `gyre token create` printed",
    );
  }

  #hasExpired(expiresAtMs: number): boolean {
    return expiresAtMs !== 0 && this.#deps.env.clock.wallMs() >= expiresAtMs;
  }

  /** An unknown id and a wrong secret get the same error. @throws HttpProblem */
  #accept(authorization: string): Accepted {
    const token = parseToken(tokenIn(authorization));
    const { crypto } = this.#deps.env;
    const digest = crypto.sha256(utf8Encode(token?.secret ?? ""));
    const stored = token === undefined ? undefined : this.#access.find(token.id);
    if (stored === undefined || !crypto.equal(stored.digest, digest)) {
      // A node that is joining lacks tokens. Clients take 401 as final, and would not try another node.
      const isNew = this.#deps.membership.layout() === undefined || this.#access.isIncomplete;
      if (isNew || this.#access.openness() === "unknown") throw this.#unknown();
      throw invalidToken(
        "There is no such access token: `gyre token list` shows all tokens without their secrets; `gyre token create` makes another",
      );
    }
    return this.#checkStored(stored);
  }

  #checkStored({ id, isRevoked, expiresAtMs, grants }: TokenView): Accepted {
    const token = `The token gyre_${id}_...`;
    if (isRevoked) throw invalidToken(`${token} was revoked: \`gyre token create\` makes another`);
    if (this.#hasExpired(expiresAtMs)) {
      const when = httpDate(expiresAtMs / 1000);
      throw invalidToken(`${token} expired on ${when}: \`gyre token create\` makes another`);
    }
    if (grants === null) {
      throw new HttpProblem(
        "forbidden",
        `${token} has rights that this node's version does not know: use another node, or upgrade this one`,
        { headers: challenge("insufficient_scope") },
      );
    }
    return { permit: this.#permitFor(id, grants), expiresAtMs };
  }

  #permitFor(id: string, grants: readonly Grant[]): Permit {
    const document = this.#layout?.document;
    const ended = grants.filter((grant) => hasEnded(document ?? {}, grant));
    const valid = grants.filter((grant) => !ended.includes(grant));
    return permitOf(id, valid, { ended, nextNamespaceId: document?.nextNamespaceId ?? 0 });
  }
}

/** An application may use an admin token too, so that alone opens no namespace which a restore has closed. */
function withRestore(req: HttpRequest, permit: Permit): Permit {
  const restore = permit.grants === null ? req.headers.get("gyre-restore") : null;
  return restore === null ? permit : { ...permit, restore };
}

function tokenIn(authorization: string): string {
  return authorization.replace(BEARER, "").trim();
}

function isAccessToken(authorization: string): boolean {
  return tokenIn(authorization).startsWith("gyre_");
}

function invalidToken(detail: string): HttpProblem {
  return new HttpProblem("unauthorized", detail, { headers: challenge("invalid_token") });
}

/** The header is empty, has another scheme, or has a bearer token that is not Gyre's. */
function noAccessToken(authorization: string, detail: string): HttpProblem {
  if (BEARER.test(authorization)) return invalidToken(detail);
  return new HttpProblem("unauthorized", detail, { headers: challenge() });
}
