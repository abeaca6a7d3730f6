/**
 * Real nodes that all have the same `--founders`, before and while they form their cluster. Unlike in world.ts, a
 * machine can lose its whole data directory, and then returns as a new node at the same address.
 */
import { decode } from "@msgpack/msgpack";
import { decodeLayout } from "../../../src/cluster/layout/layout-codec.ts";
import type { NodeConfig } from "../../../src/config/node-config.ts";
import { bytesToHex } from "../../../src/core/base/bytes.ts";
import type { Hasher } from "../../../src/core/base/hasher.ts";
import { type ClusterId, type NodeId, parseNodeId } from "../../../src/core/base/ids.ts";
import type { LayoutDocument } from "../../../src/core/layout/layout.ts";
import type { Env } from "../../../src/env/env.ts";
import type { LogFields } from "../../../src/env/logger.ts";
import type { Transport } from "../../../src/env/transport.ts";
import { createNode } from "../../../src/node.ts";
import type { NodeData } from "../../../src/offline/node-data.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import type { Violation } from "../checkers/report.ts";
import { observedDisk } from "../observed-disk.ts";
import type { NetworkOptions } from "../options.ts";
import { SeededRandom } from "../seeded-random.ts";
import { simCrypto } from "../sim-crypto.ts";
import { SimDisk } from "../sim-disk.ts";
import { peerUrlOf, SimNetwork } from "../sim-network.ts";
import { ProcessExit, SimProcess } from "../sim-process.ts";
import { SimValueFiles } from "../sim-value-files.ts";
import { Trace } from "../trace.ts";

export interface FoundingOptions {
  readonly seed: number;
  /** The first machines. */
  readonly founders: number;
  /** Further machines with the same list. */
  readonly others: number;
  /** The longest fsync. */
  readonly syncMs: number;
  readonly network: NetworkOptions;
  /** Changes the configuration of all nodes. */
  readonly config?: Partial<NodeConfig>;
}

export interface Machine {
  readonly index: number;
  id: NodeId;
  disk: SimDisk;
  clusterId: ClusterId | undefined;
  incarnation: number;
  process: SimProcess | null;
  /** Changes the configuration of its next start. */
  config: Partial<NodeConfig>;
  /** Its process crashes after this many further commits, when it tries the next. */
  commitsLeft: number;
  /** While this is set, its fsyncs hang. */
  isSyncHeld: boolean;
  /** It has had another data directory before. */
  hasLostDisk: boolean;
}

const STEP_MS = 50;
/** What a node that waits or recovers may log as an error. */
const EXPECTED_ERRORS = new Set(["not-joined", "join-refused", "recovering-layout"]);
const ignore = (): void => undefined;

export class FoundingWorld {
  readonly clock = new VirtualClock({ isSealed: true });
  readonly random: SeededRandom;
  readonly trace: Trace;
  readonly network: SimNetwork;
  readonly machines: readonly Machine[];
  readonly founders: readonly Machine[];
  readonly violations: Violation[] = [];
  readonly logs: { readonly node: number; readonly event: string; readonly fields: LogFields }[] =
    [];
  /** Faults injected and states reached. */
  readonly reached = new Set<string>();
  /** The clusters whose first layout has been written, since the operator last started over. */
  readonly clusters = new Set<ClusterId>();
  /** Stands between each node and the network. */
  proxy: (transport: Transport, from: number) => Transport = (transport) => transport;
  readonly #options: FoundingOptions;
  readonly #hasher: Hasher;

  constructor(options: FoundingOptions, hasher: Hasher, keepTrace = false) {
    this.#options = options;
    this.#hasher = hasher;
    this.random = new SeededRandom(Math.imul(options.seed + 11, 0x85ebca6b));
    this.trace = new Trace(keepTrace);
    this.machines = Array.from({ length: options.founders + options.others }, (_, index) => ({
      ...this.#newDirectory(),
      index,
      process: null,
      config: {},
      hasLostDisk: false,
      commitsLeft: Number.POSITIVE_INFINITY,
      isSyncHeld: false,
    }));
    this.founders = this.machines.slice(0, options.founders);
    this.network = new SimNetwork({
      clock: this.clock,
      random: this.random.fork(),
      options: options.network,
      hasStreams: false,
      trace: this.trace,
      processAt: (index) => (this.isUp(index) ? (this.at(index).process ?? undefined) : undefined),
      regionOf: () => 0,
      onTake: () => ignore,
      count: ignore,
      onRequest: ignore,
      onReceived: ignore,
      onUnanswered: ignore,
      onResponse: ignore,
    });
  }

  get nowMs(): number {
    return this.clock.monotonicMs();
  }

  at(index: number): Machine {
    const machine = this.machines[index];
    if (machine === undefined) throw new Error(`The world has no machine ${index}`);
    return machine;
  }

  isUp(index: number): boolean {
    const process = this.machines[index]?.process;
    return process?.alive === true && process.node !== null;
  }

  layoutOf(index: number): LayoutDocument | null {
    const stored = this.at(index).disk.meta("layout/document");
    return stored === undefined ? null : decodeLayout(stored);
  }

  /** The cluster id that the machine has reserved, if no crash can undo that. */
  reservationOf(index: number): string | null {
    const stored = this.at(index).disk.durableMeta("cluster/reservation");
    return stored === undefined ? null : (decode(stored) as [[string]])[0][0];
  }

  /** Null if `/readyz` returns 200. */
  async whyNotReady(index: number): Promise<string | null> {
    const node = this.isUp(index) ? this.at(index).process?.node : null;
    const response = await node?.fetch(new Request(`http://node-${index}:7070/readyz`));
    if (response === undefined) return "it is down";
    return response.ok ? null : ((await response.json()) as { detail: string }).detail;
  }

  violate(checker: string, text: string): void {
    this.trace.add(this.nowMs, `VIOLATION ${checker} ${text}`);
    this.violations.push({ checker, atMs: this.nowMs, text });
  }

  /** Runs until `done`, for at most `forMs`. Returns whether it is done. */
  async run(
    forMs: number,
    done?: () => boolean | Promise<boolean>,
    stepMs = STEP_MS,
  ): Promise<boolean> {
    const endMs = this.nowMs + forMs;
    for (;;) {
      if (await done?.()) return true;
      if (this.nowMs >= endMs) return false;
      await this.clock.run(done === undefined ? endMs : Math.min(endMs, this.nowMs + stepMs));
    }
  }

  /** Starts those that are not running. */
  start(...indexes: readonly number[]): void {
    for (const index of indexes) if (!this.isUp(index)) this.#boot(this.at(index));
  }

  /** A power cut, which undoes the newest `undone` of the commits that wait for their fsync, or any number. */
  crash(index: number, undone?: number): void {
    const { process, disk } = this.at(index);
    if (process?.alive !== true) return;
    this.trace.add(this.nowMs, `crash ${index}`);
    process.kill();
    disk.crash(Math.min(disk.syncing, undone ?? this.random.below(disk.syncing + 1)));
  }

  loseDisk(index: number): void {
    this.crash(index);
    this.trace.add(this.nowMs, `disk lost ${index}`);
    Object.assign(this.at(index), this.#newDirectory(), { hasLostDisk: true });
  }

  /** What an operator does on a node's advice: stops all nodes, and empties their directories. */
  emptyAll(): void {
    for (const { index } of this.machines) this.loseDisk(index);
    for (const machine of this.machines) machine.hasLostDisk = false;
    this.clusters.clear();
  }

  #newDirectory(): Pick<Machine, "id" | "disk" | "clusterId" | "incarnation"> {
    const id = parseNodeId(bytesToHex(this.random.bytes(16)));
    return { id, disk: new SimDisk(), clusterId: undefined, incarnation: 0 };
  }

  #boot(machine: Machine): void {
    const { index } = machine;
    this.trace.add(this.nowMs, `boot ${index}`);
    const process = new SimProcess({
      index,
      clock: this.clock,
      random: this.random.fork(),
      wallOffsetMs: 0,
      driftPpm: 0,
      turnMs: this.#options.network.turnMs,
      onCrashPoint: () => this.crash(index),
      hasUncommitted: () => false,
    });
    machine.process = process;
    machine.incarnation++;
    try {
      const parts = { env: this.#envOf(process), data: this.#dataOf(machine, process) };
      process.node = createNode({
        ...parts,
        config: this.#configOf(machine),
        runtime: "simulator",
      });
      process.node.start();
    } catch (error) {
      if (process.alive) throw error;
      this.reached.add("a start failed");
    }
  }

  #configOf({ index, config }: Machine): NodeConfig {
    return {
      region: "eu",
      zone: `z${index}`,
      weight: 1,
      role: "storage",
      url: `http://node-${index}:7070`,
      peerUrl: peerUrlOf(index),
      join: [],
      founders: this.founders.map((founder) => peerUrlOf(founder.index)),
      bootstrapExpect: this.founders.length,
      partitions: 16,
      copies: 3,
      secrets: [new Uint8Array(32)],
      cacheBytes: 1 << 20,
      durability: "power",
      corsOrigins: [],
      requestTimeoutMs: 1_000,
      gossipIntervalMs: 1_000,
      open: false,
      loopbackOnly: true,
      antiEntropyIntervalMs: 60_000,
      // Most faults aim at the first seconds, in which the founders must then reserve.
      foundersListenMs: 0,
      ...this.#options.config,
      ...config,
    };
  }

  #dataOf(machine: Machine, process: SimProcess): NodeData {
    const after = (done: () => void): void => {
      const delayMs = machine.isSyncHeld ? STEP_MS : this.random.between(0, this.#options.syncMs);
      process.clock.after(delayMs, () => (machine.isSyncHeld ? after(done) : done()));
    };
    const observer = {
      wrote: ignore,
      wroteSideRow: ignore,
      deleted: ignore,
      deletedSideRow: ignore,
      committed: ignore,
      rolledBack: ignore,
      noted: (name: string) =>
        name === "layout/document" ? this.#judgeLayout(machine) : undefined,
    };
    const beforeCommit = (): void => {
      if (machine.commitsLeft-- > 0) return;
      machine.commitsLeft = Number.POSITIVE_INFINITY;
      this.crash(machine.index);
      throw new ProcessExit("simulated: killed before a commit");
    };
    return {
      nodeId: machine.id,
      clusterId: machine.clusterId,
      setClusterId: (id) => {
        if (process.alive) machine.clusterId = id;
      },
      disk: observedDisk(machine.disk.open({ after, block: ignore }), observer, beforeCommit),
      values: new SimValueFiles().open(),
      incarnation: machine.incarnation,
      forgotten: false,
      close: ignore,
    };
  }

  #envOf(process: SimProcess): Env {
    const { index } = process;
    const log = (event: string, fields: LogFields = {}): void => {
      if (!process.alive) return;
      this.logs.push({ node: index, event, fields });
      this.trace.add(this.nowMs, `log ${index} ${event} ${JSON.stringify(fields)}`);
    };
    const error = (event: string, fields: LogFields = {}): void => {
      log(event, fields);
      if (!process.alive || EXPECTED_ERRORS.has(event)) return;
      this.violate("error-log", `node ${index} ${event} ${JSON.stringify(fields)}`);
    };
    return {
      clock: process.clock,
      random: this.random.fork(),
      crypto: simCrypto,
      hasher: this.#hasher,
      logger: { debug: ignore, info: log, warn: log, error },
      transport: this.proxy(this.network.transportFor(process), index),
      failStop: (reason, cause) => {
        if (process.alive) this.violate("fail-stop", `node ${index}: ${reason}: ${cause}`);
        this.crash(index);
        throw new ProcessExit(`fail-stop: ${reason}`, { cause });
      },
    };
  }

  /** The machine has written a layout. If it is the first of its cluster, the machine has created that. */
  #judgeLayout({ index }: Machine): void {
    const clusterId = this.layoutOf(index)?.clusterId;
    if (clusterId === undefined || this.clusters.has(clusterId)) return;
    const kept = this.founders.filter(({ hasLostDisk }) => !hasLostDisk);
    if (this.clusters.size > 0)
      this.violate("one-cluster", `node ${index} creates a second cluster`);
    if (index !== 0)
      this.violate("founders", `node ${index} is not the first, but creates a cluster`);
    for (const founder of kept.filter((one) => this.reservationOf(one.index) !== clusterId)) {
      this.violate("founders", `node ${founder.index} has not durably reserved the new cluster`);
    }
    this.clusters.add(clusterId);
  }
}
