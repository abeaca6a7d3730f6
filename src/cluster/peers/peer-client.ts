import type { NodeId } from "../../core/base/ids.ts";
import { FALLBACK_AFTER_MIN_MS } from "../../core/base/limits.ts";
import type { Metric } from "../../core/base/metrics.ts";
import { BoundedMap } from "../../core/collections/bounded-map.ts";
import type { MachineClock } from "../../env/clock.ts";
import type { CallerIdentity } from "./auth/peer-sessions.ts";
import { PeerCaller } from "./caller/peer-caller.ts";
import { expired } from "./caller/peer-message.ts";
import { newPeerStats, type PeerStats, peerMetrics } from "./caller/peer-stats.ts";
import { BULK_LIMITS, DirectLane } from "./lanes/direct-lane.ts";
import { LoadShedder } from "./lanes/load-shedder.ts";
import type { PeerLag } from "./lanes/peer-lag.ts";
import { PeerLane } from "./lanes/peer-lane.ts";
import { Pinger } from "./lanes/pinger.ts";
import { ReadBypass } from "./lanes/read-bypass.ts";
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
  readonly lane: PeerLane;
  readonly direct: DirectLane;
  readonly heavy: PeerLane;
  readonly cached: PeerLane;
  /** The lane of ReadBypass. */
  readonly copies: PeerLane;
  readonly pinger: Pinger;
  /** A batch lane and a direct lane for the slices of batches. */
  readonly bulk: PeerLane;
  readonly bulkDirect: DirectLane;
}

/** The sending side of the peer protocol, shared by all modules of a node. */
export class PeerClient implements PeerChannel, PeerLag {
  readonly stats: PeerStats = newPeerStats();
  readonly #options: PeerClientOptions;
  readonly #identity: CallerIdentity;
  readonly #peers = new Map<NodeId, Peer>();
  readonly #byAddress = new BoundedMap<string, DirectLane>(ADDRESSES_MAX);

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
    if (options.lane === "batch") {
      // The peer's health is judged by the main lane, which therefore gets the message if it has no other.
      const light = options.isCached === true && !peer.lane.isIdle ? peer.cached : peer.lane;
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
    const lane = this.#byAddress.get(url) ?? this.#addAddress(url);
    const send = (leftMs: number): Promise<WireFields> => lane.send(kind, fields, leftMs);
    return kind.skipsBarrier === undefined ? this.#afterBarrier(timeoutMs, send) : send(timeoutMs);
  }

  /** A percentile of the node's recent response times, queueing included. 0 before the first response. */
  latencyMs(node: NodeId, percent: number): number {
    return this.#peers.get(node)?.lane.latencyMs(percent) ?? 0;
  }

  waitedMs(node: NodeId): number {
    const peer = this.#peers.get(node);
    if (peer === undefined || peer.lane.owedSinceMs === Number.POSITIVE_INFINITY) return 0;
    const nowMs = this.#options.env.clock.monotonicMs();
    const waitedMs = peer.caller.resender.timer.awakeMs(peer.lane.owedSinceMs, nowMs);
    if (waitedMs > AVOIDED_MS) peer.pinger.retry(nowMs);
    return waitedMs;
  }

  overdueMs(node: NodeId): number {
    const medianMs = this.#peers.get(node)?.lane.medianMs ?? 0;
    return Math.max(FALLBACK_AFTER_MIN_MS, 1.5 * medianMs + FALLBACK_AFTER_MIN_MS / 3);
  }

  isOverdue(node: NodeId): boolean {
    return this.waitedMs(node) > this.overdueMs(node);
  }

  /** The median of the node's recent response times, and at least its distance. */
  medianMs(node: NodeId): number {
    return this.#peers.get(node)?.lane.medianMs ?? 0;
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

  /** How many requests to the node have got no response, on any lane. It never falls. */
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
    return this.#peers.get(node)?.lane.roundTripMs;
  }

  metrics(): readonly Metric[] {
    let queued = 0;
    for (const { lane, heavy, cached, bulk } of this.#peers.values()) {
      queued += lane.queued + heavy.queued + cached.queued + bulk.queued;
    }
    return peerMetrics(this.stats, queued);
  }

  /** Cancels all timers and fails the queued messages. */
  close(): void {
    for (const peer of this.#peers.values()) {
      peer.lane.close();
      peer.heavy.close();
      peer.cached.close();
      peer.bulk.close();
      peer.copies.close();
      peer.pinger.close();
      peer.caller.close();
    }
  }

  #newDirectLane(caller: PeerCaller): DirectLane {
    const { env, clusterId } = this.#options;
    return new DirectLane({ env, caller, clusterId, stats: this.stats });
  }

  #addPeer(node: NodeId): Peer {
    const { env, addressOf, clusterId } = this.#options;
    const shedder = new LoadShedder(env);
    const onSession = (): void => {
      shedder.open();
      lane.noteResponse();
    };
    const ping = (): void => {
      if (!lane.isIdle) return;
      lane.send(PROBE, PROBE.request.encode(node), PING_TIMEOUT_MS).catch(() => undefined);
    };
    const caller = this.#newCaller(node, () => addressOf(node), onSession);
    const pinger = new Pinger({ clock: env.clock, caller, ping });
    const laneOptions = { env, caller, clusterId, stats: this.stats, shedder, pinger };
    const copies = new PeerLane({ ...laneOptions, shedder: new LoadShedder(env) });
    const bypass = new ReadBypass(env.clock, copies);
    const lane = new PeerLane({ ...laneOptions, bypass, mayStream: true });
    const peer: Peer = {
      caller,
      shedder,
      pinger,
      lane,
      direct: new DirectLane(laneOptions),
      heavy: new PeerLane(laneOptions),
      cached: new PeerLane({ ...laneOptions, bypass, mayStream: true }),
      copies,
      bulk: new PeerLane({ ...laneOptions, bypass }),
      bulkDirect: new DirectLane(laneOptions, BULK_LIMITS),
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
          // A separate lane: the regular one may be full of messages that wait for this check.
          const lane = this.#newDirectLane(caller);
          const probe: Probe = (fields, timeoutMs) => lane.send(PROBE, fields, timeoutMs);
          return checkFirstContact(peer, probe, url);
        },
      }),
    });
    return caller;
  }

  #addAddress(url: string): DirectLane {
    const lane = this.#newDirectLane(this.#newCaller(null, () => url));
    this.#byAddress.set(url, lane);
    return lane;
  }
}
