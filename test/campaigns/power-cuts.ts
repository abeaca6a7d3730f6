/**
 * Simulated power cuts under many writers. All nodes are killed at once, and some of their unsynced file writes are
 * undone before they restart. With `durability=power` every acknowledged write must survive. With `--durability
 * process` the campaign shows what is lost. With `--failures`, an fsync of the first node hangs and fails before each
 * cut, under a light load. Before every second cut the node is then restarted on the same page cache, and takes another write.
 *
 *     npm run campaign:power -- [--cuts 200] [--nodes 1|3] [--durability power|process] [--runtime node|bun]
 *         [--fsync-ms N] [--failures] [--renewal] [--large] [--seed N] [--totals FILE]
 */

import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { setTimeout as pause } from "node:timers/promises";
import {
  buildShim,
  CUTS,
  type Cut,
  cutPower,
  hangFsync,
  shimEnvironment,
} from "../harness/power-files.ts";
import { until } from "../harness/requests.ts";
import { ServeCluster } from "../harness/serve-cluster.ts";
import { readCommandLine } from "../support/command-line.ts";
import { NO_WARM_UP, Totals } from "./campaign.ts";
import { duringRenewal, type Moment, makeOld, renewalBegun } from "./old-database.ts";
import { RegisterLoad } from "./register-load.ts";

const ACKS_BEFORE_CUT_MAX = 500;
/** Enough writes to grow the WAL past the checkpoint threshold of 8 MiB. */
const ACKS_BEFORE_LATE_CUT_MAX = 5_000;
/** Enough rows that their copy lasts until the writers have found the restarted node. */
const ACKS_OF_FILL = 3_000;
/** Long enough for every periodic commit of a node to meet the fsync that hangs. */
const HANG_MS = 4_500;
const PUT_EVERY_MS = 100;

export interface PowerCutOptions {
  readonly cuts: number;
  readonly nodes: 1 | 3;
  readonly durability: "power" | "process";
  readonly seed: number;
  readonly runtime?: "node" | "bun";
  /** Added to each fsync, so that most cuts interrupt one. */
  readonly fsyncMs?: number;
  /** Cut while the nodes compact old-style databases, or while the copies replace them. */
  readonly renewal?: boolean;
  /** An fsync hangs and fails before each cut. */
  readonly failures?: boolean;
  /** Some values are large. */
  readonly large?: boolean;
  /** Ends after the first cut that loses an acknowledged write, so that `cuts` is only an upper limit. */
  readonly untilLoss?: boolean;
  readonly say?: (line: string) => void;
  readonly totals?: string;
}

export interface PowerCutFigures {
  readonly cuts: number;
  /** Cuts that lost an acknowledged write. */
  readonly cutsWithLoss: number;
  readonly acknowledged: number;
  readonly missing: readonly string[];
  /** Unsynced file writes, and how many of them were undone. */
  readonly unsyncedWrites: number;
  readonly lostWrites: number;
}

const FIGURES = ["cuts", "cuts with loss", "acknowledged", "missing", "un-synced writes lost"];

/** @throws Error on an unexpected response, or without a C compiler. Missing writes are returned in the result. */
export async function powerCuts(options: PowerCutOptions): Promise<PowerCutFigures> {
  const shims = mkdtempSync(join(tmpdir(), "gyre-power-"));
  const library = buildShim(shims);
  const cluster = new ServeCluster({
    nodes: options.nodes,
    regions: options.nodes === 1 ? ["eu"] : ["eu", "us", "ap"],
    runtime: options.runtime ?? "node",
    flags: ["--durability", options.durability, ...NO_WARM_UP],
    environment: shimEnvironment(library, options.fsyncMs),
  });
  const totals = new Totals(options.totals, FIGURES);
  const load = new RegisterLoad({
    nodes: options.nodes,
    hasLarge: options.large === true,
    // Vary the seed, so that accumulated runs do not repeat the same timing.
    seed: options.seed + totals.of("cuts"),
    urlOf: (node) => cluster.node(node).url,
  });
  const campaign = new PowerCuts(options, cluster, load, totals);
  try {
    await cluster.start();
    return await campaign.run();
  } finally {
    await cluster.close();
    rmSync(shims, { recursive: true, force: true });
  }
}

class PowerCuts {
  readonly #options: PowerCutOptions;
  readonly #cluster: ServeCluster;
  readonly #load: RegisterLoad;
  readonly #totals: Totals;
  /** Of the cuts that followed writes during a renewal. */
  readonly #moments = new Set<Moment>();
  #unsynced = 0;
  #lost = 0;
  #withLoss = 0;
  #acknowledged = 0;

  constructor(options: PowerCutOptions, cluster: ServeCluster, load: RegisterLoad, totals: Totals) {
    this.#options = options;
    this.#cluster = cluster;
    this.#load = load;
    this.#totals = totals;
  }

  async run(): Promise<PowerCutFigures> {
    const isRenewal = this.#options.renewal === true;
    if (isRenewal) await this.#load.writeUntil(0, ACKS_OF_FILL, () => Promise.resolve());
    let cuts = 0;
    while (cuts < this.#options.cuts) {
      await this.#round(++cuts);
      if (this.#options.untilLoss === true && this.#withLoss > 0) break;
    }
    if (isRenewal && this.#moments.size < Math.min(cuts, 2))
      throw new Error("The cuts did not meet both a copy and a swap beside writes");
    return {
      cuts,
      cutsWithLoss: this.#withLoss,
      acknowledged: this.#acknowledged,
      missing: this.#load.missing,
      unsyncedWrites: this.#unsynced,
      lostWrites: this.#lost,
    };
  }

  async #round(round: number): Promise<void> {
    const load = this.#load;
    const { say, durability } = this.#options;
    const cut = CUTS[load.below(CUTS.length)] as Cut;
    const missingBefore = load.missing.length;
    const acknowledgedBefore = load.acknowledged.length;
    const acksMax = round % 5 === 0 ? ACKS_BEFORE_LATE_CUT_MAX : ACKS_BEFORE_CUT_MAX;
    if (this.#options.failures === true) await this.#failFsync(round % 2 === 0);
    else {
      await load.writeUntil(round, 1 + load.below(acksMax), async () => {
        if (this.#options.renewal === true) await this.#reachRenewal(round % 2 === 0);
        await this.#killAll();
      });
    }
    const { unsynced, lost } = this.#dropUnsynced(cut);
    await Promise.all(this.#cluster.nodes.map((_, index) => this.#cluster.restart(index)));
    await this.#cluster.untilAllUp();
    if (durability === "power") this.#checkUndamaged();
    const acknowledged = load.acknowledged.length - acknowledgedBefore;
    // Verify all rounds: a cut may undo a write that survived an earlier one.
    await load.verify(load.acknowledged);
    const missing = load.missing.length - missingBefore;
    this.#acknowledged += acknowledged;
    if (missing > 0) this.#withLoss++;
    if (durability === "process") load.forget();
    this.#totals.add("cuts");
    this.#totals.add("cuts with loss", missing > 0 ? 1 : 0);
    this.#totals.add("acknowledged", acknowledged);
    this.#totals.add("missing", missing);
    this.#totals.add("un-synced writes lost", lost);
    this.#totals.save();
    say?.(
      `cut ${round} (${cut}): ${acknowledged} writes acknowledged, ${lost} of ${unsynced} un-synced file writes lost, ${missing} missing`,
    );
  }

  async #killAll(): Promise<void> {
    for (const node of this.#cluster.nodes) node.signal("SIGKILL");
    await Promise.all(this.#cluster.nodes.map((node) => node.ended));
  }

  /**
   * The writes are few, because a checkpoint would copy the failed pages out of the cache, and waiting writers would
   * leave nothing to commit while the fsync hangs.
   */
  async #failFsync(restarts: boolean): Promise<void> {
    const load = this.#load;
    await load.writeOne();
    let hasExited = false;
    void this.#cluster.node(0).ended.then(() => {
      hasExited = true;
    });
    const hang = hangFsync(this.#cluster.dataOf(0), true);
    const puts: Promise<void>[] = [];
    for (let ms = 0; ms < (restarts ? 1 : HANG_MS) && !hasExited; ms += PUT_EVERY_MS) {
      puts.push(load.writeOne());
      await pause(PUT_EVERY_MS);
    }
    hang.end();
    await until("the node exits after its fsync has failed", () => (hasExited ? true : undefined));
    await Promise.all(puts);
    if (restarts) {
      await this.#cluster.restart(0);
      await this.#cluster.untilAllUp();
      await load.writeOne();
    }
    await this.#killAll();
  }

  /** A node that mistakes a torn log for damage loses nothing, but rebuilds for no reason. It keeps the evidence. */
  #checkUndamaged(): void {
    for (const index of this.#cluster.nodes.keys()) {
      const names = readdirSync(this.#cluster.dataOf(index));
      const evidence = names.find((name) => name.includes(".damaged-"));
      if (evidence !== undefined)
        throw new Error(`Node ${index} took a cut for damage: ${evidence}`);
    }
  }

  /** An idle node copies its database as soon as it starts. So the writers go on through the restart. */
  async #reachRenewal(isLate: boolean): Promise<void> {
    const load = this.#load;
    for (const [index, node] of this.#cluster.nodes.entries()) {
      node.signal("SIGTERM");
      await node.ended;
      const data = this.#cluster.dataOf(index);
      rmSync(`${data}.unsynced`, { recursive: true, force: true });
      makeOld(data);
    }
    const data = this.#cluster.dataOf(0);
    const restarts = this.#cluster.nodes.map((_, index) => this.#cluster.restart(index));
    await Promise.all([renewalBegun(data), ...restarts]);
    const before = load.acknowledged.length;
    const moment = await duringRenewal(data, isLate, (limit) => load.below(limit));
    const writes = load.acknowledged.length - before;
    if (writes > 0) this.#moments.add(moment);
    this.#options.say?.(`cutting ${moment}, after ${writes} writes beside the copy`);
  }

  #dropUnsynced(cut: Cut): { readonly unsynced: number; readonly lost: number } {
    let unsynced = 0;
    let lost = 0;
    for (const index of this.#cluster.nodes.keys()) {
      const data = this.#cluster.dataOf(index);
      const taken = cutPower(data, `${data}.unsynced`, cut, (limit) => this.#load.below(limit));
      unsynced += taken.unsynced;
      lost += taken.lost;
    }
    this.#unsynced += unsynced;
    this.#lost += lost;
    return { unsynced, lost };
  }
}

async function main(): Promise<number> {
  const values = await readCommandLine({
    name: "npm run campaign:power --",
    description: "Power cuts drop unsynced file writes: every acknowledged write must survive",
    options: {
      cuts: { type: "count", default: 200, description: "Power cuts" },
      nodes: {
        type: "choice",
        of: ["1", "3"],
        default: "1",
        description: "A single node, or one of three",
      },
      durability: {
        type: "choice",
        of: ["power", "process"],
        default: "power",
        description: "Durability of the nodes; process loses writes",
      },
      runtime: {
        type: "choice",
        of: ["node", "bun"],
        default: "node",
        description: "Runtime of the nodes",
      },
      "fsync-ms": { type: "count", default: 5, description: "Time added to each fsync" },
      renewal: {
        type: "flag",
        description: "Cut while nodes copy databases of the first releases into smaller ones",
      },
      failures: { type: "flag", description: "An fsync hangs and fails before each cut" },
      large: { type: "flag", description: "Include large values" },
      seed: { type: "count", default: 1, description: "Random seed" },
      totals: { type: "text", hint: "FILE", description: "Add the results to the totals in FILE" },
    },
  });
  const { durability } = values;
  const say = (line: string): void => console.log(line);
  const figures = await powerCuts({
    cuts: values.cuts,
    nodes: values.nodes === "3" ? 3 : 1,
    durability,
    seed: values.seed,
    runtime: values.runtime,
    fsyncMs: values["fsync-ms"],
    renewal: values.renewal,
    large: values.large,
    failures: values.failures,
    say,
    ...(values.totals !== undefined && { totals: values.totals }),
  });
  const { cuts, cutsWithLoss, missing } = figures;
  for (const line of missing.slice(0, durability === "power" ? 20 : 3)) say(`MISSING ${line}`);
  say(
    `durability=${durability}, ${values.nodes} node(s): ${cuts} power cuts, ${figures.acknowledged} acknowledged writes, ` +
      `${figures.lostWrites} of ${figures.unsyncedWrites} un-synced file writes lost, ${missing.length} missing after ${cutsWithLoss} cuts`,
  );
  if (durability === "process") {
    say("durability=process survives kill -9 but not a power cut, as the node's responses state");
    say(`${cuts} passed, 0 failed`);
    return cutsWithLoss > 0 ? 0 : 1;
  }
  say(`${cuts - cutsWithLoss} passed, ${cutsWithLoss} failed`);
  return cutsWithLoss === 0 ? 0 : 1;
}

if (import.meta.main) process.exitCode = await main();
