/**
 * A cluster of real, unmodified nodes (src/node.ts) with virtual time, a simulated network and disks, and randomness
 * from one seed. Nothing here or below uses real time, a socket or Math.random.
 */

import type { RebalanceControl } from "../../src/cluster/rebalance/control.ts";
import type { NodeConfig } from "../../src/config/node-config.ts";
import { utf8Encode } from "../../src/core/base/bytes.ts";
import type { Hasher } from "../../src/core/base/hasher.ts";
import { DiskFullError } from "../../src/env/disk.ts";
import type { Env } from "../../src/env/env.ts";
import type { LogFields, Logger } from "../../src/env/logger.ts";
import { createNode, type GyreNode } from "../../src/node.ts";
import { ACTOR_META, RESTORED_MARK, RESTORED_META } from "../../src/storage/contract/meta-names.ts";
import { persistLog } from "../../src/storage/sqlite/log-file.ts";
import { VirtualClock } from "../support/virtual-clock.ts";
import { LocalChannels } from "./channel/local-channels.ts";
import { judgeReplaced } from "./checkers/conditions.ts";
import { judgeNamed } from "./checkers/durable-values.ts";
import { judgeFreed } from "./checkers/freeing.ts";
import { Losses } from "./checkers/losses.ts";
import { judgeMachinesOfStep } from "./checkers/machines.ts";
import { ReapBook, reapingLifeMs } from "./checkers/reaping.ts";
import type { Violation } from "./checkers/report.ts";
import { takeScans } from "./checkers/scan-responses.ts";
import { VoteBook } from "./checkers/votes.ts";
import { ClockBook } from "./clocks/clock-book.ts";
import { Custodian } from "./custodian.ts";
import type { ExcuseName } from "./excuses.ts";
import { FaultAtlas } from "./fault-atlas.ts";
import { KindBook } from "./kinds/kind-book.ts";
import { Ledger } from "./ledger.ts";
import { createNodes, expectedAtFounding } from "./machines/sharing.ts";
import { observedDisk } from "./observed-disk.ts";
import { fewestOwners, type SimOptions } from "./options.ts";
import { Overload } from "./overload.ts";
import { Meanwhile } from "./ring/meanwhile.ts";
import { LAYOUT_META, RingBook } from "./ring/ring-book.ts";
import { SeededRandom, streamOf } from "./seeded-random.ts";
import { SetBacks } from "./set-backs.ts";
import { simCrypto } from "./sim-crypto.ts";
import type { SimDiskHandle } from "./sim-disk.ts";
import { peerUrlOf, SimNetwork } from "./sim-network.ts";
import type { SimNode } from "./sim-node.ts";
import { simPages } from "./sim-pages.ts";
import { type CrashPoint, ProcessExit, SimProcess } from "./sim-process.ts";
import { slowSomeSlices } from "./slow-slices.ts";
import { syncTimeOf } from "./sync-times.ts";
import { Trace } from "./trace.ts";
import { WeakOwners } from "./weak-owners.ts";
import { sessionConfig } from "./workload/client.ts";

/** The longest latency of reading, writing or syncing a piece of a large value. */
const FILE_CALL_MAX_MS = 3;
/** Further violations add no information. */
const VIOLATIONS_MAX = 20;
/** Fields whose text comes from the runtime's own errors, and so differs between runtimes. */
const UNTRACED_FIELDS = new Set(["error", "reason", "cause"]);

export const SECRET = utf8Encode("a secret of the simulator: 32 bytes or more");

export class World {
  readonly options: SimOptions;
  /** The nodes read ahead. */
  hasSlowDisks = false;
  /** Their reads may then be too slow for a request. */
  mayDisksCrawl = false;
  /** A read may never end, also after healing. */
  mayDisksHang = true;
  readonly clock = new VirtualClock({ isSealed: true });
  readonly trace: Trace;
  readonly nodes: readonly SimNode[];
  readonly network: SimNetwork;
  readonly ledger: Ledger;
  readonly atlas: FaultAtlas;
  readonly custodian: Custodian;
  readonly losses: Losses;
  readonly setBacks: SetBacks;
  readonly weakOwners: WeakOwners;
  readonly kinds: KindBook;
  readonly clocks: ClockBook;
  readonly overload: Overload;
  readonly violations: Violation[] = [];
  /** Faults injected and states reached, by name. */
  readonly counts = new Map<string, number>();
  /** The keys of workload/appends.ts, which the ledger does not follow. */
  readonly ownersOfAppended = new Map<string, () => readonly number[]>();
  readonly hasher: Hasher;
  /** Null in worlds without rebalancing. */
  readonly ring: RingBook | null;
  /** Null in worlds without the local channel. */
  readonly channels: LocalChannels | null;
  onBooted: (node: SimNode, process: SimProcess) => void = () => undefined;
  /** By the key's hash: the nodes that have logged its row as damaged. */
  readonly #damagedRows = new Map<unknown, number[]>();
  readonly #reaps: ReapBook;
  readonly #votes: VoteBook;
  readonly #random: SeededRandom;
  readonly #turns: SeededRandom;
  readonly #fileTimes: SeededRandom;
  readonly #pageTimes: SeededRandom;
  readonly #syncs: SeededRandom;

  constructor(options: SimOptions, hasher: Hasher, keepTrace: boolean) {
    this.options = options;
    this.hasher = hasher;
    this.trace = new Trace(keepTrace);
    this.#random = new SeededRandom(Math.imul(options.seed + 7, 0x85ebca6b));
    this.#turns = this.#random.fork();
    this.#pageTimes = streamOf(options.seed, "read-ahead");
    this.#fileTimes = streamOf(options.seed, "time of file calls");
    this.#syncs = streamOf(options.seed, "fsyncs");
    const count = (event: string): void => this.count(event);
    const report = (checker: string, text: string): void => this.violate(checker, text);
    this.overload = new Overload(options, this.clock, count);
    this.ledger = new Ledger({ report, count });
    this.ledger.onMinted = (op, key, minted) => {
      this.clocks.stamped(minted.record);
      judgeReplaced(this.ledger, report, op, key, minted);
    };
    this.ledger.onFreed = (key, record, tombstone) => judgeFreed(this, key, record, tombstone);
    this.ledger.onWrote = (index, row) => {
      this.node(index).rowsWritten++;
      judgeNamed(report, this.node(index), row, options.durability === "process");
    };
    this.ledger.lacksValue = (index, row) => this.node(index).lacksValue(row);
    this.nodes = createNodes(options);
    for (const node of this.nodes) {
      node.disk.onSynced = (commits) => this.ledger.synced(node.index, commits);
      node.disk.checkpointCommits = options.syncs?.checkpointCommits ?? Number.POSITIVE_INFINITY;
      node.disk.checkpoint.hasWorker = options.syncs?.hasWorkers === true;
      node.disk.checkpoint.onEvent = count;
      node.disk.checkpoint.onViolation = (text) =>
        report("checkpoints", `node ${node.index}: ${text}`);
    }
    this.clocks = new ClockBook(this);
    this.#reaps = new ReapBook({
      ledger: this.ledger,
      nodes: this.nodes,
      nowMs: () => this.nowMs,
      lifeMs: reapingLifeMs(options),
      report,
    });
    this.custodian = new Custodian(this.ledger, this.nodes, {
      report,
      nowMs: () => this.nowMs,
    });
    // After the custodian, because the atlas reads the holdings that it records at each commit.
    this.atlas = new FaultAtlas(this.ledger, this.nodes, fewestOwners(options), () =>
      this.ring === null ? null : this.ring.voterSets(),
    );
    this.#votes = new VoteBook(this.nodes, report);
    const { onNoted } = this.ledger;
    this.ledger.onNoted = (index, name) => {
      onNoted(index, name);
      this.#votes.noted(this.node(index), name);
    };
    this.weakOwners = new WeakOwners(this.ledger, this.nodes, () => this.nowMs);
    this.setBacks = new SetBacks({
      nodes: this.nodes,
      weaken: (index) => {
        for (const key of this.ledger.keys.values()) this.weakOwners.weaken(index, key);
      },
      report,
      count,
    });
    this.losses = new Losses({
      ledger: this.ledger,
      nodes: this.nodes,
      hasher,
      report,
      ownResponse: (index, key) => {
        const { process } = this.node(index);
        return process?.alive === true ? process.node?.ownResponse(key) : undefined;
      },
    });
    this.atlas.isCounting = (index, key) => this.losses.isCounting(index, key);
    this.kinds = new KindBook(this);
    this.ring = options.ring === null ? null : this.#followRing();
    this.network = this.#createNetwork();
    this.channels = options.channel === undefined ? null : new LocalChannels(this, options.channel);
  }

  #createNetwork(): SimNetwork {
    const { options } = this;
    return new SimNetwork({
      clock: this.clock,
      random: this.#random.fork(),
      options: options.network,
      hasStreams: options.hasStreams === true,
      trace: this.trace,
      processAt: (index) => {
        const process = this.nodes[index]?.process;
        return process?.alive && process.node !== null && process.acceptsPeers
          ? process
          : undefined;
      },
      regionOf: (index) => this.nodes[index]?.region ?? 0,
      isLoopback: (from, to) =>
        options.channel !== undefined && this.nodes[from]?.machine === this.nodes[to]?.machine,
      count: (event) => this.count(event),
      onTake: (index, request, ageMs) => {
        const judges = [this.#reaps.take(index, request, ageMs), takeScans(this, index, request)];
        return (response) => {
          for (const judge of judges) judge(response);
        };
      },
      onRequest: (from, to, request) => this.setBacks.asked(from, to, request),
      onReceived: (by, from, exchange) => this.setBacks.received(by, from, exchange),
      onUnanswered: (by, from) => this.setBacks.unanswered(by, from),
      onResponse: (from, to, request, response) => {
        this.custodian.leaves(from, to, request, response);
        this.#votes.leaves(this.node(from), request, response);
      },
    });
  }

  #followRing(): RingBook {
    const { founders = 0 } = this.options.ring ?? {};
    for (const node of this.nodes) {
      if (node.role === "storage" && node.index >= founders) node.part = "spare";
    }
    this.count(`founders ${founders}`);
    const meanwhile = new Meanwhile(this);
    const ring = new RingBook({
      ledger: this.ledger,
      nodes: this.nodes,
      hasher: this.hasher,
      nowMs: () => this.nowMs,
      count: (event) => this.count(event),
      trace: (text) => this.trace.add(this.nowMs, text),
      report: (checker, text) => this.violate(checker, text),
      onNewest: (layout, before) => {
        meanwhile.step(layout);
        judgeMachinesOfStep(this, before?.document, layout.document);
      },
      onMoves: (key, newOwners) => {
        for (const node of newOwners) this.losses.join(node, key);
        this.weakOwners.passOn(key);
      },
    });
    const { onNoted } = this.ledger;
    this.ledger.onNoted = (node, name) => {
      onNoted(node, name);
      if (name === LAYOUT_META) ring.refresh(node);
    };
    return ring;
  }

  /** The nodes that are members, or are joining. */
  get present(): readonly SimNode[] {
    return this.ring === null ? this.nodes : this.nodes.filter(({ part }) => part === "here");
  }

  /** The node's interface for operators. Null while it is down. */
  controlOf(index: number): RebalanceControl | null {
    const { process } = this.node(index);
    return process?.alive === true ? (process.node?.rebalancer ?? null) : null;
  }

  /** Hands a client's request to a process. REQUIRES: it has started. */
  fetch(process: SimProcess, request: Request): Response | Promise<Response> {
    if (this.channels !== null) return this.channels.fetch(process, request);
    return (process.node as GyreNode).fetch(request, this.overload.connection());
  }

  get nowMs(): number {
    return this.clock.monotonicMs();
  }

  fork(): SeededRandom {
    return this.#random.fork();
  }

  node(index: number): SimNode {
    const node = this.nodes[index];
    if (node === undefined) throw new Error(`The world has no node ${index}`);
    return node;
  }

  count(event: string, times = 1): void {
    this.counts.set(event, (this.counts.get(event) ?? 0) + times);
  }

  /** Records that a check of the operation was relaxed, for a limit that the manual states. */
  excuse(name: ExcuseName, operation: number | string): void {
    this.ledger.excused.add(name, operation);
  }

  violate(checker: string, text: string): void {
    this.trace.add(this.nowMs, `VIOLATION ${checker} ${text}`);
    if (this.violations.length < VIOLATIONS_MAX) {
      this.violations.push({ checker, atMs: this.nowMs, text });
    }
  }

  /** Starts a process on the node's disk. It crashes at commit number `diesAtCommit`. REQUIRES: no process runs. */
  boot(index: number, diesAtCommit: number | null = null): void {
    const node = this.node(index);
    const { options } = this;
    const forgotten = node.forgotten;
    node.forgotten = false;
    node.incarnation++;
    node.join = this.#joinOf(index);
    const { skewMs, driftPpm } = this.clocks.rightClockOf(index);
    const process = new SimProcess({
      index,
      clock: this.clock,
      random: this.#turns,
      wallOffsetMs: skewMs + node.jumpedMs,
      driftPpm,
      turnMs: options.network.turnMs,
      onCrashPoint: (point) => this.#crashAt(index, point),
      hasUncommitted: (what) => this.ledger.hasUncommitted(index, what),
    });
    node.process = process;
    this.setBacks.booted(index);
    this.ring?.refresh(index);
    this.trace.add(this.nowMs, `boot ${index} ${node.incarnation} ${forgotten}`);
    let commitsLeft = diesAtCommit;
    const files = {
      exists: () => true,
      sync: () => undefined,
      rewrite: () => node.disk.log.rewrite(),
    };
    persistLog(files, "log");
    const handle = node.disk.open(syncTimeOf(this, this.#syncs, node, process));
    const disk = observedDisk(handle, this.#reaps.observerFor(index), () => {
      if (commitsLeft === null || commitsLeft-- > 0) return;
      this.crash(index);
      throw new Error("simulated: killed while it started");
    });
    try {
      if (options.durability === "process" && disk.uncleanStop) forgetActor(disk);
      process.node = this.#createNode(process, disk, forgotten);
      this.clocks.booted(node, process.node);
      slowSomeSlices(process.node.scheduler, process.clock, this.#fileTimes);
      process.node.start();
      void process.node.removed.then(() => this.#removed(process));
      this.onBooted(node, process);
    } catch (error) {
      if (process.alive && !(error instanceof DiskFullError)) throw error;
      // A node that cannot store its boot counter does not start. Its supervisor retries later.
      if (process.alive) this.count("start refused by a full disk");
      this.crash(index);
      node.forgotten = forgotten;
    } finally {
      // `diesAtCommit` applies only during the start.
      commitsLeft = null;
    }
  }

  #createNode(process: SimProcess, disk: SimDiskHandle, forgotten: boolean): GyreNode {
    const { index } = process;
    const node = this.node(index);
    Object.assign(disk, { pages: simPages(process.clock, this.#pageTimes, this) });
    return createNode({
      config: this.#configOf(index),
      env: this.#envOf(process),
      data: {
        nodeId: node.id,
        clusterId: node.clusterId,
        setClusterId: (id) => {
          node.clusterId = id;
        },
        disk,
        values: node.valueFiles.open(() => {
          const tookMs = this.#fileTimes.between(0, FILE_CALL_MAX_MS);
          return new Promise((done) => void process.clock.after(tookMs, done));
        }),
        incarnation: node.incarnation,
        forgotten,
        close: () => undefined,
      },
      localChannel: this.channels?.open(node, process, this.#loggerOf(process)),
      runtime: "simulator",
    });
  }

  /** Stops a node that has left the ring, as its operator would. */
  #removed(process: SimProcess): void {
    if (!process.alive) return;
    this.count("leaver ended");
    this.crash(process.index);
    this.node(process.index).part = "gone";
  }

  /** kill -9, or a power cut that undoes the newest `undone` commits that are not durable, or any number. */
  crash(index: number, undone?: number): void {
    const node = this.node(index);
    if (!node.alive) return;
    this.trace.add(this.nowMs, `crash ${index}`);
    this.countStates(index);
    node.process?.kill();
    this.channels?.crashed(node);
    this.clocks.crashed(node);
    const { syncing, checkpoint } = node.disk;
    if (checkpoint.stage !== null && !node.disk.hasFailed)
      this.count(`crash while ${checkpoint.stage}`);
    const isAll = syncing === 0 || this.#syncs.chance(0.5);
    const lost = undone ?? (isAll ? syncing : this.#syncs.below(syncing));
    if (lost > 0) this.count("unsynced commits lost");
    if (lost < syncing) this.count("unsynced commits survived");
    this.ledger.rolledBack(index);
    this.ledger.lost(index, lost);
    node.disk.crash(lost);
    this.#votes.observe(node);
    node.valueFiles.crash();
  }

  /** Adds the node's own counters to the counts. Called once for each process, when it ends. */
  countStates(index: number): void {
    const running = this.node(index).process?.node;
    if (running === null || running === undefined) return;
    const { perPeer: _, ...figures } = running.repair.antiEntropy.figures;
    const { lateOperations, hungFetches } = running.readAhead;
    const all = { ...running.counters, ...figures, lateOperations, hungFetches };
    for (const [name, times] of Object.entries(all)) {
      if (times > 0) this.count(`node ${name}`, times);
    }
  }

  #crashAt(index: number, point: CrashPoint): void {
    this.count(`crash ${point}`);
    this.crash(index);
  }

  #configOf(index: number): NodeConfig {
    const { options } = this;
    const node = this.node(index);
    return {
      region: `region-${node.region}`,
      zone: "a",
      ...(node.label && { machine: node.label }),
      weight: node.weight,
      ...node.supervision,
      role: node.role,
      url: `http://node-${index}:7070`,
      peerUrl: peerUrlOf(index),
      join: node.join,
      bootstrapExpect: expectedAtFounding(options),
      partitions: options.partitions,
      copies: options.copies,
      secrets: [SECRET],
      cacheBytes: options.cacheBytes,
      durability: options.durability,
      waitForCoOwners: options.waitForCoOwners === true,
      corsOrigins: [],
      requestTimeoutMs: options.requestTimeoutMs,
      gossipIntervalMs: options.gossipIntervalMs,
      open: options.watch?.hasToken === true,
      loopbackOnly: true,
      limitUnits: () => this.overload.limitUnits,
      antiEntropyIntervalMs: options.antiEntropyIntervalMs,
      ...(options.scrubIntervalMs > 0 ? { scrubIntervalMs: options.scrubIntervalMs } : {}),
      reapRoundKeys: options.seed % 4 === 0 ? 8 : 1,
      ...sessionConfig(options.seed),
      ...options.reaping,
      ...(options.freeing && { freesAfterMs: options.freeing.keptMs }),
      ...(options.kinds === undefined ? {} : { receipts: options.kinds.receipts }),
      ...(options.watch && {
        watch: options.watch.limits,
        changesRingKeys: options.watch.ringKeys,
      }),
      ...ringConfig(options),
      holdsClusterVersion: holdsClusterVersion(options, node.incarnation),
      diskBytes: options.diskBytes,
      ...(options.repairBytesPerSecond && {
        antiEntropyBytesPerSecond: options.repairBytesPerSecond,
      }),
      foldedKeys: options.kinds?.foldedKeys ?? "cold",
      runRows: 1 + (options.seed % 3),
      ...(options.listQuotaRows && { listQuotaRows: options.listQuotaRows }),
      ...(options.deadRunRows && { deadRunRows: options.deadRunRows }),
      ...(options.syncs?.batchRecords && { batchRecordsMax: options.syncs.batchRecords }),
      ...(options.hintAgeMs > 0 ? { hintAgeMs: options.hintAgeMs } : {}),
    };
  }

  /**
   * A node that joins or restarts later gets the addresses of the current members, because the founders may be gone.
   */
  #joinOf(index: number): readonly string[] {
    if (this.ring?.newest == null) return index === 0 ? [] : [peerUrlOf(0), peerUrlOf(1)];
    return this.present.filter((node) => node.index !== index).map((node) => peerUrlOf(node.index));
  }

  #envOf(process: SimProcess): Env {
    return {
      clock: process.clock,
      random: this.#random.fork(),
      crypto: simCrypto,
      hasher: this.hasher,
      logger: this.#loggerOf(process),
      transport: this.network.transportFor(process),
      failStop: (reason, cause) => {
        if (process.alive && reason === COPY_REASON && this.setBacks.isSetBack(process.index)) {
          this.#startAgainAsCopy(process.index);
          throw new Error(`fail-stop: ${reason}`);
        }
        if (process.alive && this.node(process.index).disk.hasFailed) {
          this.#startAgainOnSameCache(process.index);
          throw new ProcessExit(`fail-stop: ${reason}`, { cause });
        }
        // A dead process that writes to its fenced disk is not a violation.
        if (process.alive) this.violate("fail-stop", `node ${process.index}: ${reason}: ${cause}`);
        this.crash(process.index);
        throw new Error(`fail-stop: ${reason}`, { cause });
      },
    };
  }

  /** Restarts a node that exited because its peers reported a rollback. Its rows are then set apart. */
  #startAgainAsCopy(index: number): void {
    const keys = this.atlas.keysAt(index);
    this.count("copy ended itself");
    this.setBacks.noticed(index);
    this.crash(index);
    this.losses.lose(index, keys);
    const { disk } = this.node(index);
    // Do now what the next open would do, because the atlas inspects the disk.
    if (disk.meta(RESTORED_META)?.[0] === RESTORED_MARK) disk.holdRestored();
    this.atlas.lostDatabase(index, keys);
    this.#restartSoon(index);
  }

  /** Restarts a node that exited because an fsync failed. The machine runs on, so its commits can still be read. */
  #startAgainOnSameCache(index: number): void {
    this.count("fsync failed");
    this.crash(index, 0);
    this.#restartSoon(index);
  }

  #restartSoon(index: number): void {
    this.clock.after(RESTART_MS, () => {
      const { alive, part } = this.node(index);
      if (!alive && part === "here") this.boot(index);
    });
  }

  #loggerOf(process: SimProcess): Logger {
    const log = (level: string, event: string, fields: LogFields = {}): void => {
      if (!process.alive) return;
      let text = `log ${process.index} ${level} ${event}`;
      for (const [name, value] of Object.entries(fields)) {
        if (!UNTRACED_FIELDS.has(name)) text += ` ${name}=${String(value)}`;
      }
      this.trace.add(this.nowMs, text);
      for (const name of UNTRACED_FIELDS) {
        if (fields[name] !== undefined) this.trace.lines?.push(`    ${name}: ${fields[name]}`);
      }
      this.count(`log ${event}`);
      if (event === "ring-step") this.count(`ring step ${fields["act"]}`);
      if (level === "error") this.#judge(process.index, event, fields);
    };
    return {
      debug: () => undefined,
      info: (event, fields) => log("info", event, fields),
      warn: (event, fields) => log("warn", event, fields),
      error: (event, fields) => log("error", event, fields),
    };
  }

  #isExplained(index: number, event: string): boolean {
    const { forgetRowMs, diskFullMs, powerCutMs, loseNewestMs } = this.options.faults;
    const { workload, durability } = this.options;
    const filesGo = loseNewestMs > 0 || (powerCutMs > 0 && durability === "process");
    if (workload.valuesInFiles > 0 && filesGo && FILE_ERRORS.has(event)) return true;
    // As with corrupt rows, a second owner may lose its file while the first is restored but still rebuilding.
    const isSecondLoss = [...this.#damagedRows.values()].some(
      (nodes) => nodes.includes(index) && nodes.some((other) => other !== index),
    );
    if (event === "row-owners-in-doubt" && filesGo && isSecondLoss) return true;
    if (ROT_ERRORS.has(event)) return forgetRowMs > 0;
    if (FULL_ERRORS.has(event)) return diskFullMs > 0;
    if (event === "database-is-a-copy") return this.setBacks.isSetBack(index);
    if (event === "database-outdated")
      return fewestOwners(this.options) === 1 && this.setBacks.wasSetBack(index);
    // Rows may already be corrupt when they are set apart.
    if (event === "restored-row-unreadable") {
      return forgetRowMs > 0 && this.setBacks.wasSetBack(index);
    }
    return EXPLAINED_ERRORS.has(event);
  }

  /** An error in a node's log is a violation, unless a fault of this world explains it. */
  #judge(index: number, event: string, fields: LogFields): void {
    if (event === "row-damaged") {
      const { keyHash } = fields;
      this.#damagedRows.set(keyHash, [...(this.#damagedRows.get(keyHash) ?? []), index]);
    }
    if (this.#isExplained(index, event)) return;
    // A shard's only owner has no peer to rebuild from.
    if (event === "all-owners-in-doubt" && fewestOwners(this.options) === 1) return;
    // The atlas protects only the owners of keys. A shard without keys may lose most of its owners.
    if (event === "all-owners-in-doubt" && this.ring?.haveMajority(this.atlas.bereft, index))
      return;
    if (String(fields["error"] ?? "").includes("DiskFullError")) return;
    if (event === "tree-mismatch") {
      this.violate("tree-equals-rows", `node ${index} has Merkle trees that do not match its rows`);
      return;
    }
    this.violate("error-log", `node ${index} ${event} ${String(fields["error"] ?? "")}`);
  }
}

export function holdsClusterVersion({ clusterVersion, seed }: SimOptions, starts: number): boolean {
  const mode = clusterVersion ?? ({ 3: "held", 6: "rising" } as Record<number, string>)[seed % 8];
  return mode === "held" || (mode === "rising" && starts === 1);
}

/** Shortens the production waits: half a minute for further joiners, and a minute for a silent member. */
function ringConfig({ ring, seed }: SimOptions): Partial<NodeConfig> {
  if (ring === null) return {};
  return {
    joinPauseMs: 300,
    rebalanceAwayMs: ring.awayMs,
    roundShardsMax: ring.roundShardsMax,
    // At the lowest rate each row is a page of its own, so that the few keys of a world take several pages.
    ...(seed % 2 === 0 ? { copyBytesPerSecond: 64 * 1024 } : {}),
  } as object;
}

/**
 * Does what data-directory.ts does before the store opens, because a power cut may have undone acknowledged commits.
 */
function forgetActor(disk: SimDiskHandle): void {
  disk.begin(true);
  disk.deleteMeta(ACTOR_META);
  disk.commit();
}

const COPY_REASON = "this database was rolled back, or is a copy of one that went on";
const RESTART_MS = 200;
const FULL_ERRORS = new Set(["disk-full", "layout-not-adopted"]);
/** Logged for a row or a hint whose file is missing or damaged. */
const FILE_ERRORS = new Set([
  "row-damaged",
  "value-damaged",
  "restored-row-unreadable",
  "hints-unreadable",
]);
const ROT_ERRORS = new Set([
  "value-damaged",
  "row-damaged",
  "row-undecodable",
  "left-over-unreadable",
  // The atlas may damage a second copy once the first is restored, which may be before that one has finished
  // rebuilding.
  "row-owners-in-doubt",
]);
/** Allowed in every world. */
const EXPLAINED_ERRORS = new Set(["recovering-layout", "join-refused", "not-joined"]);
