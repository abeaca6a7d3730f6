/** The table of what is retried where, in docs/internals/client.md. */
import { expect, test } from "bun:test";
import { type CallState, nextAttempt } from "../../../src/client/calls/next-attempt.ts";
import {
  type ClientError,
  GyreConnectionError,
  ownError,
} from "../../../src/client/contract/errors.ts";
import { Attempt } from "../../../src/client/transport/attempt.ts";
import type { Outgoing, RequestKind } from "../../../src/client/transport/request.ts";
import { systemWorld } from "../../../src/client/transport/system-world.ts";
import { unsentError } from "../../../src/client/transport/unsent.ts";

const A = "http://a";

function requestOf(kind: RequestKind, repeatable: boolean): Outgoing {
  const subject = { namespace: "n", keys: ["k"] };
  return { kind, repeatable, subject, method: "POST", target: "/", accept: [200] };
}

const GET = requestOf("get", true);
const PUT = requestOf("write", false);
const KEYED_PUT = requestOf("write", true);
const ADD = requestOf("firstChange", true);

const refusal = (status: number, code: string, more = {}): ClientError =>
  ownError(status, A, { type: `/docs#${code}`, code, ...more });
const LOST = new GyreConnectionError(A, { cause: { code: "ECONNRESET" } });
const REFUSED = new GyreConnectionError(A, { cause: { syscall: "connect" } });

/** As a Worker or a browser reports any failure. */
async function opaqueFailure(): Promise<ClientError> {
  const world = systemWorld();
  const link = { world, headers: {}, scope: {}, hasGivenFetch: true, onHeaders: () => undefined };
  const attempt = new Attempt({ link, request: PUT, endpoint: A, deadlineMs: 0 });
  attempt.onError(new TypeError("Failed to fetch"));
  return (await attempt.outcome) as ClientError;
}
const OPAQUE = await opaqueFailure();

const AFTER_FIRST: Omit<CallState, "request"> = {
  timeoutMs: 10_000,
  deadlineMs: 10_000,
  retries: 3,
  isStrict: false,
  attempts: 1,
  othersLeft: 2,
  retryAfterMs: 0,
  isUncertain: false,
  isBudgetSpent: false,
  chance: 0.5,
};
const UNCERTAIN = { isUncertain: true };

test.each<[string, string, Outgoing, ClientError, Partial<CallState>]>([
  ["a get whose response is lost", "failOver", GET, LOST, {}],
  ["the same at the last endpoint", "retry", GET, LOST, { othersLeft: 0 }],
  ["the same without retries left", "fail", GET, LOST, { attempts: 4 }],
  ["a get that hits a bug", "fail", GET, refusal(500, "internal"), {}],
  ["a put that could not connect", "failOver", PUT, REFUSED, {}],
  ["the same although the budget is spent", "failOver", PUT, REFUSED, { isBudgetSpent: true }],
  [
    "a put at another cluster, with the budget spent",
    "failOver",
    PUT,
    refusal(503, "other_cluster"),
    { isBudgetSpent: true },
  ],
  ["a put that is refused", "failOver", PUT, refusal(503, "overloaded"), {}],
  [
    "the same with the budget spent",
    "fail",
    PUT,
    refusal(503, "overloaded"),
    { isBudgetSpent: true },
  ],
  [
    "the same without time for a response",
    "fail",
    PUT,
    refusal(503, "overloaded"),
    { deadlineMs: 900 },
  ],
  ["a put that meets a rate limit", "retryHere", PUT, refusal(429, "rate_limited"), {}],
  [
    "an add that meets contention",
    "retryHere",
    ADD,
    refusal(503, "quorum_not_reached", { contended: true }),
    {},
  ],
  ["a put that leaves a failed endpoint unsent", "failOver", PUT, unsentError(A, "moved"), {}],
  [
    "the same with no other left, and no budget",
    "failOver",
    PUT,
    unsentError(A, "moved"),
    { othersLeft: 0, isBudgetSpent: true },
  ],
  ["a get that has waited too long", "fail", GET, unsentError(A, "late"), {}],
  ["a put whose response is lost", "fail", PUT, LOST, UNCERTAIN],
  ["a put that gets a proxy's 502", "fail", PUT, ownError(502, A, {}), UNCERTAIN],
  ["a lost put with an idempotency key", "failOver", KEYED_PUT, LOST, UNCERTAIN],
  ["a lost add", "askIfAtomic", ADD, LOST, UNCERTAIN],
  ["the same to an atomic key", "failOver", ADD, LOST, { ...UNCERTAIN, isAtomic: true }],
  ["the same to a counter", "fail", ADD, LOST, { ...UNCERTAIN, isAtomic: false }],
  ["a Worker's failed add to a counter", "fail", ADD, OPAQUE, { ...UNCERTAIN, isAtomic: false }],
  ["a Worker's failed put", "askIfUnreachable", PUT, OPAQUE, UNCERTAIN],
  ["the same if the node is gone", "failOver", PUT, OPAQUE, { ...UNCERTAIN, isUnreachable: true }],
  ["the same if the node responds", "fail", PUT, OPAQUE, { ...UNCERTAIN, isUnreachable: false }],
  ["the same with strict failover", "fail", PUT, OPAQUE, { ...UNCERTAIN, isStrict: true }],
])("%s: %s", (_, action, request, error, state) => {
  expect(nextAttempt({ ...AFTER_FIRST, request, ...state }, error, 10).action).toBe(
    action as never,
  );
});
