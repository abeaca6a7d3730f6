/**
 * The actions of a schedule: give orders, send client requests, block messages and break machines. No replica is
 * repaired in the background. Anti-entropy is blocked until the schedule ends, and a write reaches only the named
 * nodes.
 */
import { REBALANCE_SILENT_MS } from "../../../src/cluster/members/cluster-limits.ts";
import {
  NO_ORDER,
  type OrderOutcome,
  type RebalanceControl,
  type RebalanceOrder,
} from "../../../src/cluster/rebalance/control.ts";
import { REBALANCE_ACTS } from "../../../src/cluster/rebalance/proposal.ts";
import type { LayoutDocument } from "../../../src/core/layout/layout.ts";
import type { KeyRequest } from "../../support/linearizability.ts";
import type { KeyResponse } from "../client-call.ts";
import { markRestored } from "../faults/restore-faults.ts";
import type { KeyState } from "../key-state.ts";
import { ALL_NAMES } from "../partition-keys.ts";
import { copiesOf } from "../ring/owner-sets.ts";
import type { DiskImage } from "../sim-disk.ts";
import { neededOf, STRICT_READ, type Terms } from "../terms.ts";
import type { Workload } from "../workload/workload.ts";
import type { WriteCall } from "../workload/writes.ts";
import type { World } from "../world.ts";
import { LayoutWatch } from "./layout-watch.ts";
import { type Message, type Rule, Traffic } from "./traffic.ts";

type Phase = "copying" | "switched" | "over";

/** How long to wait for something that must happen. */
const LIMIT_MS = 60_000;
/** How long to wait for something that must not happen: the driving voter polls several times, and each worker runs. */
const OPPORTUNITY_MS = 4_000;
const STEP_MS = 20;
const WRITES = new Set<Message["kind"]>(["write", "writeSlice"]);
/** Responses to these messages can reveal a newer layout. */
const ASKS_FOR_NEWS = new Set<Message["kind"]>(["layout", "join", "prepare", "accept"]);

/** An order that places all shards on these nodes. REQUIRES: each node is in its own region. */
export function ownedBy(owners: readonly number[]): Partial<RebalanceOrder> {
  const regions = Object.fromEntries(owners.map((node) => [`region-${node}`, 1]));
  return { policies: { default: { regions } } };
}

export class Stage {
  readonly world: World;
  readonly traffic: Traffic;
  readonly key: KeyState;
  readonly workload: Workload;
  readonly noAntiEntropy: Rule;
  /** The nodes that the current put may reach. */
  #reached: readonly number[] = [];
  #writesBack: number | null = null;

  constructor(world: World, workload: Workload) {
    this.world = world;
    this.workload = workload;
    this.key = world.ledger.key(world.options.kinds?.counterKeys ? "counter-0" : "key-0");
    const watch = new LayoutWatch(world);
    this.traffic = new Traffic(
      (message) => watch.judge(message),
      (text) => world.trace.add(world.nowMs, text),
    );
    world.network.director = (passage) => this.traffic.direct(passage);
    this.noAntiEntropy = this.traffic.lose(({ kind }) => kind === "treeRoots");
    this.traffic.lose(
      ({ kind, from, to }) =>
        WRITES.has(kind) && from !== this.#writesBack && !this.#reached.includes(to),
    );
  }

  /** The newest layout that any node has stored. */
  get layout(): LayoutDocument {
    const document = this.world.ring?.newest?.document;
    if (document === undefined) throw new Error("There is no layout yet");
    return document;
  }

  get phase(): Phase {
    return this.layout.change?.round?.phase ?? "over";
  }

  /** Runs the world until `done`, for at most `forMs`. @throws Error after any violation. */
  async allow(done: () => boolean = () => false, forMs = OPPORTUNITY_MS): Promise<void> {
    const { world } = this;
    const endMs = world.nowMs + forMs;
    while (!done() && world.nowMs < endMs && world.violations.length === 0) {
      await world.clock.run(world.nowMs + STEP_MS);
    }
    // Let the last event propagate.
    await world.clock.run(world.nowMs + STEP_MS);
    if (world.violations.length > 0) throw new Error("A checker reported a violation");
  }

  /** Waits for a precondition of the schedule. @throws Error on timeout. */
  async until(what: string, done: () => boolean): Promise<void> {
    await this.allow(done, LIMIT_MS);
    if (!done()) throw new Error(`Not within ${LIMIT_MS} virtual ms: ${what}`);
  }

  /** Waits for progress that the cluster promises. A timeout is a `liveness` violation. */
  async expect(what: string, done: () => boolean, withinMs = LIMIT_MS): Promise<void> {
    await this.allow(done, withinMs);
    if (!done()) this.world.violate("liveness", `not within ${withinMs} ms: ${what}`);
  }

  reach(phase: Phase): Promise<void> {
    return this.until(`the round is ${phase}`, () => this.phase === phase);
  }

  /** Sends an operator's request to a node, and returns any outcome. */
  async call(
    at: number,
    act: (control: RebalanceControl) => Promise<OrderOutcome>,
  ): Promise<OrderOutcome> {
    const control = this.world.controlOf(at);
    if (control === null) throw new Error(`Node ${at} does not run`);
    let hasResponse = false;
    const outcome = act(control);
    const note = (): void => {
      hasResponse = true;
    };
    outcome.then(note, note);
    await this.until("the operator gets a response", () => hasResponse);
    return outcome;
  }

  tryOrder(at: number, order: Partial<RebalanceOrder>): Promise<OrderOutcome> {
    const whole = { ...NO_ORDER, acceptsFewerCopies: true, ...order };
    return this.call(at, (control) => control.order(whole, null));
  }

  /** Sends the order to node 0. @throws Error if it is refused. */
  async order(order: Partial<RebalanceOrder>): Promise<void> {
    const outcome = await this.tryOrder(0, order);
    if (outcome.status !== "ordered") throw new Error(`An order is refused: ${outcome.reason}`);
  }

  /** Returns when the rebalance round to these owners has just begun. */
  async beginRound(owners: readonly number[]): Promise<void> {
    await this.order(ownedBy(owners));
    await this.reach("copying");
  }

  async move(owners: readonly number[]): Promise<void> {
    await this.beginRound(owners);
    await this.reach("over");
  }

  /** Drops progress reports to the voters, so that the round stays in its current step. */
  stopSteps(): Rule {
    return this.traffic.lose(
      ({ kind, fields }) => kind === "ring" && fields[0] === REBALANCE_ACTS.report,
    );
  }

  /** Keeps newer layouts from the node, so that it keeps using its current one. */
  keepStale(node: number): Rule {
    return this.traffic.lose(({ from, to, kind, response }) => {
      if (to === node) return kind === "decided";
      return from === node && (ASKS_FOR_NEWS.has(kind) || response === "stale_layout");
    });
  }

  cutOff(node: number): Rule {
    return this.traffic.lose(({ from, to }) => from === node || to === node);
  }

  /** Lets handoff write to these nodes, until the next client write. */
  letWritesReach(nodes: readonly number[]): void {
    this.#reached = nodes;
  }

  /** Lets the write-backs of this node reach every owner. */
  letWriteBack(node: number): void {
    this.#writesBack = node;
  }

  /** Writes at the first of the nodes, and blocks all other owners. Returns true if the write is acknowledged. */
  tryWrite(...call: Parameters<Stage["beginWrite"]>): Promise<boolean> {
    return this.beginWrite(...call)();
  }

  /** Returns a function that waits for the response. */
  beginWrite(
    nodes: readonly [number, ...number[]],
    query = STRICT_READ,
    kind: "put" | "delete" = "put",
    fields: Partial<Omit<WriteCall, "kind" | "node" | "client" | "terms" | "onResponse">> = {},
  ): () => Promise<boolean> {
    const call = { kind, key: this.key, node: nodes[0], known: null, terms: this.#termsOf(query) };
    this.#reached = nodes;
    const answered = this.#begin((onResponse) =>
      this.workload.write({ ...call, ...fields, onResponse }),
    );
    return async () => {
      const isDone = await answered();
      this.#reached = [];
      return isDone;
    };
  }

  /** @throws Error unless it is acknowledged. */
  async write(...call: Parameters<Stage["tryWrite"]>): Promise<void> {
    if (!(await this.tryWrite(...call))) throw new Error(`A write at ${call[0]} is refused`);
  }

  /** A strict get at the first of the nodes, with all other owners blocked. It may fail, but must not be stale. */
  async read(nodes: readonly [number, ...number[]]): Promise<void> {
    const deaf = this.traffic.lose(({ kind, to }) => kind === "read" && !nodes.includes(to));
    await this.beginRead(nodes[0])();
    deaf.lift();
  }

  /** Returns a function that waits for the response. */
  beginRead(node: number, key = this.key): () => Promise<boolean> {
    const call = { key, node, terms: this.#termsOf(STRICT_READ) };
    return this.#begin((onResponse) => this.workload.read({ ...call, onResponse }));
  }

  /** Returns a function that waits for the response. REQUIRES: the key is atomic. */
  beginAtomic(node: number, request: KeyRequest, ttlSeconds?: number): () => Promise<boolean> {
    const { key } = this;
    return this.#begin((onResponse) =>
      this.workload.kinds?.askAtomic(request, { key, node, ttlSeconds, onResponse }),
    );
  }

  /** Sends a write under an idempotency key. Returns a function that sends it again. */
  async writeRepeatably(
    node: number,
    request: KeyRequest,
    issuedAheadMs?: number,
  ): Promise<() => void> {
    let repeat = (): void => undefined;
    await this.#begin((onResponse) => {
      const asked = { key: this.key, node, onResponse, isKeyed: true, issuedAheadMs };
      const call = this.workload.kinds?.askAtomic(request, asked);
      repeat = () => call?.repeat(node);
    })();
    return repeat;
  }

  /** Strict puts, each as soon as the previous one is answered. */
  async writeInTurn(node: number, count: number): Promise<void> {
    const call = { key: this.key, node, known: null, terms: this.#termsOf(STRICT_READ) };
    let answered = 0;
    const next = (): void => {
      const onResponse = (): void => {
        if (++answered < count) next();
      };
      this.workload.write({ kind: "put", ...call, onResponse });
    };
    next();
    await this.until("all puts are answered", () => answered === count);
  }

  /** Strict gets of the keys, in one slice of a batch. */
  async readInSlice(node: number, keys: readonly KeyState[]): Promise<void> {
    const ops = this.workload.inSlice("get", node, keys, this.#termsOf(STRICT_READ));
    await this.until("the batch succeeds", () => ops.every(({ status }) => status === "ok"));
  }

  /** Strict puts of the keys in one batch, which reach only these nodes. Returns a function that waits for its end. */
  writeTogether(
    nodes: readonly [number, ...number[]],
    keys: readonly KeyState[],
  ): () => Promise<void> {
    this.#reached = nodes;
    const ops = this.workload.inSlice("put", nodes[0], keys, this.#termsOf(STRICT_READ));
    return async () => {
      await this.until("the batch ends", () => ops.every(({ status }) => status !== "pending"));
      this.#reached = [];
    };
  }

  /** Lists up to eight keys. @throws Error unless the list succeeds. */
  async list(node: number, options: Partial<Parameters<Workload["list"]>[0]> = {}): Promise<void> {
    let status: number | null = null;
    const onStatus = (given: number): void => {
      status = given;
    };
    const usual = { key: this.key, range: ALL_NAMES, reverse: false, limit: 8, level: null };
    this.workload.list({ ...usual, ...options, onStatus }, node);
    await this.until("the client gets a page", () => status !== null);
    if (status !== 200) throw new Error(`A list at ${node} gets ${status}`);
  }

  async count(node: number, wanted: number): Promise<void> {
    let status: number | null = null;
    this.workload.count({ key: this.key, node, wanted }, (given) => {
      status = given;
    });
    await this.until("the client gets a count", () => status !== null);
    if (status !== 200) throw new Error(`A count at ${node} gets ${status}`);
  }

  hasRow(node: number): boolean {
    return this.world.node(node).rowOf(this.key) !== undefined;
  }

  /** The node starts again with an empty database. */
  loseDatabase(index: number): void {
    this.#wipe(index);
    this.world.node(index).forgotten = true;
    this.world.boot(index);
  }

  /** The node starts again from a backup. */
  restore(index: number, image: DiskImage): void {
    const node = this.world.node(index);
    this.world.crash(index);
    node.disk.putBack(image);
    markRestored(node);
    this.world.boot(index);
  }

  /** Destroys the machine for good. Returns when the others have noticed. */
  async destroy(index: number): Promise<void> {
    this.#wipe(index);
    this.world.node(index).part = "gone";
    this.world.ring?.refresh(index);
    await this.untilMissed();
  }

  /** Waits long enough for silent nodes to be considered down. */
  untilMissed(): Promise<void> {
    return this.allow(undefined, REBALANCE_SILENT_MS + OPPORTUNITY_MS);
  }

  #wipe(index: number): void {
    const { world } = this;
    world.crash(index);
    world.setBacks.noticed(index);
    world.node(index).disk.lose();
  }

  #termsOf(query: string): Terms {
    const needed = neededOf(query, copiesOf(this.key));
    return { query, needed, strict: query.includes("sloppy=false") };
  }

  #begin(
    call: (onResponse: (response: KeyResponse | null) => void) => void,
  ): () => Promise<boolean> {
    let isDone: boolean | null = null;
    call((response) => {
      isDone = response !== null && response.status < 400;
    });
    return async () => {
      await this.until("the client gets a response", () => isDone !== null);
      return isDone === true;
    };
  }
}
