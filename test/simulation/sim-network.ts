/**
 * The network between nodes. It delays messages by a region matrix, and loses, duplicates and reorders them. Links can
 * be cut in one direction or both, and connections can die. It never changes a byte, because peers authenticate their messages.
 */

import { bodyBytes } from "../../src/core/base/slab.ts";
import type { Timer } from "../../src/env/clock.ts";
import type {
  PeerReply,
  PeerRequest,
  PeerResponse,
  StreamReader,
  Transport,
  UpgradeResponse,
} from "../../src/env/transport.ts";
import { TransportError } from "../../src/env/transport.ts";
import { type Connection, Connections } from "./connections.ts";
import type { HangingProxy } from "./late/proxy.ts";
import type { NetworkParts } from "./network-parts.ts";
import type { SimProcess } from "./sim-process.ts";
import { SimStream, type Transit } from "./sim-stream.ts";

/** A request or response that is about to be delivered. */
export interface Passage {
  /** Sender and receiver of the request, also for a response. */
  readonly from: number;
  readonly to: number;
  readonly request: PeerRequest;
  readonly response: PeerResponse | null;
  readonly arrive: () => void;
  /** Breaks the connection instead. */
  readonly breakOff: () => void;
}

interface Call {
  readonly sentMs: number;
  readonly from: SimProcess;
  readonly to: number;
  readonly request: PeerRequest;
  /** Set if the request asks for an upgrade. */
  readonly reader: StreamReader | null;
  readonly connection: Connection;
  done: boolean;
  /** A request is never both delivered and refused, because a refusal reports it as not sent. */
  fate: "under-way" | "delivered" | "refused";
  /** The process that received the first copy. The connection dies with it, so no later process can respond. */
  takenBy: SimProcess | null;
  readonly resolve: (response: UpgradeResponse) => void;
  readonly reject: (error: TransportError) => void;
  /** Cancelled by the response, because each event costs a turn of the real event loop. */
  timeout: Timer | null;
}

/** The delay factor for one message in `slowOneIn`. */
const SLOW_FACTOR = 20;

export function peerUrlOf(index: number): string {
  return `http://node-${index}:7071`;
}

/** The second copy of an overdue request, on a new connection. A hello or an upgrade asks for one too, but closes none. */
export function isResent({ use }: PeerRequest): boolean {
  return Number.isFinite(use?.deadForMs);
}

export class SimNetwork {
  /** During the faults, these requests get no connection. */
  refuses: (request: PeerRequest) => boolean = () => false;
  /** It also carries the requests of clients. Null in a directed schedule. */
  proxy: HangingProxy | null = null;
  readonly connections = new Connections();
  /** Called for each request that leaves a node, also in a frame. */
  onRequest: (from: number, to: number, request: PeerRequest) => void = () => undefined;
  /** Called when a dead connection swallows a request that was sent at this time, or its response. */
  onSwallowed: (request: PeerRequest, sentMs: number) => void = () => undefined;
  /** Requests above this size take time to send. */
  thinLink: { readonly aboveBytes: number; readonly bytesPerMs: number } | null = null;
  readonly #parts: NetworkParts;
  /** How many faults at once cut a link. */
  readonly #cut = new Map<string, number>();
  /** By node: the delay factor for all its messages. */
  readonly #slow = new Map<number, number>();
  readonly #closed = new Set<number>();
  #faulty = false;
  messages = 0;
  /** In a directed schedule: decides whether each message arrives, and when. */
  director: ((passage: Passage) => void) | null = null;

  constructor(parts: NetworkParts) {
    this.#parts = parts;
  }

  /** Drops everything from `from` to `to` until `mend`. */
  cut(from: number, to: number): void {
    const link = `${from}>${to}`;
    this.#cut.set(link, (this.#cut.get(link) ?? 0) + 1);
  }

  mend(from: number, to: number): void {
    const link = `${from}>${to}`;
    const left = (this.#cut.get(link) ?? 0) - 1;
    if (left > 0) this.#cut.set(link, left);
    else this.#cut.delete(link);
  }

  /** Drops requests to the node, as a firewall does. Its own requests, and the responses to them, still arrive. */
  closePort(node: number): void {
    this.#closed.add(node);
  }

  openPort(node: number): void {
    this.#closed.delete(node);
  }

  /** 1 is its ordinary speed. */
  slow(node: number, factor: number): void {
    if (factor === 1) this.#slow.delete(node);
    else this.#slow.set(node, factor);
  }

  /** The network has no faults before this call, while the cluster forms. */
  beginFaults(): void {
    this.#faulty = true;
  }

  /** Every message takes exactly its link's delay. */
  isSteady = false;

  /** From now on every message arrives once, after its ordinary delay. Closed ports stay closed. */
  heal(): void {
    this.#faulty = false;
    this.#cut.clear();
    this.#slow.clear();
    this.connections.revive();
  }

  /** The least one-way delay. */
  distanceMs(from: number, to: number): number {
    const { options, regionOf } = this.#parts;
    return options.farMs[regionOf(from)]?.[regionOf(to)] ?? options.nearMs;
  }

  transportFor(from: SimProcess): Transport {
    const call: Transport["call"] = (request) => this.#call(from, request, null);
    if (!this.#parts.hasStreams) return { call };
    const use = { deadForMs: Number.POSITIVE_INFINITY };
    return { call, upgrade: (request, reader) => this.#call(from, { ...request, use }, reader) };
  }

  #call(from: SimProcess, request: PeerRequest, reader: StreamReader | null) {
    return new Promise<UpgradeResponse>((resolve, reject) => {
      // A dead process waits for ever.
      if (!from.alive) return;
      const to = Number(/node-(\d+):/.exec(request.url)?.[1] ?? "-1");
      const sentMs = this.#parts.clock.monotonicMs();
      this.#send({
        sentMs,
        from,
        to,
        request,
        reader,
        connection: this.connections.take(from, to, sentMs, request.use),
        done: false,
        fate: "under-way",
        takenBy: null,
        resolve,
        reject,
        timeout: null,
      });
      from.sent();
    });
  }

  /** Undefined unless the reply accepts an upgrade. */
  #streamOf(call: Call, receiver: SimProcess, { accept }: PeerReply): SimStream | undefined {
    const { from: caller, connection, reader } = call;
    if (accept === undefined || reader === null) return undefined;
    connection.isUpgraded = true;
    this.#parts.count("stream opened");
    return new SimStream({
      network: this.#parts,
      caller,
      receiver,
      connection,
      reader,
      accept,
      transit: (direction, exchange) => this.#transit({ ...call, ...exchange }, direction),
      holds: (deliver) => this.proxy?.holds("peer message", deliver) === true,
      onClose: () => this.connections.close(connection),
    });
  }

  /** A frame meets the faults of a request or response. Where those get lost by chance, half of the streams break. */
  #transit(call: Call, direction: "request" | "response"): Transit {
    const { random, options } = this.#parts;
    const isRequest = direction === "request";
    const [from, to] = isRequest ? [call.from.index, call.to] : [call.to, call.from.index];
    if (isRequest) this.onRequest(from, to, call.request);
    if (this.#swallows(call) || this.#isCut(from, to)) return "lost";
    if (isRequest && this.#closed.has(to)) return "lost";
    if (this.#loses(call, isRequest ? options.loseRequest : options.loseResponse)) {
      return random.pick(["lost", "reset"] as const);
    }
    return this.#delayMs(from, to) + (isRequest ? this.#sendingMs(call.request) : 0);
  }

  #send(call: Call): void {
    const { clock, random, options, trace, count } = this.#parts;
    const { from, to, request } = call;
    this.messages++;
    this.#parts.onRequest(from, to, request);
    const id = this.messages;
    if (isResent(request)) count("request resent");
    call.timeout = from.clock.after(request.timeoutMs, () =>
      this.#fail(call, true, "no answer in time"),
    );
    if (this.#faulty && this.refuses(request)) {
      from.clock.after(0, () => this.#fail(call, false, "connection refused"));
      return;
    }
    this.onRequest(from.index, to, request);
    const lost =
      this.#swallows(call) ||
      this.#isCut(from.index, to) ||
      this.#closed.has(to) ||
      this.#loses(call, options.loseRequest);
    const delayMs = this.#delayMs(from.index, to) + this.#sendingMs(request);
    trace.add(
      clock.monotonicMs(),
      `m${id} ${from.index}>${to} ${request.path} ${request.body.length} ${lost ? "lost" : delayMs}`,
    );
    if (lost) {
      count("message lost");
      return;
    }
    const arrive = (): void => this.#arrive(call, id);
    if (this.proxy?.holds("peer message", arrive) === true) {
      trace.add(clock.monotonicMs(), `m${id} is held`);
      // Half of these messages also arrive in time, so the late one is a duplicate.
      if (id % 2 === 0) return;
    }
    this.#travel(call, null, delayMs, arrive);
    if (this.#faulty && random.chance(options.duplicate)) {
      count("message duplicated");
      clock.afterPlainly(this.#delayMs(from.index, to) * 2, arrive);
    }
  }

  #travel(call: Call, response: PeerResponse | null, delayMs: number, arrive: () => void): void {
    const { clock } = this.#parts;
    const { director } = this;
    if (director === null) {
      clock.afterPlainly(delayMs, arrive);
      return;
    }
    const { from, to, request } = call;
    const breakOff = (): void => this.#fail(call, true, "connection reset");
    const passage = { from: from.index, to, request, response, arrive, breakOff };
    clock.after(delayMs, () => director(passage));
  }

  #arrive(call: Call, id: number): void {
    const { clock, trace } = this.#parts;
    const target = this.#parts.processAt(call.to);
    if (call.fate === "refused" || (target === undefined && call.fate === "delivered")) return;
    call.fate = target === undefined ? "refused" : "delivered";
    if (target === undefined) {
      const backMs = this.#delayMs(call.to, call.from.index);
      call.from.clock.after(backMs, () => this.#fail(call, false, "connection refused"));
      return;
    }
    call.takenBy ??= target;
    target.deliver(() => {
      const { path, auth, body } = call.request;
      const ageMs = clock.monotonicMs() - call.sentMs;
      const onResponse = this.#parts.onTake(target.index, call.request, ageMs);
      // A real listener reads into its own buffer.
      target.peer({ path, auth, body: bodyBytes.copy(body) }).then(
        (response) => {
          onResponse(response);
          this.#respond(call, target, response, id);
        },
        (error: unknown) => trace.add(clock.monotonicMs(), `m${id} handler rejected ${error}`),
      );
    });
  }

  #respond(call: Call, target: SimProcess, response: PeerReply, id: number): void {
    const { clock, options, trace, count } = this.#parts;
    if (!target.alive || call.done || target !== call.takenBy) return;
    this.#parts.onResponse(target.index, call.from.index, call.request, response);
    target.sent();
    const lost =
      this.#swallows(call) ||
      this.#isCut(call.to, call.from.index) ||
      this.#loses(call, options.loseResponse);
    const delayMs = this.#delayMs(call.to, call.from.index);
    trace.add(
      clock.monotonicMs(),
      `m${id} answer ${response.status} ${response.body.length} ${lost ? "lost" : delayMs}`,
    );
    if (lost) {
      count("response lost");
      return;
    }
    this.#travel(call, response, delayMs, () => {
      if (!call.from.alive || call.done) return;
      call.from.deliver(() => {
        if (call.done) return;
        call.done = true;
        call.timeout?.cancel();
        call.request.use?.onHeard?.();
        this.connections.release(call.connection, clock.monotonicMs());
        this.#parts.onReceived(call.from, call.to, { request: call.request, response });
        const socket = this.#streamOf(call, target, response);
        call.resolve({
          ...response,
          body: bodyBytes.copy(response.body),
          ...(socket && { socket }),
        });
      });
    });
  }

  #fail(call: Call, sent: boolean, why: string): void {
    if (call.done || !call.from.alive) return;
    call.done = true;
    call.timeout?.cancel();
    this.connections.close(call.connection);
    this.#parts.onUnanswered(call.from, call.to);
    call.reject(new TransportError(`simulated: ${why}`, { sent }));
  }

  #swallows({ connection, request, sentMs }: Call): boolean {
    if (!connection.isDead) return false;
    this.#parts.count("swallowed by a dead connection");
    this.onSwallowed(request, sentMs);
    return true;
  }

  #sendingMs({ body }: PeerRequest): number {
    const { thinLink } = this;
    if (thinLink === null || body.length <= thinLink.aboveBytes) return 0;
    return body.length / thinLink.bytesPerMs;
  }

  #loses({ from, to }: Call, probability: number): boolean {
    const { random, isLoopback } = this.#parts;
    return this.#faulty && isLoopback?.(from.index, to) !== true && random.chance(probability);
  }

  #isCut(from: number, to: number): boolean {
    if (this.#cut.size === 0 || this.#parts.isLoopback?.(from, to) === true) return false;
    return this.#cut.has(`${from}>${to}`);
  }

  #delayMs(from: number, to: number): number {
    const { random, options, count } = this.#parts;
    const base = this.distanceMs(from, to);
    const u = random.fraction();
    // A long tail without Math.log: the cube of a fraction is usually small and occasionally near one.
    let delayMs = this.isSteady ? base : base * (1 + options.jitter * u * u * u);
    if (this.#slow.size > 0) {
      delayMs *= Math.max(this.#slow.get(from) ?? 1, this.#slow.get(to) ?? 1);
    }
    if (this.#faulty && options.slowOneIn > 0 && random.below(options.slowOneIn) === 0) {
      delayMs *= SLOW_FACTOR;
      count("message delayed");
    }
    return delayMs;
  }
}
