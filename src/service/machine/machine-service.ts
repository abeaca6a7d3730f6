/** What the service adds on a machine with several members. A single node runs none of it. */
import type { Clock } from "../../env/clock.ts";
import type { LocalChannel } from "../../env/local-channel.ts";
import type { Admission } from "../admission/admission.ts";
import type { ServiceDeps } from "../deps.ts";
import { Entry, type Running } from "../entry.ts";
import type { NamespaceLimiter } from "../namespace-limiter.ts";
import type { Operation } from "../operation.ts";
import type { ServiceParts } from "../parts.ts";
import { NOT_ADMITTED, type Refusal } from "../refusal.ts";
import type { StaleCache } from "../stale-cache.ts";
import { MachineCache } from "./machine-cache.ts";
import { MachineLayout } from "./machine-layout.ts";
import { MachineOperations } from "./machine-operations.ts";
import { HomeRouter } from "./machine-router.ts";

/** Readiness costs too much to be computed for each request. */
const READINESS_LIFE_MS = 100;

export interface MachineDeps {
  readonly localChannel: LocalChannel;
  /** As `/readyz` of this member alone. */
  readonly isReady: () => boolean;
}

export class MachineService {
  readonly router: HomeRouter;
  readonly staleCache: MachineCache;
  readonly layout: MachineLayout;
  /** A member that is not ready leaves its keys to those that are. */
  readonly isReady: () => boolean;
  /** For single operations, which have been relayed to their home member already, or cannot be. */
  readonly parts: ServiceParts;
  /** For the operations of batches. */
  readonly batchParts: ServiceParts;

  constructor(
    { localChannel, isReady }: MachineDeps,
    alone: ServiceParts,
    own: { staleCache: StaleCache; admission: Admission; limiter: NamespaceLimiter },
  ) {
    this.router = new HomeRouter(localChannel, alone.membership);
    this.staleCache = new MachineCache(alone, this.router, own.staleCache);
    this.layout = new MachineLayout(alone, localChannel);
    this.isReady = remembered(alone.env.clock, isReady);
    const entry = new MemberEntry(own.admission, own.limiter, alone);
    const parts = { ...alone, entry, staleCache: this.staleCache };
    const operations = new MachineOperations(parts, this.router, this.isReady);
    this.parts = { ...parts, resentAdds: operations.resentAdds };
    this.batchParts = operations.parts;
  }
}

/**
 * Counts the time that a request has spent between members against its timeout. The member that relayed a write tells
 * the client at the deadline that its outcome is unknown. The client may then write again, and a write that started
 * later than that would hide the new one.
 */
class MemberEntry extends Entry {
  readonly #timeoutMs: number;

  constructor(admission: Admission, limiter: NamespaceLimiter, deps: ServiceDeps) {
    super(admission, limiter);
    this.#timeoutMs = deps.requestTimeoutMs;
  }

  override run<Op extends Operation, Result>(
    operation: Op,
    parent: Running | null,
    work: (running: Running<Op>) => Result,
  ): Result | Refusal | Promise<Awaited<Result> | Refusal> {
    const given: Operation = operation;
    const relayMs = given.kind === "admin" ? undefined : given.client.relayMs?.();
    if (relayMs === undefined) return super.run(operation, parent, work);
    return super.run(operation, parent, (running) => {
      running.noteLookup(relayMs);
      if (running.leftMs(this.#timeoutMs) <= 0) throw NOT_ADMITTED;
      return work(running);
    });
  }
}

function remembered(clock: Clock, isReady: () => boolean): () => boolean {
  let untilMs = Number.NEGATIVE_INFINITY;
  let wasReady = false;
  return () => {
    const nowMs = clock.monotonicMs();
    if (nowMs < untilMs) return wasReady;
    untilMs = nowMs + READINESS_LIFE_MS;
    wasReady = isReady();
    return wasReady;
  };
}
