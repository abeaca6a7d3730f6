/** Tracks client operations in flight, and checks their responses in an order that is the same on every runtime. */

import type { Env } from "../../src/env/env.ts";
import { digest128 } from "../../src/service/value-intake.ts";
import { type Condition, idempotencyKeyOf, type Op, type OpKind } from "./history.ts";
import type { KeyState } from "./key-state.ts";
import { simCrypto } from "./sim-crypto.ts";
import type { SimProcess } from "./sim-process.ts";
import type { Terms } from "./terms.ts";
import type { World } from "./world.ts";

/** Inspects a response as soon as it arrives. Returns the remaining checks, which run in order of operation id. */
export type Judge = (response: Response, body: string) => () => void;

interface Attempt {
  readonly at?: number;
  /** It puts a large value. */
  readonly isUpload?: boolean;
  readonly onSilence?: () => boolean;
}

/** A client gives up this long after the node's own deadline. */
const GRACE_MS = 1_000;
/** In request timeouts. A large value waits in a queue, and then has a deadline for each piece. */
const PIECES_GRACE = 8;
/** An upload's deadline begins when its value is delivered, or has stalled: 30 s, after a lost push and a lost poll. */
const DELIVERY_MS = 45_000;

export class Calls {
  readonly #world: World;
  /** By operation id: the callback for when the client gives up. */
  readonly #onGivenUp = new Map<number, () => void>();
  /** Responses that arrived at the current virtual instant. */
  #finished: { readonly order: number; readonly act: () => void }[] = [];
  #open = 0;
  /** Requests that a process has got and not answered, even if their clients have given up. */
  readonly #underWay = new Set<{ readonly process: SimProcess }>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Operations that have been neither answered nor given up, and requests that a running node has not answered. */
  get open(): number {
    return this.#open + [...this.#underWay].filter(({ process }) => process.alive).length;
  }

  /** Runs `act` if the operation never gets a response. */
  onGivenUp(op: Op, act: () => void): void {
    this.#onGivenUp.set(op.id, act);
  }

  begin(begun: {
    readonly kind: OpKind;
    readonly key: KeyState;
    readonly node: number;
    readonly terms: Terms;
    readonly seen?: ReadonlySet<number> | null;
    readonly condition?: Condition;
  }): Op {
    const { kind, key, node, terms, seen = null, condition = "none" } = begun;
    const { ledger, trace, nowMs } = this.#world;
    this.#world.losses.judge();
    const op: Op = {
      id: ledger.ops.length,
      kind,
      key: key.name,
      node,
      startMs: nowMs,
      terms: terms.query,
      seen,
      condition,
      matched: [],
      ttlMs: 0,
      needed: terms.needed,
      strict: terms.strict,
      mark: key.strong.length,
      endMs: 0,
      status: "pending",
      httpStatus: 0,
      past: null,
      acks: 0,
      fallbacks: 0,
      repeats: 0,
    };
    ledger.ops.push(op);
    this.#open++;
    trace.add(
      nowMs,
      `op ${op.id} ${kind} ${key.name} at ${node} ${terms.query} seen=${seen?.size ?? "-"}`,
    );
    if (kind === "delete") {
      const env = { crypto: simCrypto } as Partial<Env> as Env;
      const digest = digest128(env, new TextEncoder().encode(idempotencyKeyOf(op.id)));
      ledger.registerDigest(digest, op.id);
    }
    return op;
  }

  close(op: Op, status: Op["status"], httpStatus: number, detail: number): void {
    if (op.status !== "pending") return;
    op.status = status;
    op.httpStatus = httpStatus;
    op.endMs = this.#world.nowMs;
    this.#open--;
    this.#onGivenUp.delete(op.id);
    this.#world.trace.add(op.endMs, `op ${op.id} ${status} ${httpStatus} ${detail}`);
  }

  giveUp(ops: readonly Op[]): void {
    for (const op of ops) {
      const givenUp = this.#onGivenUp.get(op.id);
      this.close(op, "info", 0, 0);
      givenUp?.();
    }
  }

  /** Sends the request to node `at`. After a timeout `onSilence` may retry, and returns true if it does. */
  call(ops: readonly Op[], request: Request, judge: Judge, attempt: Attempt = {}): void {
    const first = ops[0] as Op;
    const { repeats } = first;
    const world = this.#world;
    const limitMs = this.#limitMs + (attempt.isUpload === true ? DELIVERY_MS : 0);
    world.clock.after(limitMs, () => {
      if (first.status !== "pending" || first.repeats !== repeats) return;
      if (attempt.onSilence?.() !== true) this.giveUp(ops);
    });
    const deliver = (): void => {
      const { process } = world.node(attempt.at ?? first.node);
      if (process === null) return;
      const taken = { process };
      this.#underWay.add(taken);
      process.afterRunning(limitMs, () => {
        if (!this.#underWay.delete(taken)) return;
        const what = `${first.kind} ${first.id} (${first.terms})`;
        world.violate("honest-responses", `${what} got no response in time`);
      });
      process.deliver(() => this.#run(ops, repeats, taken, request, judge));
    };
    if (world.network.proxy?.holds("client request", deliver) === true) {
      world.trace.add(world.nowMs, `op ${first.id} is held`);
    } else deliver();
  }

  /** By then a node that was neither killed nor stalled has responded. */
  get #limitMs(): number {
    const { workload, requestTimeoutMs } = this.#world.options;
    return (workload.valuesInFiles > 0 ? PIECES_GRACE : 1) * requestTimeoutMs + GRACE_MS;
  }

  #run(
    ops: readonly Op[],
    attempt: number,
    taken: { readonly process: SimProcess },
    request: Request,
    judge: Judge,
  ): void {
    const op = ops[0] as Op;
    const { process } = taken;
    if (process.node === null) return;
    for (const { id } of ops) this.#world.channels?.writes.arrived(id, process.index);
    const run = async (): Promise<void> => {
      const response = await this.#world.fetch(process, request);
      const body = await this.#bodyOf(response);
      this.#underWay.delete(taken);
      // Ignore the response if the client has already retried elsewhere.
      if (!process.alive || op.status !== "pending" || op.repeats !== attempt) return;
      if (body === null) {
        this.#finish(op.id, () => this.giveUp(ops));
        return;
      }
      this.#finish(op.id, judge(response, body));
    };
    run().catch((error: unknown) => {
      if (process.alive)
        this.#world.violate("honest-responses", `op ${op.id} got no response: ${error}`);
    });
  }

  /** Returns null if a large value was lost while streaming. A real client would see a broken connection. */
  async #bodyOf(response: Response): Promise<string | null> {
    try {
      return await response.text();
    } catch (error) {
      if (this.#world.options.workload.valuesInFiles === 0) throw error;
      this.#world.count("response truncated");
      return null;
    }
  }

  #finish(order: number, act: () => void): void {
    this.#finished.push({ order, act });
    if (this.#finished.length > 1) return;
    this.#world.clock.afterAllElse(() => {
      const finished = this.#finished.sort((a, b) => a.order - b.order);
      this.#finished = [];
      for (const one of finished) one.act();
    });
  }
}
