/** Makes the calls of a scenario in every way, on one cluster, and records what happened. */
import {
  type BatchResult,
  type ClientOptions,
  createClient,
  type GyreClient,
  GyreConnectionError,
  GyreError,
} from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { BATCHING } from "../../../src/client/contract/batching.ts";
import { routing } from "../../../src/client/routing/routing.ts";
import { type Key, type Keys, NAMESPACES } from "./calls.ts";
import { HAS_DISPATCHER, installDispatcher } from "./dispatcher.ts";
import { Nodes, urlOf, type Wanted } from "./nodes.ts";
import { type Outcome, ofError, ofResult } from "./outcomes.ts";
import { type Exchange, FaultyProxy } from "./proxy.ts";
import {
  callIdOf,
  keyOf,
  type PlannedCall,
  type Reason,
  type Scenario,
  type User,
} from "./scenario.ts";

const UNBOUNDED = Number.POSITIVE_INFINITY;

/** The options of each way's clients. Nothing fails for `reference`, which shows what a call should do. */
const WAYS = {
  reference: () => ({ connections: UNBOUNDED }),
  alone: () => ({ connections: UNBOUNDED }),
  waiting: ({ connections }) => ({ connections }),
  backlog: ({ connections, batching }) => ({ connections, [BATCHING]: batching }),
  coalesced: () => ({ coalesce }),
  "coalesced and waiting": ({ connections }) => ({ connections, coalesce }),
  dispatcher: () => ({ connections: UNBOUNDED }),
} satisfies Record<string, (scenario: Scenario) => Partial<ClientOptions>>;
export type Way = keyof typeof WAYS;
const WAY_NAMES = (Object.keys(WAYS) as Way[]).filter(
  (way) => way !== "dispatcher" || HAS_DISPATCHER,
);

export interface CallRecord {
  readonly startedMs: number;
  /** One for each part. */
  readonly outcomes: readonly Outcome[];
  /** The client has altered the reason of its signal. */
  readonly isReasonAltered: boolean;
}

export interface WayRecord {
  readonly way: Way;
  readonly calls: readonly CallRecord[];
  readonly exchanges: readonly Exchange[];
}

export interface SeedRecord {
  readonly scenario: Scenario;
  /** The first is the reference. */
  readonly ways: readonly WayRecord[];
  /** The keys of the reference, before its calls. */
  readonly before: ReadonlyMap<string, BatchResult>;
  /** The keys that any way may have written. */
  readonly after: ReadonlyMap<string, BatchResult>;
  readonly acknowledged: ReadonlyMap<string, number>;
  readonly tokens: ReadonlyMap<User, string>;
}

/** Each namespace has one, for the warm-up. */
const WARM_KEYS: readonly Wanted[] = NAMESPACES.map((namespace) => ({
  namespace,
  name: `warm/${namespace}`,
  initial: "number",
  number: 1,
}));
/** For the nodes to see each other again, and to finish what the third has missed. */
const RECOVERY_MS = 12_000;

export function runScenario(scenario: Scenario): Promise<SeedRecord> {
  const nodes = new Nodes(scenario);
  return nodes.run(async () => {
    const writes = scenario.calls.filter(({ isRead }) => !isRead);
    const reads = scenario.calls.filter(({ isRead }) => isRead);
    const written = WAY_NAMES.flatMap((way) => wantedBy(writes, way));
    const keys = await nodes.fill([...WARM_KEYS, ...wantedBy(reads, "reference"), ...written]);
    const before = await nodes.read(wantedBy(writes, "reference"));
    nodes.acknowledged.clear();
    const [reference, ...others] = WAY_NAMES.map((way) => new Runner(nodes, scenario, way, keys));
    using _ = { [Symbol.dispose]: () => others.at(-1)?.restoreDispatcher?.() };
    if (scenario.isWarm) await Promise.all(others.map((runner) => runner.warmUp()));
    const ways = [await (reference as Runner).run(), ...(await inTrouble(nodes, scenario, others))];
    const { acknowledged, tokens } = nodes;
    return { scenario, ways, before, after: await nodes.read(written), acknowledged, tokens };
  });
}

function wantedBy(calls: readonly PlannedCall[], way: Way): Wanted[] {
  return calls.flatMap((call) =>
    call.initial.map((initial, index) => ({
      namespace: call.namespace,
      name: keyOf(call, index, way),
      initial,
      number: 100 + 10 * call.id + index,
    })),
  );
}

/** Sets up what fails at the nodes. The ways run at the same time, so that they meet the nodes in the same state. */
async function inTrouble(
  nodes: Nodes,
  { trouble, calls }: Scenario,
  runners: readonly Runner[],
): Promise<readonly WayRecord[]> {
  const runAll = (): Promise<WayRecord[]> => Promise.all(runners.map((runner) => runner.run()));
  if (trouble.kind === "node's 500")
    nodes.isBroken = (key) => calls[callIdOf(key) ?? -1]?.isMarked === true;
  if (trouble.kind === "missed quorum") {
    nodes.setThirdNode(trouble.isSilent ? "silent" : "down");
    const records = await runAll();
    nodes.setThirdNode("up");
    await nodes.sleep(RECOVERY_MS);
    return records;
  }
  if (trouble.kind !== "rate limit") return await runAll();
  // Together they would use up each other's limit.
  const records: WayRecord[] = [];
  await nodes.setRateLimit(trouble.perSecond);
  for (const runner of runners) records.push(await runner.run());
  await nodes.setRateLimit(null);
  return records;
}

/** The clients of one way. They share their connections, as those of one process do. */
class Runner {
  readonly restoreDispatcher: (() => void) | undefined;
  readonly #nodes: Nodes;
  readonly #scenario: Scenario;
  readonly #way: Way;
  readonly #keys: ReadonlyMap<string, Key>;
  readonly #proxy: FaultyProxy;
  readonly #clients = new Map<User, { readonly plain: GyreClient; readonly session: GyreClient }>();

  constructor(nodes: Nodes, scenario: Scenario, way: Way, keys: ReadonlyMap<string, Key>) {
    this.#nodes = nodes;
    this.#scenario = scenario;
    this.#way = way;
    this.#keys = keys;
    this.#proxy = new FaultyProxy(nodes, scenario);
    const world = nodes.worldOf(this.#proxy.fetch);
    const { fetch, sendsOnce, ...time } = world;
    if (way === "dispatcher") this.restoreDispatcher = installDispatcher(this.#proxy.fetch);
    const options: ClientOptions = {
      endpoints: Array.from({ length: scenario.endpoints }, (_, node) => urlOf(node)),
      retries: scenario.retries,
      routing: scenario.hasRouting && routing,
      world: way === "dispatcher" ? time : world,
      ...WAYS[way](scenario),
    };
    for (const user of new Set<User>(["owner", ...scenario.calls.map((call) => call.user)])) {
      const plain = createClient({ ...options, token: nodes.tokens.get(user) });
      this.#clients.set(user, { plain, session: plain.session() });
    }
  }

  /** With routing, the first round fetches the owners, and the second confirms their addresses. */
  async warmUp(): Promise<void> {
    const { hasRouting, oneWayMs } = this.#scenario;
    const { plain } = this.#clientsOf("owner");
    // Otherwise the time of a response would decide whether a later write is known to be atomic, and so retried.
    for (const [user, clients] of this.#clients)
      if (user !== "stranger") await clients.plain.get("warm/atomic", { namespace: "atomic" });
    if (!hasRouting) return;
    await plain.get("warm/plain", { namespace: "plain" });
    await this.#nodes.sleep(4 * oneWayMs);
    const keys = Array.from({ length: 6 }, (_, index) => `warm${index}`);
    await plain.batch(
      keys.map((key) => ({ op: "get", key })),
      { namespace: "plain" },
    );
    await this.#nodes.sleep(4 * oneWayMs);
  }

  async run(): Promise<WayRecord> {
    const way = this.#way;
    const proxy = this.#proxy;
    // Every call that is hit in another way can then be compared with one that was hit alone.
    if (way !== "reference") proxy.arm(way === "alone" ? "all calls" : "marked calls");
    const startsMs = new Set(this.#scenario.calls.map(({ startMs }) => startMs));
    const starts = new Map([...startsMs].map((startMs) => [startMs, this.#nodes.sleep(startMs)]));
    const calls = await Promise.all(
      this.#scenario.calls.map(async (call) => {
        await starts.get(call.startMs);
        return await this.#call(call);
      }),
    );
    // This shows which endpoint the client prefers now.
    if (this.#scenario.trouble.kind === "aborts")
      await this.#clientsOf("owner").plain.listPage({ namespace: "plain", prefix: "warm/" });
    // A request that is sent after the end of its call must have time to show.
    do await this.#nodes.sleep(4 * this.#scenario.oneWayMs);
    while (proxy.open > 0);
    return { way, calls, exchanges: proxy.exchanges };
  }

  async #call(call: PlannedCall): Promise<CallRecord> {
    const nodes = this.#nodes;
    const isReference = this.#way === "reference";
    const abort = isReference ? undefined : call.abort;
    const controller = new AbortController();
    const reason = abort && reasonOf(abort.reason);
    const fingerprint = fingerprintOf(reason);
    if (abort && abort.afterMs < 0) controller.abort(reason);
    else if (abort) nodes.after(abort.afterMs, () => controller.abort(reason));
    const options = {
      namespace: call.namespace,
      timeoutMs: isReference ? undefined : call.timeoutMs,
      signal: abort && controller.signal,
    };
    const keys = call.initial.map((_, index) => this.#keys.get(keyOf(call, index, this.#way)));
    const { plain, session } = this.#clientsOf(call.user);
    const startedMs = nodes.nowMs();
    const parts = call.run(call.inSession ? session : plain, keys as unknown as Keys, options);
    const outcomes = await Promise.all(
      parts.map((part) =>
        part.then(
          (result) => ofResult(result, nodes.nowMs()),
          (error): Outcome =>
            controller.signal.aborted && error === reason
              ? { kind: "aborted", text: "aborted", endedMs: nodes.nowMs() }
              : ofError(error, nodes.nowMs()),
        ),
      ),
    );
    return { startedMs, outcomes, isReasonAltered: fingerprintOf(reason) !== fingerprint };
  }

  #clientsOf(user: User): { readonly plain: GyreClient; readonly session: GyreClient } {
    const clients = this.#clients.get(user);
    if (clients === undefined) throw new Error(`No client for ${user}`);
    return clients;
  }
}

/** The client's errors are those of a call to the same endpoint, and would count against it if they were its own. */
function reasonOf(reason: Reason): unknown {
  const endpoint = urlOf(0);
  switch (reason) {
    case "string":
      return "no longer needed";
    case "null":
      return null;
    case "Error":
      return new Error("No longer needed");
    case "TimeoutError":
      return new DOMException("The caller's own timeout", "TimeoutError");
    case "GyreError":
      return new GyreError({ status: 502, headers: new Headers(), endpoint }, {});
    case "GyreConnectionError":
      return new GyreConnectionError(endpoint, { cause: new Error("socket hang up") });
  }
}

function fingerprintOf(reason: unknown): string {
  return reason instanceof Error ? JSON.stringify([reason.message, { ...reason }]) : "";
}
