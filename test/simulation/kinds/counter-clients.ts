/** Sends the operations on counters. None is ever repeated. */
import type { KeyState } from "../key-state.ts";
import { STRICT_READ } from "../terms.ts";
import type { CallParts } from "./atomic-call.ts";
import { type HttpCall, hadNoEffect, isAboveQuota, isUnavailable, type Reply } from "./attempts.ts";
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
  // A member passes the operations of a batch in another way than a request.
  const isBatch = world.channels !== null && kind === "add" && id % 3 === 0;
  const call = isBatch ? batchOf(key, by) : requestOf(kind, by);
  const parts = [query, ...call.query].filter((part) => part !== "");
  attempts.send(id, key, node, { ...call, query: parts }, (sent) => {
    if (op.status !== "pending") return;
    const reply = isBatch && sent.response.ok ? onlyResultOf(sent) : sent;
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

function requestOf(kind: CounterOp["kind"], by: number): HttpCall {
  return { method: METHODS[kind], query: kind === "add" ? [`add=${by}`] : [], headers: {} };
}

function batchOf({ space, name }: KeyState, by: number): HttpCall {
  const body = JSON.stringify({ ops: [{ op: "add", key: name, by }] });
  const headers = { "content-type": "application/json" };
  return { method: "POST", path: `/v1/batch/${space}`, query: [], headers, body };
}

/** The result of a batch of one add, as if it had been a request. */
function onlyResultOf({ body }: Reply): Reply {
  const { results } = JSON.parse(body) as {
    results: [{ status: number; number?: number; error?: Reply["problem"] }];
  };
  const [{ status, number, error = {} }] = results;
  const text = JSON.stringify(number ?? error);
  return { response: new Response(null, { status }), body: text, problem: error };
}
