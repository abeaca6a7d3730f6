/** Sends the operations on counters. None is ever repeated. */
import type { KeyState } from "../key-state.ts";
import { STRICT_READ } from "../terms.ts";
import type { CallParts } from "./atomic-call.ts";
import { hadNoEffect, isAboveQuota, isUnavailable, type Reply } from "./attempts.ts";
import { ADDS_MAX, addsOf, amountOf, type CounterOp } from "./kind-history.ts";

export interface CounterCall {
  readonly key: KeyState;
  readonly node: number;
  readonly kind: CounterOp["kind"];
  readonly query: string;
  readonly isFinal?: boolean;
}

const METHODS = { add: "POST", delete: "DELETE", get: "GET" };

export function callCounter(
  { world, attempts }: CallParts,
  id: number,
  { key, node, kind, query, isFinal = false }: CounterCall,
  onEnd: (reply: Reply | null) => void,
): void {
  const ops = world.kinds.counters.get(key) ?? [];
  const adds = addsOf(ops).length;
  // Once the amounts are used up, an add of 0 still writes its share.
  const by = kind === "add" && adds < ADDS_MAX ? amountOf(adds) : 0;
  const op: CounterOp = {
    id,
    kind,
    by,
    isStrict: query === STRICT_READ,
    isFinal,
    began: world.kinds.wallMs,
    ended: Number.POSITIVE_INFINITY,
    status: "pending",
    total: null,
    expiresAtMs: null,
    deletedMs: Number.POSITIVE_INFINITY,
  };
  ops.push(op);
  const end = (status: CounterOp["status"], reply: Reply | null): void => {
    op.status = status;
    if (status === "ok") op.ended = world.kinds.wallMs;
    world.count(`counter ${kind} ${status}`);
    onEnd(reply);
  };
  const parts = [query, kind === "add" ? `add=${by}` : ""].filter((part) => part !== "");
  attempts.send(id, key, node, { method: METHODS[kind], query: parts, headers: {} }, (reply) => {
    if (op.status !== "pending") return;
    const { response, body, problem } = reply;
    if (response.ok || (kind === "get" && problem.code === "not_found")) {
      if (kind !== "delete") op.total = response.ok ? Number(body) : 0;
      if (/fallback=[1-9]/.test(response.headers.get("gyre-acks") ?? "")) {
        world.count("counter operation with fallbacks");
      }
      if (key.moves.at(-1)?.writes.length === 2) world.count("counter operation in a round");
      end("ok", reply);
      return;
    }
    if (kind === "add" && isAboveQuota(world, reply)) world.count("counter refused quota_exceeded");
    else if (!isUnavailable(reply)) world.violate("honest-responses", `op ${id} got ${body}`);
    end(hadNoEffect(reply) ? "fail" : "info", reply);
  });
  world.clock.after(attempts.limitMs, () => {
    if (op.status === "pending") end("info", null);
  });
}
