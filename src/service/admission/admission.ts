/** Admission control: decides when the work of clients starts (docs/internals/admission.md). */
import type { Caller } from "../../core/access/fair-shares.ts";
import {
  ADMISSION_FINISH_PERCENT,
  ADMISSION_LIMIT_UNITS,
  ADMISSION_WAIT_MIN_PERCENT,
} from "../../core/base/limits.ts";
import type { Metric } from "../../core/base/metrics.ts";
import type { DeadlineClock } from "../../env/clock.ts";
import { AdmissionMetrics, OTHER } from "./admission-metrics.ts";
import { ConcurrencyLimit, Ticket } from "./concurrency-limit.ts";
import type { Client, Tenant, Work } from "./tenant.ts";
import { timeoutFor } from "./timeout.ts";
import { WORK_CLASSES, type WorkClass } from "./work-classes.ts";

/** A shorter wait is the work of the peers or of the disk, which the lowest limit covers. */
const NEAR_MS = 2;
/** A put with a condition takes up to three round trips: to its coordinator, to read, and to write. */
const ROUND_TRIPS = 3;
/** Idle tenants are forgotten whenever this many new ones have been seen. */
const TENANTS_PER_SWEEP = 4096;

/** What the node knows of the time that operations spend without using the processor. */
export interface AdmissionSignals {
  /** The round trip to the farthest peer, without queueing. */
  readonly distanceMs: () => number;
  /** How long an fsync takes here. */
  readonly syncMs: () => number;
  /** Writes have outrun the disk. */
  readonly isBacklogged: () => boolean;
}

export interface AdmissionOptions extends AdmissionSignals {
  readonly clock: DeadlineClock;
  readonly requestTimeoutMs: number;
  readonly hasNamespace: (name: string) => boolean;
  /** ADMISSION_LIMIT_UNITS unless given. */
  readonly limitUnits?: (() => number) | undefined;
}

/** The namespace is as the caller named it. */
export interface AdmissionDemand extends Caller, Work {
  readonly workClass: WorkClass;
  /** It continues work that has started. */
  readonly isContinuation: boolean;
  /** It queues for upload memory instead, which has no deadline. It counts here once its value is received. */
  readonly isUpload?: boolean;
  readonly client: Patience;
}

export interface Patience extends Client {
  /** How long from now the work may still start. Absent for a request, which has the node's timeout. */
  waitMaxMs?(): number;
}

export class Admission {
  readonly #options: AdmissionOptions;
  readonly #metrics = new AdmissionMetrics();
  readonly #limits: Readonly<Record<WorkClass, ConcurrencyLimit>>;
  #newTenants = 0;

  constructor(options: AdmissionOptions) {
    this.#options = options;
    this.#limits = byWorkClass((workClass) => this.#createLimit(workClass));
  }

  /** A promise only if the work must wait. Null refuses it. The caller must release the ticket. */
  enter(demand: AdmissionDemand): Ticket | null | Promise<Ticket | null> {
    const { workClass, client, isContinuation } = demand;
    const limit = this.#limits[workClass];
    const tenant = limit.shares.find(demand) ?? this.#addTenant(limit, demand);
    if (demand.isUpload === true) return new Ticket(limit, tenant, demand.cost, 0, false);
    const ticket = limit.tryStart(tenant, demand);
    if (ticket !== null) return ticket;
    if (!isContinuation && tenant.queue.shed(this.#options.clock.monotonicMs())) {
      this.noteRefused(tenant.namespace.name);
      return null;
    }
    const waitMaxMs = client.waitMaxMs?.() ?? this.#waitMaxMs(workClass, client);
    return limit.wait(tenant, demand, { client, isContinuation, waitMaxMs });
  }

  /** Counts a refusal for overload outside a queue. REQUIRES: the namespace exists, or is OTHER. */
  noteRefused(namespace: string): void {
    this.#metrics.note(namespace, "expired", 0);
  }

  /** Refuses all that wait, so that none starts on a node that has stopped. */
  clear(): void {
    for (const limit of Object.values(this.#limits)) limit.clear();
  }

  collect(): readonly Metric[] {
    const waiting = Object.entries(this.#limits).map(
      ([workClass, { waiters }]): Metric => ({
        name: "gyre_admission_waiting",
        help: "Operations that wait to start.",
        type: "gauge",
        labels: { lane: workClass },
        value: waiters,
      }),
    );
    return [...waiting, ...this.#metrics.collect()];
  }

  #createLimit(workClass: WorkClass): ConcurrencyLimit {
    const { clock, isBacklogged, limitUnits: units = () => ADMISSION_LIMIT_UNITS } = this.#options;
    const { unitsPerMs, unitsMax, stuckMs } = WORK_CLASSES[workClass];
    return new ConcurrencyLimit({
      clock,
      units,
      measure: () => {
        const idleMs = this.#idleMs(workClass);
        const extraUnits = Math.min(unitsMax - ADMISSION_LIMIT_UNITS, unitsPerMs * idleMs);
        return {
          extraUnits: (extraUnits * units()) / ADMISSION_LIMIT_UNITS,
          stuckMs: stuckMs + ROUND_TRIPS * idleMs,
        };
      },
      isHeldBack: workClass === "write" ? isBacklogged : () => false,
      onWaited: (namespace, outcome, ms) => this.#metrics.note(namespace, outcome, ms),
    });
  }

  /** How long one round of an operation only waits. A write may wait for a running fsync, and then for its own. */
  #idleMs(workClass: WorkClass): number {
    const { distanceMs, syncMs } = this.#options;
    // A busy event loop sees the end of an fsync late. A limit that grew with that would make the loop busier still.
    const busyMs = 2 * this.#limits[workClass].lagMs;
    const diskMs = WORK_CLASSES[workClass].syncs ? 2 * Math.max(0, syncMs() - busyMs - NEAR_MS) : 0;
    return Math.max(0, distanceMs() - NEAR_MS) + diskMs;
  }

  /** A write that started with less time left would risk an unknown outcome. */
  #waitMaxMs(workClass: WorkClass, client: Client): number {
    const timeoutMs = timeoutFor(client, this.#options.requestTimeoutMs);
    const finishMs =
      (timeoutMs * ADMISSION_FINISH_PERCENT) / 100 + ROUND_TRIPS * this.#idleMs(workClass);
    return Math.max(timeoutMs - finishMs, (timeoutMs * ADMISSION_WAIT_MIN_PERCENT) / 100);
  }

  #addTenant({ shares }: ConcurrencyLimit, { namespace, tokenId }: Caller): Tenant<Ticket> {
    if (++this.#newTenants > TENANTS_PER_SWEEP) this.#forgetIdle();
    // Otherwise a client could get any number of shares by making up names.
    const name = this.#options.hasNamespace(namespace) ? namespace : OTHER;
    return shares.tenantOf({ namespace: name, tokenId });
  }

  #forgetIdle(): void {
    this.#newTenants = 0;
    for (const { shares } of Object.values(this.#limits)) {
      for (const tenant of shares.all()) shares.forgetIfIdle(tenant);
    }
  }
}

function byWorkClass<Value>(make: (workClass: WorkClass) => Value): Record<WorkClass, Value> {
  const workClasses = Object.keys(WORK_CLASSES) as WorkClass[];
  return Object.fromEntries(workClasses.map((workClass) => [workClass, make(workClass)])) as Record<
    WorkClass,
    Value
  >;
}
