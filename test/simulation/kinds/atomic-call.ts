/** One operation on an atomic key, with its retries through other nodes. All their responses must agree. */
import type { KeyRequest, KeyResult } from "../../support/linearizability.ts";
import type { KeyState } from "../key-state.ts";
import type { LateCopies } from "../late/late-copies.ts";
import type { SeededRandom } from "../seeded-random.ts";
import type { World } from "../world.ts";
import {
  type Attempts,
  type HttpCall,
  hadNoEffect,
  isAboveQuota,
  isUnavailable,
  type Reply,
} from "./attempts.ts";
import type { AtomicOp } from "./kind-history.ts";
import { touchFieldsOf } from "./touch-terms.ts";

/** What the clients of all keys share. */
export interface CallParts {
  readonly world: World;
  readonly attempts: Attempts;
  readonly lateCopies: LateCopies;
  readonly random: SeededRandom;
  readonly pickNode: () => number;
  /** False once the clients only wait for the responses that are outstanding. */
  readonly maySend: () => boolean;
  /** Runs `act` later. The operation counts as open until then. */
  readonly later: (delayMs: number, act: () => void) => void;
}

/** How an operation is sent, and how its responses are read. */
export interface Wire {
  readonly call: Omit<HttpCall, "headers">;
  /** Null if the response is no result of the operation. */
  readonly resultOf: (reply: Reply) => KeyResult | null;
}

export interface AtomicPlan {
  readonly key: KeyState;
  readonly op: AtomicOp;
  /** By default that of a single-key operation. */
  readonly wire?: Wire;
  /** Its condition and its idempotency key. */
  readonly headers: Readonly<Record<string, string>>;
  /** For `Gyre-Issued`. Null without the header. */
  readonly issuedMs: number | null;
  readonly attemptsMax: number;
  /** The client waits one of these times before it retries. */
  readonly patienceMs?: readonly number[];
  /** Called once, with the last response if there was one. */
  readonly onEnd: (reply: Reply | null) => void;
}

/** The share of retries that the network delays, maybe until after the client's next write. */
const DELAYED = 0.15;
/** The share of answered writes that are sent once more, as if the response had been lost. */
const REPEATED = 0.2;
const DELAY_MAX_MS = 600;
const PATIENCE_MS = [30, 150, 500];
/** As in the client. */
const REDATES_MAX = 5;

export class AtomicCall {
  readonly #parts: CallParts;
  readonly #plan: AtomicPlan;
  readonly #wire: Wire;
  #issuedMs: number | null;
  #attemptsMax: number;
  #sent = 0;
  #redates = 0;
  /** Attempts that may have taken effect. */
  #unsure = 0;

  constructor(parts: CallParts, plan: AtomicPlan) {
    this.#parts = parts;
    this.#plan = plan;
    this.#wire = plan.wire ?? {
      call: callOf(plan.op),
      resultOf: (reply) => resultOf(plan.op.request, reply),
    };
    this.#issuedMs = plan.issuedMs;
    const { "idempotency-key": key, "gyre-sequence": sequence = 0 } = plan.headers;
    if (key !== undefined) plan.op.retry = { key, sequence: Number(sequence) };
    this.#attemptsMax = plan.attemptsMax;
  }

  attempt(node: number): void {
    const { random, later, attempts, world } = this.#parts;
    const number = ++this.#sent;
    const isLast = number >= this.#attemptsMax;
    this.#unsure++;
    if (number > 1 && random.chance(DELAYED)) {
      later(random.between(0, DELAY_MAX_MS), () => this.#send(node, number));
    } else this.#send(node, number);
    // An impatient client retries while its first attempt still runs.
    const patienceMs = isLast
      ? attempts.limitMs
      : random.pick(this.#plan.patienceMs ?? PATIENCE_MS);
    world.clock.after(patienceMs, () => this.#moveOn(number, null));
  }

  /** Sends an answered write again. */
  repeat(node: number): void {
    this.#send(node, 0);
  }

  #moveOn(number: number, reply: Reply | null): void {
    if (this.#plan.op.status !== "pending" || number !== this.#sent) return;
    const { world, attempts, maySend, pickNode } = this.#parts;
    if (number < this.#attemptsMax && maySend()) this.attempt(pickNode());
    else if (number < this.#attemptsMax && reply === null) {
      // The attempt that is running becomes the last one.
      this.#attemptsMax = number;
      world.clock.after(attempts.limitMs, () => this.#moveOn(number, null));
    } else this.#end(this.#unsure > 0 ? "info" : "fail", reply);
  }

  #end(status: AtomicOp["status"], reply: Reply | null): void {
    const { op, onEnd } = this.#plan;
    op.status = status;
    if (status === "info" && op.request.op !== "get")
      this.#parts.world.count("atomic write unanswered");
    op.ended = this.#parts.world.kinds.wallMs;
    onEnd(reply);
  }

  #send(node: number, number: number): void {
    const { key, op } = this.#plan;
    const issuedMs = this.#issuedMs;
    const headers = { ...this.#plan.headers };
    if (issuedMs !== null) headers["gyre-issued"] = String(issuedMs);
    const lane = headers["idempotency-key"];
    const onTaken = (): void => {
      if (lane !== undefined) this.#parts.lateCopies.taken({ key, op, lane, issuedMs });
    };
    const call = { ...this.#wire.call, headers, onTaken };
    const { world, attempts } = this.#parts;
    const { result } = op;
    attempts.send(op.id, key, node, call, (reply) => {
      if (result !== null && isAboveQuota(world, reply)) {
        const text = `op ${op.id} of ${key.name} got ${JSON.stringify(result)}, then quota_exceeded`;
        world.kinds.contradictions.push({ key, op: op.id, atMs: world.kinds.wallMs, text });
      }
      this.#replied(number, reply);
    });
  }

  #replied(number: number, reply: Reply): void {
    const { world, pickNode, random } = this.#parts;
    const { op, key, headers } = this.#plan;
    const { code = "", horizonMs } = reply.problem;
    const result = this.#wire.resultOf(reply);
    if (result !== null) {
      this.#answered(result, reply);
      return;
    }
    world.count(`atomic refused ${code}`);
    if (code === "receipt_dropped" && this.#issuedMs !== null && horizonMs !== undefined) {
      if (op.status !== "pending") return;
      // Under a new issue time, an attempt that is open or lost could take effect as well.
      if (this.#unsure > 1) this.#end("info", reply);
      else if (++this.#redates > REDATES_MAX) this.#end("fail", reply);
      else {
        world.count("atomic write issued again above the horizon");
        this.#unsure = 0;
        this.#issuedMs = horizonMs + 1;
        this.attempt(pickNode());
      }
    } else if (isUnavailable(reply) || isAboveQuota(world, reply)) {
      if (hadNoEffect(reply)) this.#unsure--;
      world.clock.after(random.between(0, 50), () => this.#moveOn(number, reply));
    } else if (
      code !== "idempotency_mismatch" ||
      op.status === "pending" ||
      !headers["gyre-sequence"]
    ) {
      world.violate("honest-responses", `op ${op.id} of ${key.name} got ${reply.body}`);
    }
  }

  #answered(result: KeyResult, reply: Reply): void {
    const { world, random, later, pickNode, maySend } = this.#parts;
    const { op, key, headers } = this.#plan;
    if (op.result !== null) {
      if (op.request.op === "get") return;
      world.count("atomic write answered again");
      const [first, second] = [JSON.stringify(op.result), JSON.stringify(result)];
      if (first !== second) {
        const text = `op ${op.id} of ${key.name} got ${first}, then ${second}`;
        world.kinds.contradictions.push({ key, op: op.id, atMs: world.kinds.wallMs, text });
      }
      return;
    }
    // The client has given up, and ignores it.
    if (op.status !== "pending") return;
    op.result = result;
    world.count(`atomic ${op.request.op} ${result.status}`);
    if (this.#sent > 1) world.count("atomic operation answered after a retry");
    if (key.moves.at(-1)?.writes.length === 2) world.count("atomic operation in a round");
    // Above a quota few writes are stored, so each is repeated.
    const share = world.options.hasQuotas ? 1 : REPEATED;
    if (headers["idempotency-key"] !== undefined && random.chance(share) && maySend()) {
      later(random.between(0, DELAY_MAX_MS), () => this.repeat(pickNode()));
    }
    this.#end("ok", reply);
  }
}

function callOf({ request, ttlMs }: AtomicOp): Omit<HttpCall, "headers"> {
  const ttl = ttlMs > 0 ? [`ttl=${ttlMs / 1_000}`] : [];
  const terms = Object.entries(touchFieldsOf(request)).map(([name, value]) => `${name}=${value}`);
  switch (request.op) {
    case "get":
      return { method: "GET", query: [] };
    case "put":
      return { method: "PUT", query: [...ttl, ...terms], body: request.value };
    case "delete":
      return { method: "DELETE", query: terms };
    case "take":
      return { method: "POST", query: ["take=true"] };
    case "touch":
      return { method: "POST", query: ["touch=true", `ttl=${ttlMs / 1_000}`, ...terms] };
    case "add": {
      const bounds = (["min", "max"] as const).flatMap((name) =>
        request[name] === undefined ? [] : [`${name}=${request[name]}`],
      );
      return { method: "POST", query: [`add=${request.by}`, ...bounds, ...ttl] };
    }
  }
}

function resultOf({ op }: KeyRequest, reply: Reply): KeyResult | null {
  const { response, body, problem } = reply;
  if (response.ok) {
    const revision = Number(response.headers.get("gyre-revision"));
    const hasValue = op === "get" || op === "take" || op === "add";
    return hasValue ? { status: "ok", revision, value: body } : { status: "ok", revision };
  }
  return problem.code === "not_found" ? { status: "absent" } : refusalOf(reply);
}

/** Null unless the key's state has refused the write. */
export function refusalOf({ problem }: Reply): KeyResult | null {
  if (problem.code === "not_a_number") return { status: "not-a-number" };
  if (problem.code !== "precondition_failed") return null;
  if (problem.reason !== "out_of_range") return { status: "refused" };
  return { status: "out-of-range", value: String(problem.value) };
}
