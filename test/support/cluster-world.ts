/** Several Clusters on an in-memory network with one virtual clock, to test membership without sockets or disks. */

import { createHash } from "node:crypto";
import { decode, encode } from "@msgpack/msgpack";
import { Cluster } from "../../src/cluster/cluster.ts";
import type { ClusterConfig, ClusterOptions } from "../../src/cluster/layout/cluster-options.ts";
import {
  type PeerChannel,
  PeerError,
  refusalWhenFull,
  type SendOptions,
  type WireFields,
} from "../../src/cluster/peers/wire/peer-channel.ts";
import { IDLE_WORK, type RebalanceWork } from "../../src/cluster/rebalance/work.ts";
import { VERSION } from "../../src/config/node-config.ts";
import { type ClusterId, type NodeId, parseNodeId } from "../../src/core/base/ids.ts";
import { DiskFullError } from "../../src/env/disk.ts";
import type { Env } from "../../src/env/env.ts";
import type { LogFields } from "../../src/env/logger.ts";
import type { MetaStore, MetaValues } from "../../src/env/meta-store.ts";
import type { Random } from "../../src/env/random.ts";
import {
  byName,
  type HandlersByName,
  MESSAGES,
  type MessageName,
  nameOf,
} from "./peer-messages.ts";
import { type NodeClock, VirtualClock } from "./virtual-clock.ts";

/** Mulberry32: enough for tests, the same on every runtime. */
export function seededRandom(seed: number): Random {
  let state = seed | 0;
  const next = (): number => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return (mixed ^ (mixed >>> 14)) >>> 0;
  };
  return {
    below: (limit) => (limit <= 1 ? 0 : next() % limit),
    bytes: (count) => Uint8Array.from({ length: count }, () => next() & 0xff),
  };
}

export class MemoryMeta implements MetaStore {
  readonly values = new Map<string, Uint8Array>();
  readonly whenDurable = (): null => null;
  readonly syncNow = (): void => undefined;

  get(name: string): Uint8Array | undefined {
    return this.values.get(name)?.slice();
  }
  set(name: string, value: Uint8Array): void {
    this.values.set(name, value.slice());
  }
  setAll(values: MetaValues): void {
    for (const [name, value] of values) this.set(name, value);
  }
  delete(...names: string[]): void {
    for (const name of names) this.values.delete(name);
  }
  names(prefix: string): string[] {
    return [...this.values.keys()].filter((name) => name.startsWith(prefix)).sort();
  }
}

export interface LogLine {
  readonly node: number;
  readonly level: string;
  readonly event: string;
  readonly fields: LogFields;
}

/** One node's directory and, while it runs, its process. */
export interface TestNode {
  readonly index: number;
  readonly id: NodeId;
  meta: MemoryMeta;
  clusterId: ClusterId | undefined;
  incarnation: number;
  config: ClusterConfig;
  keys: number;
  bytes: number;
  freeBytes: number;
  fsyncMs: number | null;
  /** Overrides the rebalance progress that #work would report. */
  work: Partial<RebalanceWork>;
  /** In bytes per second. */
  copyRate: number;
  clock: NodeClock;
  cluster: Cluster;
  channel: PeerChannel;
  handlers: HandlersByName;
  running: boolean;
  /** Its copy check is pending. */
  mayVote: boolean;
  /** If false, it announces itself before it checks whether its id is in use. */
  asksFirst: boolean;
  /** How often it learned that another process had replaced it. */
  replaced: number;
  /** How often it learned that it was removed from the cluster. */
  removed: number;
  /** Why its process was told to stop, because the cluster is too old. */
  clusterTooOld: string | null;
}

type CallOf = [
  target: TestNode | undefined,
  kind: MessageName,
  fields: WireFields,
  options: SendOptions,
];

/** A message may be dropped or delayed: undefined delivers it after the world's latency, null drops it. */
export type Interference = (
  from: number,
  to: number,
  kind: MessageName,
  isResponse: boolean,
  bytes: number,
) => number | null | undefined;

export class ClusterWorld {
  readonly clock = new VirtualClock();
  readonly nodes: TestNode[] = [];
  readonly logs: LogLine[] = [];
  /** Errors other than PeerError that a handler threw. Each is a bug, whatever the test is about. */
  readonly faults: unknown[] = [];
  readonly trace = createHash("sha256");
  /** Further names of nodes' addresses. */
  readonly aliases = new Map<string, TestNode>();
  /** The releases that nodes report in place of the current one, by index. */
  readonly releases = new Map<number, string>();
  /** Sees the fields of each message that is sent. */
  onMessage?: (from: number, to: number, kind: MessageName, fields: WireFields) => void;
  latencyMs = 1;
  interfere: Interference = () => undefined;
  readonly #random: Random;

  constructor(seed = 1) {
    this.#random = seededRandom(seed);
  }

  /** Makes the directory of a node and starts it. */
  add(config: Partial<ClusterConfig> = {}): TestNode {
    const index = this.nodes.length;
    const hex = (index + 1).toString(16);
    const id = parseNodeId(hex.padStart(2, "0").repeat(16));
    const url = `http://node-${index}:7071`;
    const full: ClusterConfig = {
      region: ["eu", "us", "ap"][index % 3] as string,
      zone: "a",
      weight: 1,
      role: "storage",
      url: `http://node-${index}:7070`,
      peerUrl: url,
      join: index === 0 ? [] : ["http://node-0:7071"],
      bootstrapExpect: 1,
      partitions: 16,
      copies: 3,
      gossipIntervalMs: 500,
      open: false,
      loopbackOnly: true,
      ...config,
    };
    const directory = { index, id, meta: new MemoryMeta(), clusterId: undefined, incarnation: 0 };
    const process = this.#process(directory, full, false);
    const node: TestNode = {
      ...directory,
      config: full,
      keys: 0,
      bytes: 0,
      freeBytes: 0,
      fsyncMs: null,
      work: {},
      running: true,
      mayVote: true,
      copyRate: 100_000,
      asksFirst: true,
      replaced: 0,
      removed: 0,
      clusterTooOld: null,
      ...process,
    };
    this.nodes.push(node);
    this.#launch(node);
    return node;
  }

  /** kill -9: the database stays. */
  kill(node: TestNode): void {
    node.clock.kill();
    node.running = false;
  }

  /** Starts the process again; `lostDatabase` is a new actor id on an empty database under the old identity. */
  restart(node: TestNode, lostDatabase = false): void {
    if (node.running) this.kill(node);
    if (lostDatabase) node.meta = new MemoryMeta();
    Object.assign(node, this.#process(node, node.config, lostDatabase), {
      running: true,
      clusterTooOld: null,
    });
    this.#launch(node);
  }

  logged(event: string): readonly LogLine[] {
    return this.logs.filter((line) => line.event === event);
  }

  async runFor(ms: number): Promise<void> {
    await this.clock.run(this.clock.monotonicMs() + ms);
    if (this.faults.length > 0) throw this.faults[0];
  }

  async until(done: () => boolean, limitMs: number, what: string): Promise<void> {
    await this.clock.runUntil(done, limitMs, what);
    if (this.faults.length > 0) throw this.faults[0];
  }

  /** Runs the clock until the promise has settled. */
  async settle<T>(promise: Promise<T>, limitMs = 20_000): Promise<T> {
    let settled = false;
    const watched = promise.finally(() => {
      settled = true;
    });
    watched.catch(() => undefined);
    await this.until(() => settled, limitMs, "a promise settles");
    return watched;
  }

  /** A second process on a copy of the node's directory, reached at an address of its own. */
  clone(node: TestNode, asksFirst = true): TestNode {
    const index = this.nodes.length;
    const meta = new MemoryMeta();
    for (const [name, value] of node.meta.values) meta.set(name, value);
    const config = { ...node.config, peerUrl: `http://node-${index}:7071` };
    const directory = { ...node, index, meta, config, asksFirst };
    const twin: TestNode = { ...directory, ...this.#process(directory, config, false) };
    this.nodes.push(twin);
    this.#launch(twin);
    return twin;
  }

  #process(
    directory: Pick<TestNode, "index" | "id" | "meta" | "clusterId" | "incarnation">,
    config: ClusterConfig,
    actorIsNew: boolean,
  ): Pick<TestNode, "clock" | "cluster" | "channel" | "handlers" | "incarnation"> {
    const { index, id, meta, clusterId } = directory;
    const incarnation = directory.incarnation + 1;
    const clock = this.clock.clockFor();
    const live = (): TestNode | undefined => this.nodes.find((node) => node.index === index);
    const release = this.releases.get(index) ?? VERSION;
    const lostRequests = new Map<NodeId, number>();
    const channel = this.#channel(index, id, clock, lostRequests);
    const options: ClusterOptions = {
      env: this.#env(index, clock),
      meta,
      channel,
      lostRequests: (node) => lostRequests.get(node) ?? 0,
      roundTripMs: () => undefined,
      onNewProcess: () => undefined,
      self: id,
      clusterId,
      incarnation,
      config,
      load: () => ({
        keys: live()?.keys ?? 0,
        bytes: live()?.bytes ?? 0,
        hints: { count: 0, bytes: 0 },
      }),
      freeBytes: () => live()?.freeBytes ?? 0,
      fsyncMs: () => live()?.fsyncMs ?? null,
      processReport: () => ({
        version: release,
        diskBytes: 0,
        freeBytes: live()?.freeBytes ?? 0,
        peerTls: null,
        isRebuilding: false,
      }),
      spaceReport: () => ({ isFull: false, freeInodesPercent: null }),
      isReady: () => true,
      hasRows: () => (live()?.keys ?? 0) > 0,
      actorIsNew,
      mayVote: () => live()?.mayVote !== false,
      onRemoved: () => {
        const node = live();
        if (node !== undefined) node.removed++;
      },
      onClusterTooOld: (reason) => {
        const node = live();
        if (node !== undefined) node.clusterTooOld = reason;
      },
      onReplaced: () => {
        const node = live();
        if (node !== undefined) node.replaced++;
      },
    };
    const worker = {
      work: () => this.#work(live()),
      copyRate: () => live()?.copyRate ?? 100_000,
      setCopyRate: (bytesPerSecond: number) => {
        const node = live();
        if (node !== undefined) node.copyRate = bytesPerSecond;
      },
    };
    const cluster = new Cluster(options, worker);
    return { clock, cluster, channel, handlers: byName(cluster.handlers), incarnation };
  }

  /** By default a node copies instantly, and is empty when it owns nothing. */
  #work(node: TestNode | undefined): RebalanceWork {
    if (node === undefined) return IDLE_WORK;
    const document = node.cluster.layout()?.document;
    const owns = Object.values(document?.assignments ?? {})
      .flat(2)
      .includes(node.id);
    const copied = document?.change?.round?.id ?? 0;
    const deliveredUnder = document?.relabelling === undefined ? 0 : (document.change?.moved ?? 0);
    return { ...IDLE_WORK, copied, holdsNothing: !owns, deliveredUnder, ...node.work };
  }

  #launch(node: TestNode): void {
    node.cluster.onClusterId((clusterId) => {
      node.clusterId = clusterId;
    });
    node.cluster.start();
  }

  #env(index: number, clock: NodeClock): Env {
    const log =
      (level: string) =>
      (event: string, fields: LogFields = {}): void => {
        this.logs.push({ node: index, level, event, fields });
      };
    const unused = (): never => {
      throw new Error("not part of this test world");
    };
    return {
      clock,
      random: seededRandom(this.#random.below(2 ** 32)),
      crypto: {
        sha256: (bytes) => new Uint8Array(createHash("sha256").update(bytes).digest()),
        hmacSha256: unused,
        hkdfSha256: unused,
        equal: unused,
        sha256InParts: unused,
      },
      hasher: { hash64: unused, hash64InParts: unused, hash128: unused },
      logger: { debug: log("debug"), info: log("info"), warn: log("warn"), error: log("error") },
      transport: { call: unused },
      failStop: (reason, cause) => {
        const node = this.nodes[index];
        if (node !== undefined) this.kill(node);
        throw new Error(reason, { cause });
      },
    };
  }

  /** Counts the requests to each node that time out in `lost`. */
  #channel(from: number, self: NodeId, clock: NodeClock, lost: Map<NodeId, number>): PeerChannel {
    const call = (...[target, kind, fields, options]: CallOf): Promise<WireFields> => {
      const response = this.#call(from, self, clock, target, kind, fields, options);
      response.catch((error: PeerError) => {
        if (target && error.code === "timeout") lost.set(target.id, (lost.get(target.id) ?? 0) + 1);
      });
      return response;
    };
    // Like PeerClient, send only probes before the handshake.
    const met = new Set<TestNode>();
    const send = async (...[target, kind, fields, options]: CallOf): Promise<WireFields> => {
      const mayMeet = this.nodes[from]?.asksFirst === true && target?.running === true;
      if (kind !== "probe" && mayMeet && !met.has(target)) {
        const probe = (question: WireFields, timeoutMs: number): Promise<WireFields> =>
          call(target, "probe", question, { timeoutMs, queue: "direct" });
        await this.nodes[from]?.cluster.checkFirstContact(target.id, probe, target.config.peerUrl);
        met.add(target);
      }
      return call(target, kind, fields, options);
    };
    return {
      send: (node, kind, fields, options) => {
        const refusal = this.nodes[from]?.cluster.gate.outgoingRefusal(node, kind);
        if (refusal) return Promise.reject(refusal);
        const known = this.nodes[from]?.cluster.addressOf(node);
        if (known === undefined) {
          return Promise.reject(new PeerError("unreachable", "no_address", "Address not known"));
        }
        const target = this.#at(known);
        if (target !== undefined && target.id !== node) {
          return Promise.reject(
            new PeerError("unreachable", "wrong_node", "Another node is there"),
          );
        }
        return send(target, nameOf(kind), fields, options);
      },
      sendTo: (url, kind, fields, timeoutMs) => {
        const target = this.#at(url) ?? this.aliases.get(url);
        return send(target, nameOf(kind), fields, { timeoutMs, queue: "direct" });
      },
    };
  }

  /** A running node takes over the address of one that has stopped. */
  #at(url: string): TestNode | undefined {
    const named = this.nodes.filter((node) => node.config.peerUrl === url);
    return named.find((node) => node.running) ?? named[0];
  }

  #call(
    from: number,
    self: NodeId,
    clock: NodeClock,
    target: TestNode | undefined,
    kind: MessageName,
    fields: WireFields,
    options: SendOptions,
  ): Promise<WireFields> {
    // Pass through the codec, so that unencodable messages fail and nodes share no memory.
    const request = encode(fields);
    this.trace
      .update(`${this.clock.monotonicMs()} ${from} ${target?.index} ${kind}`)
      .update(request);
    return new Promise((resolve, reject) => {
      const timer = clock.after(options.timeoutMs, () => {
        reject(
          new PeerError("timeout", "timeout", `No answer to ${kind} in ${options.timeoutMs} ms`),
        );
      });
      const settle = (act: () => void): void => {
        timer.cancel();
        act();
      };
      if (target === undefined) {
        settle(() => reject(new PeerError("unreachable", "unreachable", "Unknown address")));
        return;
      }
      const { index } = target;
      const arrive = async (): Promise<void> => {
        const node = this.nodes[index];
        if (node === undefined || !node.running) {
          clock.after(this.latencyMs, () =>
            settle(() => reject(new PeerError("unreachable", "unreachable", "Refused"))),
          );
          return;
        }
        const response = await this.#respond(node, kind, request, self, options.timeoutMs);
        if (!(response instanceof PeerError)) this.onMessage?.(index, from, kind, response);
        const bytes = response instanceof PeerError ? 0 : encode(response).length;
        const delayMs = this.interfere(index, from, kind, true, bytes);
        if (delayMs === null || !node.running) return;
        clock.after(delayMs ?? this.latencyMs, () =>
          settle(() => (response instanceof PeerError ? reject(response) : resolve(response))),
        );
      };
      this.onMessage?.(from, index, kind, decode(request) as WireFields);
      const delayMs = this.interfere(from, index, kind, false, request.length);
      // On the target's clock: a stalled process reads its socket late.
      if (delayMs !== null) {
        const network = target.running ? target.clock : this.clock;
        network.after(delayMs ?? this.latencyMs, () => void arrive());
      }
    });
  }

  async #respond(
    node: TestNode,
    kind: MessageName,
    request: Uint8Array,
    from: NodeId,
    timeoutMs: number,
  ): Promise<WireFields | PeerError> {
    const handler = node.handlers[kind];
    if (handler === undefined) return new PeerError("refused", "unknown_kind", kind);
    const refusal = node.cluster.gate.incomingRefusal(from, MESSAGES[kind]);
    if (refusal !== null) return refusal;
    try {
      const fields = decode(request) as WireFields;
      const response = await handler(fields, { from, timeoutMs, diesMs: Number.POSITIVE_INFINITY });
      return decode(encode(response)) as WireFields;
    } catch (error) {
      if (error instanceof PeerError) return error;
      if (error instanceof DiskFullError) return refusalWhenFull(MESSAGES[kind], error);
      this.faults.push(error);
      return new PeerError("refused", "internal", String(error));
    }
  }
}

/** A formed cluster of this many nodes. */
export async function formedWorld(
  size: number,
  seed = 1,
  config: Partial<ClusterConfig> = {},
): Promise<ClusterWorld> {
  const world = new ClusterWorld(seed);
  for (let i = 0; i < size; i++) world.add({ bootstrapExpect: size, ...config });
  await world.until(
    () => world.nodes.every((node) => !node.cluster.refusesWrites()),
    30_000,
    `${size} nodes form a cluster`,
  );
  return world;
}
