/** Draws the operations on atomic keys: their arguments, their conditions, and how they are retried. */
import type { Condition, KeyRequest, KeyResult } from "../../support/linearizability.ts";
import type { KeyState } from "../key-state.ts";
import { ClientClocks } from "../late/client-clocks.ts";
import type { KindOptions } from "../options.ts";
import { AtomicCall, type AtomicPlan, type CallParts } from "./atomic-call.ts";
import type { Reply } from "./attempts.ts";
import { type AtomicOp, pendingOp } from "./kind-history.ts";
import { withTouchTerms } from "./touch-terms.ts";

/** In the order of `KindOptions.mix`. */
const OPERATIONS = ["get", "put", "delete", "add", "touch", "take"] as const;
const ATTEMPTS_MAX = 4;

/** What a response showed of a value. */
interface Seen {
  readonly revision: number;
  /** A transaction returns none. */
  readonly context: string | null;
  readonly number: number;
}

export interface PlainCall {
  readonly key: KeyState;
  readonly node: number;
  readonly ttlSeconds?: number | undefined;
  /** It has an idempotency key. */
  readonly isKeyed?: boolean;
  /** It has an issue time too, from a clock that is this far ahead. */
  readonly issuedAheadMs?: number | undefined;
}

export type Retries = Pick<AtomicPlan, "headers" | "issuedMs" | "attemptsMax"> & {
  readonly release?: () => void;
};

export class AtomicClients {
  readonly #parts: CallParts;
  readonly #options: KindOptions;
  readonly #clocks: ClientClocks;
  readonly #seen = new Map<KeyState, Seen[]>();
  /** Long-lived clients that have no operation open. */
  readonly #idleLanes: string[] = [];

  constructor(parts: CallParts, options: KindOptions) {
    this.#parts = parts;
    this.#options = options;
    this.#clocks = new ClientClocks(parts.world);
  }

  startRandom(id: number, key: KeyState, node: number, onEnd: AtomicPlan["onEnd"]): void {
    const { random } = this.#parts;
    const name = OPERATIONS[random.weighted(this.#options.mix)] ?? "get";
    const isConditional = name !== "get" && random.chance(name === "put" ? 0.6 : 0.2);
    const [condition, asked] = isConditional ? this.drawCondition(key) : [undefined, {}];
    const drawn = { ...this.drawRequest(id, key, name), ...(condition && { condition }) };
    const request = withTouchTerms(this.#parts.world, id, drawn);
    const hasTtl = ["put", "add", "touch"].includes(name) && random.chance(this.#options.expiring);
    const ttlMs = hasTtl ? 1_000 * random.integer(1, 2) : 0;
    const { headers, release, ...retries } = this.drawRetries(id, name === "get");
    this.#start(node, {
      key,
      op: this.#begin(id, key, request, ttlMs),
      headers: { ...asked, ...headers },
      ...retries,
      onEnd: (reply) => {
        release?.();
        onEnd(reply);
      },
    });
  }

  /** One attempt. REQUIRES: no condition but `absent`. */
  startPlain(
    id: number,
    request: KeyRequest,
    call: PlainCall,
    onEnd: AtomicPlan["onEnd"],
  ): AtomicCall {
    const { key, node, ttlSeconds = 0, isKeyed = false } = call;
    const op = this.#begin(id, key, request, 1_000 * ttlSeconds);
    const headers: Record<string, string> = isKeyed ? { "idempotency-key": `op-${id}` } : {};
    if ("condition" in request) headers["if-none-match"] = "*";
    const aheadMs = call.issuedAheadMs;
    const issuedMs = aheadMs === undefined ? null : Math.floor(op.began + aheadMs);
    return this.#start(node, { key, op, headers, issuedMs, attemptsMax: 1, onEnd });
  }

  #begin(id: number, key: KeyState, request: KeyRequest, ttlMs: number): AtomicOp {
    const { kinds } = this.#parts.world;
    const op = pendingOp(id, request, ttlMs, kinds.wallMs);
    kinds.atomic.get(key)?.push(op);
    return op;
  }

  #start(node: number, plan: AtomicPlan): AtomicCall {
    const onEnd = (reply: Reply | null): void => {
      if (reply !== null) this.#rememberReply(plan, reply);
      plan.onEnd(reply);
    };
    plan.op.hasIssueTime = plan.issuedMs !== null;
    plan.op.isDated = plan.op.hasIssueTime;
    const call = new AtomicCall(this.#parts, { ...plan, onEnd });
    call.attempt(node);
    return call;
  }

  #rememberReply({ key, op: { request, result } }: AtomicPlan, { response }: Reply): void {
    const etag = response.headers.get("etag");
    const context = response.headers.get("gyre-context");
    if (result === null || etag === null || context === null) return;
    this.remember(
      key,
      request.op === "put" ? { ...result, value: request.value } : result,
      context,
    );
  }

  /** Later conditions and bounds refer to this value. */
  remember(key: KeyState, result: KeyResult | undefined, context: string | null = null): void {
    if (result?.revision === undefined) return;
    const seen = { revision: result.revision, context, number: Number(result.value) || 0 };
    this.#seen.set(key, [seen, ...(this.#seen.get(key) ?? []).slice(0, 1)]);
  }

  /** Values and amounts differ, so that a result tells which writes it holds. */
  drawRequest(id: number, key: KeyState, op: KeyRequest["op"]): KeyRequest {
    const { random } = this.#parts;
    if (op === "put") return { op, value: random.chance(0.9) ? numberOf(id) : `text ${id}` };
    if (op !== "add") return { op };
    const by = (random.chance(0.2) ? -1 : 1) * random.integer(1, 9_999);
    if (random.chance(0.7)) return { op, by };
    const bound = (this.#seen.get(key)?.[0]?.number ?? 0) + by + random.integer(-1, 1);
    return by > 0 ? { op, by, max: bound } : { op, by, min: bound };
  }

  drawCondition(key: KeyState): [Condition, Record<string, string>] {
    const { random } = this.#parts;
    const seen = this.#seen.get(key)?.[random.chance(0.8) ? 0 : 1];
    if (random.chance(0.1)) return ["present", { "if-match": "*" }];
    if (seen === undefined || random.chance(0.3)) return ["absent", { "if-none-match": "*" }];
    const { revision, context } = seen;
    if (random.chance(0.6) || context === null)
      return [{ revision }, { "if-match": `"${revision}"` }];
    return [{ revision }, { "gyre-context": context }];
  }

  drawRetries(id: number, isGet: boolean): Retries {
    const { random } = this.#parts;
    if (isGet) return { headers: {}, issuedMs: null, attemptsMax: 2 };
    const own = { headers: { "idempotency-key": `op-${id}` }, attemptsMax: ATTEMPTS_MAX };
    switch (random.weighted(this.#options.retries)) {
      case 0: {
        const lane = this.#idleLanes.shift() ?? `lane-${id}`;
        const headers = { "idempotency-key": lane, "gyre-sequence": String(id + 1) };
        const issuedMs = this.#clocks.issuedMsOn(lane);
        return { ...own, headers, issuedMs, release: () => this.#idleLanes.push(lane) };
      }
      case 1:
        return { ...own, issuedMs: null };
      case 2: {
        const wrongByMs = random.pick([0, 0, 0, 500, 5_000]) * random.between(-1, 1);
        return { ...own, issuedMs: Math.floor(this.#clocks.read() + wrongByMs) };
      }
      default:
        return { headers: {}, issuedMs: null, attemptsMax: 1 };
    }
  }
}

export function numberOf(id: number): string {
  return String((id + 1) * 1_000_000);
}
