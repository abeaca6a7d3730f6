/** Clients for a server that may refuse, stall or drop them. transports.ts has their connections. */
import { setImmediate as nextTurn, setTimeout as pause } from "node:timers/promises";
import { IN_FLIGHT_MAX, type Transport, transportOf } from "./transports.ts";
import type { Workload } from "./workload.ts";

export interface Sample {
  /** The request's number. Requests of an open loop go to the ports round robin. */
  readonly n: number;
  /** Since the start of the run. */
  readonly dueMs: number;
  /** From the due time. */
  readonly tookMs: number;
  /** `late`: the client gave up. `unsent`: the generator could not keep up. */
  readonly outcome: "ok" | "error" | "late" | "lost" | "unsent";
}

export interface Run {
  readonly samples: Sample[];
  /** Counted in responses, with each item of a batch. */
  readonly problems: { indeterminate: number; notReady: number };
}

export interface Phase {
  readonly perSecond: number;
  readonly seconds: number;
}

interface InFlight {
  readonly n: number;
  readonly dueMs: number;
  readonly giveUp: () => void;
  readonly onEnd: (() => void) | undefined;
}

/** A generator that sent older requests would spend the clients' patience itself, and blame the server. */
const SEND_LAG_MAX_MS = 250;
/** A burst cannot leave in one instant. Between its slices, the finished handshakes get their requests. */
const BURST = { lagMaxMs: 1_000, slice: 200 } as const;
const SWEEP_MS = 20;

const emptyRun = (): Run => ({ samples: [], problems: { indeterminate: 0, notReady: 0 } });

/** One run at a time. Connections stay open between runs, until `close`. */
export class Clients {
  readonly #transport: Transport;
  readonly #portCount: number;
  readonly #patienceMs: number;
  /** In the order of their due times. */
  readonly #busy = new Set<InFlight>();
  #run = emptyRun();
  #startMs = 0;
  #next = 0;
  #onDrained: (() => void) | null = null;

  constructor(workload: Workload, patienceMs: number, keepsAlive = true) {
    this.#transport = transportOf(workload, keepsAlive);
    this.#portCount = workload.ports.length;
    this.#patienceMs = patienceMs;
  }

  /** Opens the connections of that many clients, spread over the ports. */
  async connect(count: number): Promise<this> {
    await this.#transport.connect(count);
    return this;
  }

  close(): void {
    this.#transport.close();
  }

  /** Each client sends its next request as soon as the last has ended, however it ended. They start over `rampMs`. */
  closedLoop(clients: number, seconds: number, rampMs = 0): Promise<Run> {
    return this.#measure(async () => {
      const endMs = this.#startMs + seconds * 1000;
      for (let i = 0; i < clients; i++) {
        const waitMs = this.#startMs + (rampMs * i) / clients - performance.now();
        if (waitMs >= 1) await pause(waitMs);
        const again = (): void => {
          const nowMs = performance.now();
          if (nowMs < endMs) this.#send(i, nowMs, again);
        };
        again();
      }
    });
  }

  /** Sends the next `count` requests, `clients` at a time. */
  send(count: number, clients: number): Promise<Run> {
    return this.#measure(async () => {
      const end = this.#next + count;
      for (let i = 0; i < clients; i++) {
        const again = (): void => {
          if (this.#next < end) this.#send(i, performance.now(), again);
        };
        again();
      }
    });
  }

  /** Requests fall due at fixed rates, whatever becomes of the earlier ones. */
  openLoop(...phases: readonly Phase[]): Promise<Run> {
    return this.#measure(async () => {
      let fromMs = this.#startMs;
      for (const { perSecond, seconds } of phases) {
        let nowMs = performance.now();
        for (let i = 0; i < perSecond * seconds; i++) {
          const dueMs = fromMs + (i * 1000) / perSecond;
          // The clock is read only after a pause, so that a generator that is behind still reads responses.
          while (dueMs > nowMs) {
            await pause(Math.max(1, dueMs - performance.now()));
            nowMs = performance.now();
          }
          this.#sendOrDrop(dueMs, SEND_LAG_MAX_MS);
        }
        fromMs += seconds * 1000;
      }
    });
  }

  /** All requests are due at the start. */
  burst(count: number): Promise<Run> {
    return this.#measure(async () => {
      for (let i = 1; i <= count; i++) {
        this.#sendOrDrop(this.#startMs, BURST.lagMaxMs);
        if (i % BURST.slice === 0) await nextTurn();
      }
    });
  }

  /** Resolves once every request has ended. */
  async #measure(start: () => Promise<void>): Promise<Run> {
    this.#run = emptyRun();
    this.#startMs = performance.now();
    const sweep = setInterval(() => this.#giveUp(), SWEEP_MS);
    await start();
    if (this.#busy.size > 0) {
      const { promise, resolve } = Promise.withResolvers<void>();
      this.#onDrained = resolve;
      await promise;
      this.#onDrained = null;
    }
    clearInterval(sweep);
    return this.#run;
  }

  #sendOrDrop(dueMs: number, lagMaxMs: number): void {
    const isBehind = performance.now() - dueMs > lagMaxMs;
    if (isBehind || this.#busy.size >= IN_FLIGHT_MAX) this.#record(this.#next++, dueMs, "unsent");
    else this.#send(this.#next, dueMs);
  }

  #send(slot: number, dueMs: number, onEnd?: () => void): void {
    const n = this.#next++;
    const giveUp = this.#transport.send(slot % this.#portCount, n, (outcome, problem) => {
      if (problem !== undefined) {
        const { problems } = this.#run;
        problems.indeterminate += problem.split('"indeterminate":true').length - 1;
        problems.notReady += problem.split('"code":"not_ready"').length - 1;
      }
      const isLate = outcome !== "lost" && performance.now() - dueMs > this.#patienceMs;
      this.#end(request, isLate ? "late" : outcome);
    });
    const request: InFlight = { n, dueMs, giveUp, onEnd };
    this.#busy.add(request);
  }

  #giveUp(): void {
    const oldestMs = performance.now() - this.#patienceMs;
    for (const request of this.#busy) {
      if (request.dueMs > oldestMs) return;
      request.giveUp();
      this.#end(request, "late");
    }
  }

  #end(request: InFlight, outcome: Sample["outcome"]): void {
    this.#busy.delete(request);
    this.#record(request.n, request.dueMs, outcome);
    request.onEnd?.();
    if (this.#busy.size === 0) this.#onDrained?.();
  }

  #record(n: number, dueMs: number, outcome: Sample["outcome"]): void {
    const tookMs = performance.now() - dueMs;
    this.#run.samples.push({ n, dueMs: dueMs - this.#startMs, tookMs, outcome });
  }
}
