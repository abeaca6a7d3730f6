/** What a seed consists of: its calls, its clients' options, and what fails. */
import type { Batching } from "../../../src/client/contract/batching.ts";
import { type Pick, seededPick } from "../../support/client-calls.ts";
import { type Call, MIXES } from "./calls.ts";
import { LASTING } from "./lasting-calls.ts";

/** What a proxy can do to a request. The first four keep it from the node. */
export const FAULTS = [
  "refused",
  "521",
  "502",
  "silence",
  "504 after the node",
  "lost response",
  "broken body",
  "truncated body",
] as const;
export type Fault = (typeof FAULTS)[number];

export const REASONS = [
  "string",
  "null",
  "Error",
  "TimeoutError",
  "GyreError",
  "GyreConnectionError",
] as const;
export type Reason = (typeof REASONS)[number];

export type Trouble =
  | { readonly kind: "none" | "node's 500" | "aborts" | "short timeouts" | "large values" }
  /** One request of a marked call fails, and with it every call that shares the request. No call is hit twice. */
  | { readonly kind: "one failure"; readonly fault: Fault; readonly sparesReads: boolean }
  /** Every request to the first endpoint fails, or to any address. */
  | { readonly kind: "one endpoint down" | "all endpoints down"; readonly fault: Fault }
  /** The third node is away, and each key has two replicas. */
  | { readonly kind: "missed quorum"; readonly isSilent: boolean }
  | { readonly kind: "rate limit"; readonly perSecond: number };

/** `reader` may not write, and no node knows the token of `stranger`. */
export type User = "owner" | "reader" | "stranger";

export interface PlannedCall extends Call {
  /** Its index among the calls. */
  readonly id: number;
  readonly user: User;
  readonly inSession: boolean;
  /** Whether a trouble that concerns only some calls concerns this one. */
  readonly isMarked: boolean;
  readonly startMs: number;
  readonly timeoutMs: number;
  /** A negative delay aborts the signal before the call. */
  readonly abort?: { readonly afterMs: number; readonly reason: Reason };
}

export interface Scenario {
  readonly seed: number;
  readonly trouble: Trouble;
  readonly calls: readonly PlannedCall[];
  readonly endpoints: number;
  /** Of the ways that have few. */
  readonly connections: number;
  /** Of the way `backlog`. Where time is short, some seeds leave it to the client when a backlog needs batches. */
  readonly batching: Batching;
  readonly retries: number;
  /** Between a client and a node. */
  readonly oneWayMs: number;
  readonly hasTokens: boolean;
  readonly hasRouting: boolean;
  /** The clients have made calls before, and so know the kinds of the namespaces, and the owners. */
  readonly isWarm: boolean;
}

/** Seeds take these in turn, so that a few consecutive ones have them all. */
const TROUBLES: readonly Trouble["kind"][] = [
  "none",
  "one failure",
  "one endpoint down",
  "node's 500",
  "aborts",
  "one failure",
  "missed quorum",
  "short timeouts",
  "one failure",
  "rate limit",
  "one endpoint down",
  "aborts",
  "one failure",
  "all endpoints down",
  "large values",
];
export const TROUBLE_KINDS = [...new Set(TROUBLES)];

const CALLS = 20;
/** So many more are streams, watches or locks. */
const LASTING_CALLS = 2;
/** So long that no call may blame it for having waited. */
const AMPLE_TIMEOUT_MS = 60_000;
/** Under a fault that never ends, a lock then polls for its default wait of 30 s, which outlasts a lease. */
const HOPELESS_TIMEOUT_MS = 40_000;
const DEFAULT_TIMEOUT_MS = 10_000;

export function scenarioOf(seed: number): Scenario {
  const pick = seededPick(seed);
  const trouble = troubleOf(seed, pick);
  const { kind } = trouble;
  // A client that has seen only small values cannot know that the next ones are large.
  const isWarm = kind !== "large values" && pick([true, true, false]);
  const hasTokens = kind !== "large values" && pick([true, false, false]);
  const oneWayMs = kind === "short timeouts" ? 60 : pick([1, 5, 20]);
  const mix = mixOf(trouble, pick);
  const marks = pick([[true], [true, false, false]]);
  const hasSessions = kind !== "large values" && pick([true, false, false]);
  const calls = Array.from({ length: CALLS }, (_, id): PlannedCall => {
    const isMarked = pick(marks);
    const abort = { afterMs: pick([-1, 0, 1, 2, 3, 5, 9]) * oneWayMs, reason: pick(REASONS) };
    return {
      ...mix(pick, id),
      id,
      user: hasTokens ? pick(["owner", "owner", "owner", pick(["reader", "stranger"])]) : "owner",
      inSession: hasSessions && pick([true, false, false, false, false]),
      isMarked,
      startMs: isWarm ? pick([0, 0, 0, 0, 3 * oneWayMs]) : 0,
      timeoutMs: timeoutOf(trouble, pick),
      ...(kind === "aborts" && pick([true, false]) && { abort }),
    };
  });
  if (mix === MIXES.all) calls.push(...lastingCalls(seed, trouble, oneWayMs));
  const isTimeShort = kind === "short timeouts" || kind === "large values";
  const needsFailover = kind === "one endpoint down" || kind === "aborts";
  // Without retries a call neither waits for a rate limit nor leaves a dead endpoint.
  const needsRetries = kind === "rate limit" || kind === "one endpoint down";
  return {
    seed,
    trouble,
    calls,
    endpoints: needsFailover ? 2 : pick([1, 2]),
    connections: kind === "large values" ? 3 : pick([1, 2, 3]),
    batching: isTimeShort && seed % 2 === 0 ? "backlog" : "waiting",
    retries: pick([3, 3, 1, needsRetries ? 3 : 0]),
    oneWayMs,
    hasTokens,
    hasRouting: isWarm && pick([true, false, false]),
    isWarm,
  };
}

function lastingCalls(seed: number, trouble: Trouble, oneWayMs: number): PlannedCall[] {
  const pick = seededPick(-seed);
  const neverEnds = trouble.kind === "node's 500" || trouble.kind === "all endpoints down";
  const lastingMs = {
    lock: neverEnds ? HOPELESS_TIMEOUT_MS : AMPLE_TIMEOUT_MS,
    // Each of its attempts has the client's timeout.
    watch: AMPLE_TIMEOUT_MS,
  };
  return Array.from({ length: LASTING_CALLS }, (_, index) => {
    const id = CALLS + index;
    const call = pick(LASTING)(pick, id);
    const isAborted = trouble.kind === "aborts" && !call.lasting;
    return {
      ...call,
      id,
      user: "owner",
      inSession: false,
      isMarked: true,
      startMs: 0,
      timeoutMs: call.lasting ? lastingMs[call.lasting] : timeoutOf(trouble, pick),
      ...(isAborted && { abort: { afterMs: pick([0, 1, 2]) * oneWayMs, reason: pick(REASONS) } }),
    };
  });
}

function troubleOf(seed: number, pick: Pick): Trouble {
  const kind = TROUBLES[seed % TROUBLES.length] as Trouble["kind"];
  const round = Math.floor(seed / TROUBLES.length);
  // So that a few consecutive seeds have all faults too.
  const turn = TROUBLES.slice(0, seed % TROUBLES.length).filter((each) => each === kind).length;
  const turns = TROUBLES.filter((each) => each === kind).length;
  const inTurn = (faults: readonly Fault[]): Fault =>
    faults[(round * turns + turn) % faults.length] as Fault;
  switch (kind) {
    case "one failure":
      // A call that hangs keeps its connection, and so makes others time out. The outages have that.
      return {
        kind,
        fault: inTurn(FAULTS.filter((fault) => fault !== "silence")),
        sparesReads: pick([true, false]),
      };
    case "one endpoint down":
    case "all endpoints down":
      // A proxy that only damages bodies is not down.
      return { kind, fault: inTurn(FAULTS.filter((fault) => !fault.endsWith("body"))) };
    case "missed quorum":
      return { kind, isSilent: pick([true, false]) };
    case "rate limit":
      return { kind, perSecond: pick([3, 5, 10]) };
    default:
      return { kind };
  }
}

function mixOf({ kind }: Trouble, pick: Pick): (pick: Pick, id: number) => Call {
  if (kind === "large values") return MIXES.large;
  if (kind === "rate limit") return pick([MIXES.all, MIXES.uniform]);
  return pick([MIXES.all, MIXES.all, MIXES.all, MIXES.batchable]);
}

function timeoutOf(trouble: Trouble, pick: Pick): number {
  if (trouble.kind === "short timeouts") return pick([100, 200, 400, 800, 2_000]);
  const runsOut =
    trouble.kind === "large values" || ("fault" in trouble && trouble.fault === "silence");
  return runsOut ? DEFAULT_TIMEOUT_MS : AMPLE_TIMEOUT_MS;
}

/** The calls of all ways that write have keys of their own, in the same partitions. Those that read share theirs. */
export function keyOf(call: PlannedCall, index: number, way: string): string {
  if (call.isList) return `c${call.id}/${index}`;
  const odd = call.id % 5 === 0 ? " ü?&=%" : "";
  return `c${call.id}.${index}/${call.isRead ? "" : `<${way}>`}${odd}`;
}

/** The id of the call that has this key or prefix. */
export function callIdOf(key: string): number | undefined {
  const digits = /^c(\d+)/.exec(key)?.[1];
  return digits === undefined ? undefined : Number(digits);
}
