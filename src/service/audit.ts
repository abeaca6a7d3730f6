/** Writes the `audit` events (docs/guides/sharing-a-cluster.md). No field may hold a token or a stored value. */

import { hideTokens } from "../core/access/access-token.ts";
import { BoundedMap } from "../core/collections/bounded-map.ts";
import type { Worker } from "../env/worker.ts";
import type { ServiceDeps } from "./deps.ts";

/** `refused`: nothing was changed. `unknown`: it may have taken effect. */
export type AuditOutcome = "ok" | "refused" | "unknown";

/** A further field that is an object is logged as JSON text. */
export interface AuditEvent extends Readonly<Record<string, unknown>> {
  readonly action: string;
  readonly target: string | null;
  readonly tokenId: string | null;
  readonly outcome: AuditOutcome;
}

/** Where a request came from. */
export interface Remote {
  /** Null for a call within the process. */
  readonly address: string | null;
  /** The header X-Forwarded-For, unchecked. */
  readonly forwardedFor?: string | undefined;
}

/** What an administrative request asks for. */
export interface Attempt {
  /** Its action, or its route if it has none. */
  readonly attempted: string;
  readonly target: string | null;
}

interface RefusedRequest extends Remote, Partial<Attempt> {
  readonly tokenId: string | null;
  readonly code: string;
  readonly requestId: string;
}

/** The request id and the address are those of the last one. */
interface Refusals extends RefusedRequest {
  readonly count: number;
}

const SUMMARY_INTERVAL_MS = 60_000;
/** How late a summary may be. */
const SUMMARY_POLL_MS = 2_000;
/** With the line for all others and the first refusal of the next minute, that makes ten lines. */
const SUMMARY_LINES_MAX = 8;
/** With more entries in a summary, further targets are not told apart. */
const SUMMARY_TARGETS_MAX = 256;
/** A request of a series is logged again after this long without one. */
const SERIES_PAUSE_MS = 60_000;
const SERIES_MAX = 256;

export class AuditLog {
  /** Logs each summary when it is due. */
  readonly worker: Worker = {
    name: "audit",
    step: () => {
      this.tick();
      return Promise.resolve(SUMMARY_POLL_MS);
    },
  };
  readonly #deps: Pick<ServiceDeps, "env" | "tokenName">;
  /** When each series was last continued, by the monotonic clock. */
  readonly #series = new BoundedMap<string, number>(SERIES_MAX);
  /** By code, token and attempt. Only tokens that exist have entries of their own, which bounds it. */
  readonly #refusals = new Map<string, Refusals>();
  /** Null while no refusals are being collected. */
  #summaryDueMs: number | null = null;

  constructor(deps: Pick<ServiceDeps, "env" | "tokenName">) {
    this.#deps = deps;
  }

  record({ action, target, tokenId, ...rest }: AuditEvent): void {
    const { env, tokenName } = this.#deps;
    const name = tokenId === null ? null : (tokenName(tokenId) ?? null);
    const fields = Object.entries({ action, target, tokenId, tokenName: name, ...rest })
      .filter(([, value]) => value !== undefined)
      .map(([field, value]) => [field, shown(value)]);
    const { logger } = env;
    (logger.audit ?? logger.info).call(logger, "audit", Object.fromEntries(fields));
  }

  /** Notes one of many requests that form one act, such as the pages of a backup. True if it follows another. */
  continues(series: string): boolean {
    const nowMs = this.#deps.env.clock.monotonicMs();
    const lastMs = this.#series.get(series);
    this.#series.set(series, nowMs);
    return lastMs !== undefined && nowMs - lastMs < SERIES_PAUSE_MS;
  }

  /** A request got 401 or 403. The first is logged at once, and those of the following minute as a summary. */
  refusedToken(request: RefusedRequest): void {
    const { env, tokenName } = this.#deps;
    const isKnown = request.tokenId !== null && tokenName(request.tokenId) !== undefined;
    const tokenId = isKnown ? request.tokenId : null;
    if (this.#summaryDueMs === null) {
      this.#summaryDueMs = env.clock.monotonicMs() + SUMMARY_INTERVAL_MS;
      this.#recordRefusals({ ...request, tokenId, count: 1 });
      return;
    }
    const idOf = (target: string | null): string =>
      `${request.code} ${tokenId} ${request.attempted} ${target ?? ""}`;
    const asked = request.target ?? null;
    const fits = this.#refusals.size < SUMMARY_TARGETS_MAX || this.#refusals.has(idOf(asked));
    const target = fits ? asked : null;
    const count = (this.#refusals.get(idOf(target))?.count ?? 0) + 1;
    this.#refusals.set(idOf(target), { ...request, tokenId, target, count });
  }

  /** Call every few seconds. */
  tick(): void {
    const dueMs = this.#summaryDueMs ?? Number.POSITIVE_INFINITY;
    if (this.#deps.env.clock.monotonicMs() >= dueMs) this.flush();
  }

  /** Logs the summary now. */
  flush(): void {
    const all = [...this.#refusals.values()].sort(
      (a, b) => weight(b) - weight(a) || b.count - a.count,
    );
    this.#refusals.clear();
    this.#summaryDueMs = null;
    for (const refusals of all.splice(0, SUMMARY_LINES_MAX)) this.#recordRefusals(refusals);
    const [next] = all;
    if (next === undefined) return;
    const count = all.reduce((sum, refusals) => sum + refusals.count, 0);
    this.#recordRefusals({
      tokenId: null,
      code: "others",
      count,
      requestId: next.requestId,
      address: null,
    });
  }

  #recordRefusals(refusals: Refusals): void {
    this.record({ action: "token.refuse", target: null, outcome: "refused", ...refusals });
  }
}

/** A flood of other refusals must not hide an attempt to change something, least of all one by a known token. */
function weight({ tokenId, attempted }: Refusals): number {
  if (attempted === undefined || attempted.startsWith("GET ")) return 0;
  return tokenId === null ? 1 : 2;
}

function shown(value: unknown): unknown {
  const masked = (part: unknown): unknown => (typeof part === "string" ? hideTokens(part) : part);
  if (typeof value !== "object" || value === null) return masked(value);
  return JSON.stringify(value, (_name, part) => masked(part));
}
