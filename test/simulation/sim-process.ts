/** One process of a node: the state that a kill destroys. The disk and the identity outlive it (sim-node.ts). */
import type { PeerHandler } from "../../src/env/transport.ts";
import type { GyreNode } from "../../src/node.ts";
import { NodeClock, type VirtualClock } from "../support/virtual-clock.ts";
import type { SeededRandom } from "./seeded-random.ts";

/** Where in its next turn an armed process dies. */
export type CrashPoint =
  "before-commit-of-dot" | "before-commit-of-row" | "after-commit" | "after-send";

export const CRASH_POINTS: readonly CrashPoint[] = [
  "before-commit-of-dot",
  "before-commit-of-row",
  "after-commit",
  "after-send",
];

/** Unwinds the stack of a process that has ended itself for a reason that the world expects. */
export class ProcessExit extends Error {}

export interface ProcessParts {
  readonly index: number;
  readonly clock: VirtualClock;
  readonly random: SeededRandom;
  readonly wallOffsetMs: number;
  readonly driftPpm: number;
  /** Messages that arrive within this time are handled in one turn of the event loop. */
  readonly turnMs: number;
  /** Called when the armed point is reached; it must kill the process. */
  readonly onCrashPoint: (point: CrashPoint) => void;
  /** True if the open commit batch holds a write. A crash at other times would test nothing. */
  readonly hasUncommitted: (what: "dot" | "row") => boolean;
}

export class SimProcess {
  readonly index: number;
  readonly clock: NodeClock;
  alive = true;
  /** False once an orderly stop has closed its port. */
  acceptsPeers = true;
  node: GyreNode | null = null;
  onStall: () => void = () => undefined;
  readonly #parts: ProcessParts;
  readonly #inbox: (() => void)[] = [];
  #armed: CrashPoint | null = null;
  #sendsLeft = 0;
  #stalledUntilMs = 0;

  constructor(parts: ProcessParts) {
    this.index = parts.index;
    this.#parts = parts;
    this.clock = new TurnClock(parts.clock, parts.wallOffsetMs, parts.driftPpm, (act) =>
      this.#endTurn(act),
    );
  }

  get peer(): PeerHandler {
    const { node } = this;
    if (node === null) throw new Error("A process that has not started was called");
    return node.peer;
  }

  /** Runs `act` in a turn of this process, with all else that arrives at about the same time. */
  deliver(act: () => void): void {
    const { clock, random, turnMs } = this.#parts;
    if (turnMs === 0) {
      this.clock.after(0, act);
      return;
    }
    this.#inbox.push(() => {
      if (this.alive) act();
    });
    if (this.#inbox.length > 1) return;
    this.clock.afterPlainly(random.between(0, turnMs), () =>
      clock.inOneTurn(this.#inbox.splice(0)),
    );
  }

  /** The next time the process reaches the point it dies there. */
  arm(point: CrashPoint, sends = 1): void {
    this.#armed = point;
    this.#sendsLeft = sends;
  }

  disarm(): void {
    this.#armed = null;
  }

  /** Called by the network after this process sends a message. */
  sent(): void {
    if (this.#armed !== "after-send" || --this.#sendsLeft > 0) return;
    this.#crash("after-send");
  }

  /** Pauses the process, as a long garbage collection or a suspended machine would. */
  stall(durationMs: number): void {
    const nowMs = this.clock.monotonicMs();
    this.#stalledUntilMs = Math.max(this.#stalledUntilMs, nowMs + durationMs);
    this.clock.stall(this.#stalledUntilMs - nowMs);
    this.onStall();
  }

  /** Runs `act` once the process has run for `durationMs` without a stall, unless it dies first. */
  afterRunning(durationMs: number, act: () => void): void {
    const check = (): void => {
      const leftMs = this.#stalledUntilMs + durationMs - this.clock.monotonicMs();
      if (leftMs >= 1) this.clock.afterPlainly(leftMs, check);
      else act();
    };
    this.clock.afterPlainly(durationMs, check);
  }

  kill(): void {
    this.alive = false;
    this.clock.kill();
  }

  /** Runs the commit at the end of a turn. An armed process crashes just before or just after it. */
  #endTurn(act: () => void): void {
    const armed = this.#armed;
    if (armed === null || armed === "after-send") {
      act();
      return;
    }
    const isReached = this.#parts.hasUncommitted(armed === "before-commit-of-dot" ? "dot" : "row");
    if (isReached && armed !== "after-commit") this.#crash(armed);
    if (!this.alive) return;
    act();
    // The write is durable, but no peer or client has been notified.
    if (isReached && this.alive) this.#crash(armed);
  }

  #crash(point: CrashPoint): void {
    this.#armed = null;
    this.#parts.onCrashPoint(point);
  }
}

/** Intercepts the end of each turn, where commits happen and a crash hurts most. */
class TurnClock extends NodeClock {
  readonly #endTurn: (act: () => void) => void;

  constructor(
    clock: VirtualClock,
    wallOffsetMs: number,
    driftPpm: number,
    endTurn: (act: () => void) => void,
  ) {
    super(clock, wallOffsetMs, driftPpm);
    this.#endTurn = endTurn;
  }

  override endOfTurn(act: () => void): void {
    super.endOfTurn(() => {
      try {
        this.#endTurn(act);
      } catch (error) {
        if (!(error instanceof ProcessExit)) throw error;
      }
    });
  }
}
