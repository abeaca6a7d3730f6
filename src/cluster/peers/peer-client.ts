import type { NodeId } from "../../core/base/ids.ts";
import { FALLBACK_AFTER_MIN_MS } from "../../core/base/limits.ts";
import type { Metric } from "../../core/base/metrics.ts";
import { BoundedMap } from "../../core/collections/bounded-map.ts";
import type { MachineClock } from "../../env/clock.ts";
import type { CallerIdentity } from "./auth/peer-sessions.ts";
import { PeerCaller } from "./caller/peer-caller.ts";
import { expired } from "./caller/peer-message.ts";
import { newPeerStats, type PeerStats, peerMetrics } from "./caller/peer-stats.ts";
import { BULK_LIMITS, DirectQueue } from "./queues/direct-queue.ts";
import { LoadShedder } from "./queues/load-shedder.ts";
import type { PeerLag } from "./queues/peer-lag.ts";
import { PeerQueue } from "./queues/peer-queue.ts";
import { Pinger } from "./queues/pinger.ts";
import { ReadBypass } from "./queues/read-bypass.ts";
import type { PeerServerOptions } from "./server/peer-server.ts";
import type { MessageKind, PeerChannel, SendOptions, WireFields } from "./wire/peer-channel.ts";
import { PROBE } from "./wire/probe-message.ts";

/** Sessions with addresses whose node id is not known yet. The oldest is evicted. */
const ADDRESSES_MAX = 64;
const PING_TIMEOUT_MS = 2_000;
/** A peer that has not responded for this long may be getting no more requests, and so cannot show that it is back. */
const AVOIDED_MS = 1_000;

export interface PeerClientOptions extends Omit<PeerServerOptions, "handlers" | "onDiskFull"> {
  /** See CallerIdentity. */
  readonly sessionClock: MachineClock;
  /** The peer-facing base address; undefined if unknown. */
  readonly addressOf: (node: NodeId) => string | undefined;
  /** Runs once per peer and address, before any other message. See FirstContact. @throws PeerError */
  readonly checkFirstContact?: (peer: NodeId, probe: Probe, url: string) => Promise<void>;
  /** See PeerCallerOptions. */
  readonly onRejected?: (url: string, reason: string) => void;
}

/** Sends a probe to one peer. @throws PeerError */
export type Probe = (fields: WireFields, timeoutMs: number) => Promise<WireFields>;

interface Peer {
  readonly caller: PeerCaller;
  readonly shedder: LoadShedder;
  readonly queue: PeerQueue;
  readonly direct: DirectQueue;
  readonly heavy: PeerQueue;
  readonly cached: PeerQueue;
  /** The queue of ReadBypass. */
  readonly copies: PeerQueue;
  readonly pinger: Pinger;
  /** A batch queue and a direct queue for the slices of batches. */
  readonly bulk: PeerQueue;
  readonly bulkDirect: DirectQueue;
}

/** The sending side of the peer protocol, shared by all modules of a node. */
export class PeerClient implements PeerChannel, PeerLag {
  readonly stats: PeerStats = newPeerStats();
  readonly #options: PeerClientOptions;
  readonly #identity: CallerIdentity;
  readonly #peers = new Map<NodeId, Peer>();
  readonly #byAddress = new BoundedMap<string, DirectQueue>(ADDRESSES_MAX);

  #sessionLostMs = Number.NEGATIVE_INFINITY;
  readonly #onSessionLost = (): void => {
    this.#sessionLostMs = this.#options.env.clock.monotonicMs();
  };

  constructor(options: PeerClientOptions) {
    this.#options = options;
    const { env, keyring, self, sessionClock } = options;
    const { crypto, random } = env;
    this.#identity = { clock: sessionClock, crypto, random, keyring, self };
  }

  send(
    node: NodeId,
    kind: MessageKind,
    fields: WireFields,
    options: SendOptions,
  ): Promise<WireFields> {
    const refusal = this.#options.refusalOf?.(node, kind) ?? null;
    if (refusal !== null) return Promise.reject(refusal);
    if (kind.skipsBarrier !== undefined) return this.#send(node, kind, fields, options);
    return this.#afterBarrier(options.timeoutMs, (timeoutMs) =>
      this.#send(node, kind, fields, { ...options, timeoutMs }),
    );
  }

  /** Calls `send` with the time that is left, once this node's promises are durable. */
  #afterBarrier(
    timeoutMs: number,
    send: (timeoutMs: number) => Promise<WireFields>,
  ): Promise<WireFields> {
    const { barrier, env, messageLifeMs } = this.#options;
    const waitMs = Math.min(timeoutMs, messageLifeMs);
    const durable = barrier?.(waitMs) ?? null;
    if (durable === null) return send(timeoutMs);
    const deadlineMs = env.clock.monotonicMs() + waitMs;
    return durable.then((isDurable) => {
      const leftMs = deadlineMs - env.clock.monotonicMs();
      if (!isDurable || leftMs <= 0) throw expired();
      return send(leftMs);
    });
  }

  #send(
    node: NodeId,
    kind: MessageKind,
    fields: WireFields,
    options: SendOptions,
  ): Promise<WireFields> {
    const peer = this.#peers.get(node) ?? this.#addPeer(node);
    const timeoutMs = Math.min(options.timeoutMs, this.#options.messageLifeMs);
    const isBulk = options.isBulk === true;
    if (options.queue === "batch") {
      // The peer's health is judged by the main queue, which therefore gets the message if it has no other.
      const light = options.isCached === true && !peer.queue.isIdle ? peer.cached : peer.queue;
      const single = options.isHeavy === true ? peer.heavy : light;
      return (isBulk ? peer.bulk : single).send(kind, fields, timeoutMs, options.gather);
    }
    return (isBulk ? peer.bulkDirect : peer.direct).send(kind, fields, timeoutMs, options.group);
  }

  sendTo(
    url: string,
    kind: MessageKind,
    fields: WireFields,
    timeoutMs: number,
  ): Promise<WireFields> {
    const queue = this.#byAddress.get(url) ?? this.#addAddress(url);
    const send = (leftMs: number): Promise<WireFields> => queue.send(kind, fields, leftMs);
    return kind.skipsBarrier === undefined ? this.#afterBarrier(timeoutMs, send) : send(timeoutMs);
  }

  /** A percentile of the node's recent response times, queueing included. 0 before the first response. */
  latencyMs(node: NodeId, percent: number): number {
    return this.#peers.get(node)?.queue.latencyMs(percent) ?? 0;
  }

  waitedMs(node: NodeId): number {
    const peer = this.#peers.get(node);
    if (peer === undefined || peer.queue.owedSinceMs === Number.POSITIVE_INFINITY) return 0;
    const nowMs = this.#options.env.clock.monotonicMs();
    const waitedMs = peer.caller.resender.timer.awakeMs(peer.queue.owedSinceMs, nowMs);
    if (waitedMs > AVOIDED_MS) peer.pinger.retry(nowMs);
    return waitedMs;
  }

  overdueMs(node: NodeId): number {
    const medianMs = this.#peers.get(node)?.queue.medianMs ?? 0;
    return Math.max(FALLBACK_AFTER_MIN_MS, 1.5 * medianMs + FALLBACK_AFTER_MIN_MS / 3);
  }

  isOverdue(node: NodeId): boolean {
    return this.waitedMs(node) > this.overdueMs(node);
  }

  /** The median of the node's recent response times, and at least its distance. */
  medianMs(node: NodeId): number {
    return this.#peers.get(node)?.queue.medianMs ?? 0;
  }

  /** The 99th percentile of the node's recent response times to heavy records. */
  heavyLatencyMs(node: NodeId): number {
    return this.#peers.get(node)?.heavy.latencyMs(99) ?? 0;
  }

  /** A percentile of the node's recent response times to slices, and at least its distance. */
  bulkLatencyMs(node: NodeId, percent = 99): number {
    const peer = this.#peers.get(node);
    return peer === undefined ? 0 : Math.max(peer.bulk.latencyMs(percent), peer.caller.distanceMs);
  }

  /** The round trip to the node without any queueing. 0 before the first response. */
  distanceMs(node: NodeId): number {
    return this.#peers.get(node)?.caller.distanceMs ?? 0;
  }

  /** How long requests to the node have been failing, see PeerCaller. 0 before the first request. */
  silentForMs(node: NodeId): number {
    return this.#peers.get(node)?.caller.silentForMs() ?? 0;
  }

  /** How many requests to the node have got no response, on any queue. It never falls. */
  lostRequests(node: NodeId): number {
    return this.#peers.get(node)?.caller.lostRequests ?? 0;
  }

  /** Forgets the failures of the node's previous process. */
  noteRestart(node: NodeId): void {
    const peer = this.#peers.get(node);
    peer?.shedder.open();
    peer?.caller.forgetSilence();
  }

  /**
   * Monotonic time at which a session was last found to have ended early; -Infinity for never. This is the only way for
   * a paused virtual machine to learn that its clocks stopped.
   */
  get sessionLostMs(): number {
    return this.#sessionLostMs;
  }

  /** The smoothed round-trip time; undefined before the first batch response. */
  roundTripMs(node: NodeId): number | undefined {
    return this.#peers.get(node)?.queue.roundTripMs;
  }

  metrics(): readonly Metric[] {
    let queued = 0;
    for (const { queue, heavy, cached, bulk } of this.#peers.values()) {
      queued += queue.queued + heavy.queued + cached.queued + bulk.queued;
    }
    return peerMetrics(this.stats, queued);
  }

  /** Cancels all timers and fails the queued messages. */
  close(): void {
    for (const peer of this.#peers.values()) {
      peer.queue.close();
      peer.heavy.close();
      peer.cached.close();
      peer.bulk.close();
      peer.copies.close();
      peer.pinger.close();
      peer.caller.close();
    }
  }

  #newDirectQueue(caller: PeerCaller): DirectQueue {
    const { env, clusterId } = this.#options;
    return new DirectQueue({ env, caller, clusterId, stats: this.stats });
  }

  #addPeer(node: NodeId): Peer {
    const { env, addressOf, clusterId } = this.#options;
    const shedder = new LoadShedder(env);
    const onSession = (): void => {
      shedder.open();
      queue.noteResponse();
    };
    const ping = (): void => {
      if (!queue.isIdle) return;
      queue.send(PROBE, PROBE.request.encode(node), PING_TIMEOUT_MS).catch(() => undefined);
    };
    const caller = this.#newCaller(node, () => addressOf(node), onSession);
    const pinger = new Pinger({ clock: env.clock, caller, ping });
    const queueOptions = { env, caller, clusterId, stats: this.stats, shedder, pinger };
    const copies = new PeerQueue({ ...queueOptions, shedder: new LoadShedder(env) });
    const bypass = new ReadBypass(env.clock, copies);
    const queue = new PeerQueue({ ...queueOptions, bypass, mayStream: true });
    const peer: Peer = {
      caller,
      shedder,
      pinger,
      queue,
      direct: new DirectQueue(queueOptions),
      heavy: new PeerQueue(queueOptions),
      cached: new PeerQueue({ ...queueOptions, bypass, mayStream: true }),
      copies,
      bulk: new PeerQueue({ ...queueOptions, bypass }),
      bulkDirect: new DirectQueue(queueOptions, BULK_LIMITS),
    };
    this.#peers.set(node, peer);
    return peer;
  }

  #newCaller(
    target: NodeId | null,
    addressOf: () => string | undefined,
    onSession?: () => void,
  ): PeerCaller {
    const { env, checkFirstContact, onRejected } = this.#options;
    const caller: PeerCaller = new PeerCaller({
      env,
      identity: this.#identity,
      stats: this.stats,
      target,
      addressOf,
      onSessionLost: this.#onSessionLost,
      ...(onSession !== undefined && { onSession }),
      ...(onRejected !== undefined && { onRejected }),
      ...(checkFirstContact !== undefined && {
        checkFirstContact: (peer, url) => {
          // A separate queue: the regular one may be full of messages that wait for this check.
          const queue = this.#newDirectQueue(caller);
          const probe: Probe = (fields, timeoutMs) => queue.send(PROBE, fields, timeoutMs);
          return checkFirstContact(peer, probe, url);
        },
      }),
    });
    return caller;
  }

  #addAddress(url: string): DirectQueue {
    const queue = this.#newDirectQueue(this.#newCaller(null, () => url));
    this.#byAddress.set(url, queue);
    return queue;
  }
}
