/** A ReplicationCluster whose namespace has transactions, and whose nodes' steps a test can intercept. */
import type { AtomicOperation } from "../../src/core/atomic/apply.ts";
import type { RetryId } from "../../src/core/atomic/operations.ts";
import type { Pending } from "../../src/core/intents/attempt.ts";
import type { JobOutcome } from "../../src/replication/atomic/job.ts";
import type { Counters } from "../../src/replication/replica/metrics.ts";
import type { GetFound } from "../../src/replication/replica/requests.ts";
import type {
  TransactionOperation,
  TransactOutcome,
  TransactRequest,
} from "../../src/replication/replica/transaction-requests.ts";
import { ReplicationCluster } from "./replication-cluster.ts";

type Terms = Partial<Omit<TransactionOperation, "key" | "change">>;

/** `step` is the name of a step or "get", and `run` sends it. */
export type Interceptor = (
  step: string,
  key: string,
  run: () => Promise<JobOutcome>,
) => Promise<JobOutcome>;

/** What an interceptor returns for a step that never ends, as at a dead coordinator. */
export const NEVER = new Promise<never>(() => undefined);

export function laneOf(name: string): RetryId {
  return { lane: name.padEnd(16), sequence: 0, digest: "d".repeat(16), issuedMs: null };
}

function textOf({ chosen }: GetFound): string | null {
  const value = chosen[0]?.value;
  return value instanceof Uint8Array ? new TextDecoder().decode(value) : null;
}

export class TransactionCluster extends ReplicationCluster {
  constructor(nodes = 3) {
    super(new Array<string>(nodes).fill("eu"), 3, { kind: { kind: "atomic", transactions: true } });
  }

  add(key: string, by: number, min: number | null = null): TransactionOperation {
    return this.#operation(key, { op: "add", by, min, max: null, expiresAtMs: 0 });
  }

  set(key: string, text: string, terms: Terms = {}): TransactionOperation {
    const value = new TextEncoder().encode(text);
    const put = { op: "put", value, contentType: "", metadata: "", expiresAtMs: 0 } as const;
    return this.#operation(key, put, terms);
  }

  check(key: string, terms: Terms): TransactionOperation {
    return this.#operation(key, { op: "check" }, terms);
  }

  begin(
    at: number,
    operations: readonly TransactionOperation[],
    options: Partial<TransactRequest> = {},
  ): Promise<TransactOutcome> {
    const request = { namespace: this.namespace, operations, timeoutMs: 5_000, ...options };
    return this.node(at).coordinator.transact(request);
  }

  transact(...request: Parameters<TransactionCluster["begin"]>): Promise<TransactOutcome> {
    return this.settle(this.begin(...request));
  }

  /** The keys' values from one read, or the status of its failure. */
  async together(at: number, ...names: string[]): Promise<(string | null)[] | string> {
    const keys = names.map((name) => this.key(name));
    const request = { namespace: this.namespace, keys, timeoutMs: 5_000 };
    const outcome = await this.node(at).coordinator.getTogether(request);
    return outcome.status === "ok" ? outcome.found.map(textOf) : outcome.status;
  }

  async text(at: number, key: string): Promise<string | null> {
    const outcome = await this.get(at, key);
    return outcome.status === "ok" ? textOf(outcome) : outcome.status;
  }

  /** The key's intent and decisions, read without resolving them. */
  async pending(at: number, key: string): Promise<Pending | undefined> {
    const { intents } = this.node(at).coordinator.atomic;
    const read = await this.settle(intents.read(this.key(key), intents.afterwards()));
    if (read.status !== "decided") throw new Error(`Cannot read ${key}: ${read.status}`);
    return read.result.pending;
  }

  /** Sees each step and queued get that the node sends for a transaction or an intent. */
  intercept(at: number, interceptor: Interceptor): void {
    const { atomic } = this.node(at).coordinator;
    const run = atomic.run.bind(atomic);
    atomic.run = (request) =>
      "takesTerms" in request
        ? interceptor(nameOf(request.operation), request.key.text, () => run(request))
        : run(request);
  }

  total(name: keyof Counters): number {
    return this.nodes.reduce((sum, { replication }) => sum + replication.counters[name], 0);
  }

  pass(ms: number): Promise<void> {
    return this.clock.run(this.clock.monotonicMs() + ms);
  }

  #operation(
    key: string,
    change: TransactionOperation["change"],
    terms: Terms = {},
  ): TransactionOperation {
    const none = { ifMatch: null, ifNoneMatch: null, seenRevision: null, ttlMs: 0 };
    return { key: this.key(key), change, ...none, ...terms };
  }
}

function nameOf(operation: AtomicOperation): string {
  return "step" in operation ? operation.step : operation.change.op;
}
