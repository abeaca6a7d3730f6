/**
 * Holds the rule that waiting and batching may change when a call ends, but never what it does or reports.
 *
 * The reference, for which nothing fails, shows what each call should report and store. A call that has met no fault
 * must do the same in every way. One that has met a fault must report what it reports alone after the same fault.
 * And whatever a call reports must be true of what is stored.
 */
import type { BatchResult } from "../../../src/client/client.ts";
import type { Part } from "./calls.ts";
import { type Outcome, stateOf, valuesOf } from "./outcomes.ts";
import type { Exchange, Operation } from "./proxy.ts";
import type { CallRecord, SeedRecord, Way, WayRecord } from "./run.ts";
import { keyOf, type PlannedCall } from "./scenario.ts";

export interface Violation {
  readonly rule: string;
  readonly way: Way;
  readonly text: string;
}

/** One call in one way. */
export interface Case extends CallRecord {
  readonly way: Way;
  readonly call: PlannedCall;
  /** The requests that carried it, with only its own operations. */
  readonly requests: readonly Exchange[];
  /** The faults that it has met, in order. Empty for none. */
  readonly history: string;
  /** It has shared a request with another call. */
  readonly isBatched: boolean;
}

type Finding = readonly [rule: string, text: string];

/** The size of a batch before the client has learned the namespace's rate limit. */
const FIRST_BATCH_OPERATIONS = 8;
/** The client tries an endpoint that has failed again after this long at the earliest. */
const COOL_DOWN_MS = 5_000;
/** The calls of a batch share timers, whose deadlines are rounded up. */
const TIMER_STEP_MS = 10;

export function violationsOf(seed: SeedRecord): readonly Violation[] {
  const [references = [], alone = [], ...others] = seed.ways.map((way) => casesOf(seed, way));
  const ofCalls = [alone, ...others].flat().flatMap((each) => {
    const reference = references[each.call.id] as Case;
    return [
      ...checkStored(seed, each, reference),
      ...checkOnce(seed, each),
      ...checkReport(seed, each, reference, alone[each.call.id] as Case),
      ...checkRequests(seed, each),
      ...checkEnd(each),
    ].map(([rule, text]) => ({ rule, way: each.way, text: `${describe(each)}: ${text}` }));
  });
  const ofWays = seed.ways.flatMap((record) =>
    [...checkBatches(seed, record), ...checkEndpoints(seed, record)].map(([rule, text]) => ({
      rule,
      way: record.way,
      text,
    })),
  );
  return [...ofCalls, ...ofWays];
}

export function casesOf({ scenario }: SeedRecord, { way, calls, exchanges }: WayRecord): Case[] {
  return scenario.calls.map((call) => {
    const requests = exchanges
      .map((each) => ({ ...each, operations: each.operations.filter((op) => op.call === call.id) }))
      .filter(({ operations }) => operations.length > 0);
    const history = requests.flatMap(({ operations }) => operations.flatMap(faultOf)).join("; ");
    const isBatched = exchanges.some(
      (each) => isShared(each) && each.operations.some((operation) => operation.call === call.id),
    );
    return { ...(calls[call.id] as CallRecord), way, call, requests, history, isBatched };
  });
}

/** A call must not care where its response was cut. */
function faultOf({ key, isWrite, met }: Operation): string[] {
  const fault = met?.endsWith("body") ? "lost response" : met;
  return fault ? [`${isWrite ? "write" : "read"} of ${key.split("/")[0]}: ${fault}`] : [];
}

/** Whether the call has met the same faults as alone. */
export function isComparable({ scenario }: SeedRecord, each: Case, alone: Case): boolean {
  // The requests of a crowd cannot be told apart, so a fault that meets only some may have met others.
  const isAmbiguous = each.call.isCrowd && scenario.trouble.kind !== "node's 500";
  return each.history !== "" && each.history === alone.history && !isAmbiguous;
}

/** Whether the client has formed this request from several calls. */
export function isShared({ operations }: Exchange): boolean {
  return operations.some(({ call }) => call !== operations[0]?.call);
}

function describe({ call, history }: Case): string {
  const { id, name, namespace, initial, options, user, inSession } = call;
  const facts = JSON.stringify({ namespace, initial, options, user, inSession });
  return `call ${id}, ${name} ${facts}, which met ${history || "no fault"}`;
}

/** A success is stored, a failure is not, and an unknown outcome is one or the other. */
function* checkStored(seed: SeedRecord, each: Case, reference: Case): Generator<Finding> {
  const { call, way, outcomes } = each;
  const parts: readonly Part[] = call.parts ?? [{ keys: [...call.initial.keys()] }];
  for (const [index, { keys, trace }] of parts.entries()) {
    const { kind, text, etag } = outcomes[index] as Outcome;
    const expected = reference.outcomes[index] as Outcome;
    if (kind === "threw") yield ["errors are the client's own", text];
    if (kind === "succeeded" && text !== expected.text)
      yield ["a result is right", `got ${text}, want ${expected.text}`];
    if (call.isRead) continue;
    const read = (all: SeedRecord["after"], owner: Way): BatchResult[] =>
      keys.map((key) => all.get(keyOf(call, key, owner)) as BatchResult);
    const show = (stored: readonly BatchResult[]): string =>
      stored.map((key) => (trace ? trace(valuesOf(key)) : stateOf(key))).join();
    const stored = read(seed.after, way);
    const before = show(read(seed.before, "reference"));
    const after = show(read(seed.after, "reference"));
    const allowed = { succeeded: [after], failed: [before] }[kind as string] ?? [before, after];
    if (!allowed.includes(show(stored)))
      yield [
        "what is reported is stored",
        `reported ${text}, and holds ${show(stored)}, want ${allowed.join(" or ")}`,
      ];
    const [first] = stored;
    if (typeof etag === "string" && first?.status === 200 && etag !== first.etag)
      yield ["an ETag is that of the stored value", `got ${etag}, want ${first.etag}`];
  }
}

/** A second copy of a put or a delete leaves the same value, so the nodes' acknowledgements are counted. */
function* checkOnce(
  { acknowledged }: SeedRecord,
  { call, way, requests }: Case,
): Generator<Finding> {
  // The traces of a crowd show a second copy. getAndTouch may touch again, which sets the same expiry.
  if (call.isRead || call.isCrowd || call.name === "getAndTouch") return;
  // A node acknowledges the repeat of an idempotent write without effect.
  if (call.isIdempotent && call.namespace !== "atomic") return;
  for (const index of call.initial.keys()) {
    const key = keyOf(call, index, way);
    const revisions = requests.flatMap(({ operations }) =>
      operations.flatMap((each) => (each.key === key ? (each.revision ?? []) : [])),
    );
    const count = call.namespace === "atomic" ? new Set(revisions).size : acknowledged.get(key);
    if ((count ?? 0) > 1) yield ["a write takes effect once", `${key} was written ${count} times`];
  }
}

function* checkReport(
  seed: SeedRecord,
  each: Case,
  reference: Case,
  alone: Case,
): Generator<Finding> {
  const { history } = each;
  for (const [index, outcome] of inOrder(each).entries()) {
    if (outcome.kind === "aborted") continue;
    if (history === "" || isRepeatedAlone(seed, each)) {
      const { text } = reference.outcomes[index] as Outcome;
      if (outcome.text !== text && !isExcused(seed, each, outcome))
        yield ["a call that meets no fault is served", `got ${outcome.text}, want ${text}`];
      continue;
    }
    if (!isComparable(seed, each, alone)) continue;
    const other = inOrder(alone)[index] as Outcome;
    if (outcome.text !== other.text && !differsByProbe(seed, [outcome, other]))
      yield ["a fault has the same result as alone", `got ${outcome.text}, alone ${other.text}`];
  }
}

function inOrder({ call, outcomes }: Case): readonly Outcome[] {
  return call.hasEqualParts ? outcomes.toSorted((a, b) => a.text.localeCompare(b.text)) : outcomes;
}

/** A write's last attempt is only a probe if its endpoint is known to be down. Its error is then that of the probe. */
function differsByProbe({ scenario }: SeedRecord, outcomes: readonly Outcome[]): boolean {
  return (
    scenario.trouble.kind === "all endpoints down" &&
    outcomes.every(({ kind }) => kind === "failed") &&
    outcomes.some(({ code }) => code === "connection")
  );
}

/** Why a call may fail although none of its own requests has. */
function isExcused({ scenario }: SeedRecord, each: Case, outcome: Outcome): boolean {
  const { trouble } = scenario;
  if (trouble.kind === "short timeouts") return hasRunOutOfTime(each, outcome);
  // A watch has no deadline, so a rate limit uses up its retries.
  if (each.call.lasting === "watch" && outcome.code === "rate_limited")
    return each.requests.filter(({ status }) => status === 429).length > scenario.retries;
  // It has found no endpoint that responds to a probe, or no free connection.
  return trouble.kind === "all endpoints down" && each.requests.length === 0;
}

function hasRunOutOfTime(
  { call, startedMs }: Case,
  { kind, code, text, endedMs }: Outcome,
): boolean {
  // An update or a transact does not send a write that its read suggests would be late.
  const isContended = text.includes('"contended":true');
  if (kind === "failed" && (isContended || (call.name === "transact" && code === "timeout")))
    return true;
  // A part of a batch that routing has split reports its timeout as `unavailable`.
  const isTimeout = code === "timeout" || code === "unavailable";
  return isTimeout && endedMs - startedMs >= call.timeoutMs / 2;
}

/** A proxy may cut a response for its size. So the gets of a batch that was cut go alone, even without retries. */
function isRepeatedAlone({ scenario }: SeedRecord, { isBatched, requests }: Case): boolean {
  const hit = requests.find(({ operations }) => operations.some(({ met }) => met));
  const first = hit?.operations.find(({ met }) => met);
  const isInBatch = isBatched && hit?.line.includes("/v1/batch/") === true;
  return scenario.retries === 0 && isInBatch && first?.met === "truncated body" && !first.isWrite;
}

function* checkRequests({ tokens }: SeedRecord, each: Case): Generator<Finding> {
  const { call, requests, outcomes } = each;
  const token = tokens.get(call.user);
  const endedMs = Math.max(...outcomes.map((outcome) => outcome.endedMs));
  for (const { line, headers, sentMs } of requests) {
    if (headers.get("authorization") !== (token ? `Bearer ${token}` : null))
      yield ["a request has the token of its call", line];
    if (headers.has("gyre-session") !== call.inSession)
      yield ["a request has the session of its call", line];
    if (sentMs > endedMs) yield ["nothing is sent after the end of its call", line];
  }
  const unknown = outcomes.find(({ kind }) => kind === "unknown");
  if (unknown && requests.length === 0)
    yield ["a call that was not sent says so", `got ${unknown.text}`];
}

function* checkEnd({ call, startedMs, outcomes, isReasonAltered }: Case): Generator<Finding> {
  if (isReasonAltered) yield ["an abort's reason is untouched", `a ${call.abort?.reason}`];
  for (const { kind, text, endedMs } of outcomes) {
    const tookMs = endedMs - startedMs;
    const { abort } = call;
    if (
      abort &&
      (tookMs > Math.max(0, abort.afterMs) + 1e-6 || (abort.afterMs < 0 && kind !== "aborted"))
    )
      yield ["an abort ends its call", `got ${text} after ${tookMs} ms, for a ${abort.reason}`];
    // In a session, each timeout starts when its request does.
    if (!call.hasSteps && !call.inSession && tookMs > call.timeoutMs + TIMER_STEP_MS)
      yield ["a timeout ends its call", `took ${tookMs} ms of ${call.timeoutMs}`];
  }
}

function* checkBatches(
  { scenario }: SeedRecord,
  { way, exchanges }: WayRecord,
): Generator<Finding> {
  const { trouble } = scenario;
  for (const { line, operations } of exchanges.filter(isShared)) {
    if (way === "reference" || way === "alone" || way === "waiting")
      yield ["a client with a given fetch does not batch unasked", line];
    const limit = trouble.kind === "rate limit" ? trouble.perSecond : Number.POSITIVE_INFINITY;
    if (operations.length > Math.max(FIRST_BATCH_OPERATIONS, limit))
      yield [
        "a batch keeps to the rate limit",
        `${operations.length} operations at ${limit} a second`,
      ];
  }
}

function* checkEndpoints({ scenario }: SeedRecord, { exchanges }: WayRecord): Generator<Finding> {
  const { trouble, hasRouting } = scenario;
  if (trouble.kind === "aborts") {
    for (const { line, node } of exchanges) {
      const isRouted = hasRouting && !line.includes("/v1/keys/");
      if ((node !== 0 && !isRouted) || line.endsWith("/readyz"))
        yield ["an abort counts against no node", line];
    }
  }
  if (trouble.kind !== "one endpoint down") return;
  const calls = exchanges.filter(({ node, operations }) => node === 0 && operations.length > 0);
  const failedMs = Math.min(...calls.map((each) => each.failedMs ?? Number.POSITIVE_INFINITY));
  for (const { line, sentMs } of calls) {
    if (sentMs > failedMs && sentMs < failedMs + COOL_DOWN_MS)
      yield ["no call follows into a failed endpoint", `${line}, ${sentMs - failedMs} ms later`];
  }
}
