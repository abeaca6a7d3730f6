/** Runs one seed: forms a cluster, runs clients and faults, heals the world, and checks the final state. */
import type { Hasher } from "../../src/core/base/hasher.ts";
import { QUOTA_POLL_MS } from "../../src/core/base/limits.ts";
import { acceptLossOfOutdatedShards } from "./accept-gaps.ts";
import { ApplicationRun } from "./applications/run-applications.ts";
import { judgeCaches } from "./checkers/caches.ts";
import { judgeStrayRows } from "./checkers/convergence.ts";
import { judgeFinalState } from "./checkers/final-state.ts";
import { judgePlacement } from "./checkers/placement.ts";
import type { Violation } from "./checkers/report.ts";
import { judgeStartCounts } from "./checkers/start-counts.ts";
import { judgeValueFiles } from "./checkers/value-files.ts";
import { withCheckpointWorkers } from "./faults/checkpoint-faults.ts";
import { Faults } from "./faults/faults.ts";
import { withSyncs } from "./faults/slow-disks.ts";
import { formCluster } from "./forming.ts";
import { keptCalm } from "./full-disks/draw-full-disks.ts";
import { withGrayFaults } from "./gray/draw-gray.ts";
import { checkLatency } from "./gray/latency-trial.ts";
import { converge, heal, strictOperationsSucceed } from "./healing.ts";
import { judgeKinds } from "./kinds/judge-kinds.ts";
import { withLateness } from "./late/draw-lateness.ts";
import { Lateness } from "./late/lateness.ts";
import { survivesOutage } from "./machines/outage.ts";
import { narrowListsStayAvailable } from "./narrow-lists.ts";
import type { SimOptions } from "./options.ts";
import { drawWorld, type Variant } from "./profile.ts";
import { setQuotas } from "./quotas.ts";
import { enableDuringFaults } from "./transactions/enabling.ts";
import { Readers } from "./watch/readers.ts";
import { Token } from "./watch/token.ts";
import { outrunPass } from "./workload/appends.ts";
import { Backups } from "./workload/backups.ts";
import { Chain } from "./workload/chain.ts";
import { Workload } from "./workload/workload.ts";
import { World } from "./world.ts";

export interface SeedResult {
  readonly seed: number;
  readonly options: SimOptions;
  readonly hash: string;
  readonly events: number;
  readonly virtualMs: number;
  readonly operations: number;
  readonly acknowledged: number;
  readonly counts: Readonly<Record<string, number>>;
  readonly violations: readonly Violation[];
  readonly trace: readonly string[];
}

export async function runSeed(
  seed: number,
  hasher: Hasher,
  variant: Variant = { profile: "full" },
  keepTrace = false,
): Promise<SeedResult> {
  const drawn = drawWorld(seed, variant);
  const world = new World(drawn.applications ? drawn : withMoreFaults(drawn), hasher, keepTrace);
  const applications = drawn.applications && new ApplicationRun(world, drawn.applications);
  try {
    await (applications?.run() ?? run(world));
  } catch (error) {
    // Without the stack, whose form differs between runtimes.
    world.violate("run", String(error));
  }
  for (const node of world.nodes) if (node.alive) world.countStates(node.index);
  const others = applications?.totals ?? world.kinds.totals;
  return {
    seed,
    options: world.options,
    hash: world.trace.hash(),
    events: world.trace.events,
    virtualMs: world.nowMs,
    operations: world.ledger.ops.length + others.operations,
    acknowledged: [...world.ledger.keys.values()].reduce(
      (sum, key) => sum + key.acked.length,
      others.acknowledged,
    ),
    counts: Object.fromEntries(world.counts),
    violations: world.violations,
    trace: world.trace.lines ?? [],
  };
}

function withMoreFaults(drawn: SimOptions): SimOptions {
  return keptCalm(withGrayFaults(withCheckpointWorkers(withSyncs(withLateness(drawn)))));
}

async function run(world: World): Promise<void> {
  const { options, clock } = world;
  const workload = new Workload(world);
  await formCluster(world);
  if (options.partitionKeys !== undefined) world.count("partition keys");
  const token = options.watch?.hasToken ? await Token.create(world) : null;
  await checkLatency(world, workload);
  // A fault like the others, so it begins after that check. A larger record cache would hold all keys.
  world.hasSlowDisks = world.options.cacheBytes < 2 ** 20;
  if (options.hasQuotas) {
    await strictOperationsSucceed(world, workload);
    await setQuotas(world, 1);
    await clock.run(world.nowMs + 2 * QUOTA_POLL_MS);
  }
  world.network.beginFaults();
  const faults = new Faults(world, workload);
  faults.start();
  world.mayDisksCrawl = true;
  world.overload.start();
  const lateness = new Lateness(world, workload);
  workload.schedule(options.safetyMs);
  enableDuringFaults(world);
  const backups = new Backups(world);
  backups.schedule(options.safetyMs);
  const chain = options.hasChain && new Chain(world, world.nodes);
  chain?.start();
  const readers = options.watch && new Readers(world, options.watch, token);
  await clock.run(world.nowMs + options.safetyMs);
  faults.stop();
  world.mayDisksCrawl = false;
  world.overload.stop();
  readers?.calm();
  await lateness.afterFaults();
  workload.stop();
  const isDone = (): boolean => workload.open === 0;
  await clock.runUntil(isDone, 120_000, "every operation has ended");
  if (world.violations.length > 0) return;
  await heal(world, workload, faults);
  if (world.violations.length === 0) await lateness.afterHealing();
  if (readers !== undefined && world.violations.length === 0) {
    await readers.finish();
    // Healing is short here, so a rolled-back node may only now have begun to rebuild (seed 8084).
    await converge(world);
  }
  if ((backups.open > 0 || chain) && world.violations.length === 0)
    await acceptLossOfOutdatedShards(world);
  if (backups.open > 0 && world.violations.length === 0)
    await clock.runUntil(() => backups.open === 0, 60_000, "every backup is complete");
  if (workload.kinds !== null) await judgeKinds(world, workload.kinds);
  if (world.violations.length > 0) return;
  await chain?.finish();
  judgeStrayRows(world);
  judgePlacement(world);
  if (workload.kinds === null) {
    judgeFinalState(world);
    await judgeCaches(world, workload);
    await judgeStartCounts(world);
    await judgeValueFiles(world);
  }
  // Transactions change nothing in the checks below, which other profiles make.
  if (options.kinds?.transactions !== undefined && options.machines === undefined) return;
  if (world.violations.length > 0 || (await survivesOutage(world, workload, backups))) return;
  await narrowListsStayAvailable(world, workload);
  if (world.violations.length === 0) await outrunPass(world);
}
