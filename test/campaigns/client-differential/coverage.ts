/** Counts what the seeds have reached. Without this, a client that never batched would pass every check. */
import { type Case, casesOf, isComparable, isShared } from "./checker.ts";
import { HAS_DISPATCHER } from "./dispatcher.ts";
import type { Exchange } from "./proxy.ts";
import type { SeedRecord, Way } from "./run.ts";
import { FAULTS, REASONS, TROUBLE_KINDS } from "./scenario.ts";

/** Seeds 1 to this reach all that is required. So must any run of at least `COVERING_SEEDS`. */
export const GATE_SEEDS = 45;
export const COVERING_SEEDS = 200;

const WAITING: readonly Way[] = ["waiting", "backlog", "coalesced and waiting"];
const BATCHING: readonly Way[] = ["backlog", "coalesced"];
const BATCHED_CALLS = ["get", "put", "delete", "update"];
const CALLS = [
  ...BATCHED_CALLS,
  ...["get if changed", "getMany", "getTogether", "list", "add", "add to a counter", "touch"],
  ...["getAndTouch", "take", "batch", "commit", "transact"],
  ...["put of a stream", "getStream", "locks of one key"],
  ...["gets of one key", "puts of one key", "adds to one key", "updates of one key"],
];
const CODES = [
  ...["bad_request", "unauthorized", "forbidden", "precondition_failed", "internal"],
  ...["quorum_not_reached", "http_502", "http_504", "connection", "timeout"],
];

const REQUIRED: readonly string[] = [
  ...WAITING.map((way) => `${way}: a call has waited`),
  ...BATCHING.flatMap((way) => [
    ...TROUBLE_KINDS.map((kind) => `${way}: a batch, with ${kind}`),
    ...BATCHED_CALLS.map((name) => `${way}: ${name} in a batch`),
    `${way}: a batch has missed the quorum for only some keys`,
    `${way}: a call is aborted in its batch`,
    `${way}: a fault of a batch is compared with the same alone`,
  ]),
  "coalesced and waiting: a batch, with none",
  "a batch, because single requests would be late",
  "backlog: an atomic write in a batch",
  ...[...FAULTS, "internal"].map((fault) => `a write in a batch has met: ${fault}`),
  ...CALLS.map((name) => `waited: ${name}`),
  ...CODES.map((code) => `error: ${code}`),
  ...REASONS.map((reason) => `aborted with: ${reason}`),
  ...["succeeded", "failed", "unknown"].map((kind) => `a write has met a fault, and ${kind}`),
  ...["aborted", "failed"].map((kind) => `never sent, and ${kind}`),
  ...["put of a stream", "getStream", "watch", "locks of one key"].map(
    (name) => `a fault has met: ${name}`,
  ),
  ...(HAS_DISPATCHER ? ["dispatcher: a fault is compared with the same alone"] : []),
  "a call in a session",
  "a request is rate-limited",
  "a request is routed to an owner",
];

export class Coverage {
  /** How many seeds have reached each. */
  readonly counts = new Map<string, number>();

  add(seed: SeedRecord): void {
    const [, alone = [], ...others] = seed.ways.map((way) => casesOf(seed, way));
    const reached = new Set([
      ...seed.ways.flatMap(({ way, exchanges }) =>
        exchanges.flatMap((exchange) => [...reachedByRequest(seed, way, exchange)]),
      ),
      ...others.flat().flatMap((each) => [...reachedByCall(seed, each, alone)]),
    ]);
    for (const fact of reached) this.counts.set(fact, (this.counts.get(fact) ?? 0) + 1);
  }

  missing(): readonly string[] {
    return REQUIRED.filter((fact) => !this.counts.has(fact));
  }
}

function* reachedByRequest({ scenario }: SeedRecord, way: Way, sent: Exchange): Generator<string> {
  const { operations, node, status } = sent;
  if (status === 429) yield "a request is rate-limited";
  if (node >= scenario.endpoints && operations.length > 0) yield "a request is routed to an owner";
  if (!isShared(sent)) return;
  yield `${way}: a batch, with ${scenario.trouble.kind}`;
  if (way === "backlog" && scenario.batching === "backlog")
    yield "a batch, because single requests would be late";
  for (const { met, isWrite } of operations)
    if (met && isWrite) yield `a write in a batch has met: ${met}`;
  const missed = operations.filter(({ met }) => met?.startsWith("quorum_not_reached"));
  if (missed.length > 0 && missed.length < operations.length)
    yield `${way}: a batch has missed the quorum for only some keys`;
}

function* reachedByCall(seed: SeedRecord, each: Case, alone: readonly Case[]): Generator<string> {
  const { way, call, requests, outcomes, history, startedMs, isBatched } = each;
  if (call.inSession) yield "a call in a session";
  else if ((requests[0]?.sentMs ?? 0) > startedMs) {
    yield `${way}: a call has waited`;
    yield `waited: ${call.name}`;
  }
  if (history) yield `a fault has met: ${call.name}`;
  if (way === "dispatcher" && isComparable(seed, each, alone[call.id] as Case))
    yield "dispatcher: a fault is compared with the same alone";
  if (isBatched) {
    yield `${way}: ${call.name} in a batch`;
    if (call.namespace === "atomic" && !call.isRead) yield `${way}: an atomic write in a batch`;
    if (isComparable(seed, each, alone[call.id] as Case))
      yield `${way}: a fault of a batch is compared with the same alone`;
  }
  for (const { kind, code } of outcomes) {
    if (code) yield `error: ${code}`;
    if (kind === "aborted") yield `aborted with: ${call.abort?.reason}`;
    if (kind === "aborted" && isBatched) yield `${way}: a call is aborted in its batch`;
    if (history && !call.isRead) yield `a write has met a fault, and ${kind}`;
    if (requests.length === 0) yield `never sent, and ${kind}`;
  }
}
