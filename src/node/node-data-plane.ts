/** Builds what works on a node's rows: the coordinator, the handlers of peer messages, and the background repair. */

import type { OtherProcess } from "../cluster/members/identity.ts";
import type { Keyring } from "../cluster/peers/auth/keyring.ts";
import type { MessageHandlers } from "../cluster/peers/wire/peer-channel.ts";
import type { RebalanceWorker } from "../cluster/rebalance/work.ts";
import type { NamespaceId } from "../core/base/ids.ts";
import {
  ANTI_ENTROPY_BYTES_PER_SECOND,
  EXPIRED_KEPT_MS,
  WATCH_QUEUES_BYTES_MIN,
} from "../core/base/limits.ts";
import { memberShare } from "../core/base/member-share.ts";
import type { Clock } from "../env/clock.ts";
import type { Worker } from "../env/worker.ts";
import { AntiEntropy } from "../replication/anti-entropy/anti-entropy.ts";
import { scrubWorker } from "../replication/anti-entropy/scrub.ts";
import { treeWorld } from "../replication/anti-entropy/tree-world.ts";
import { GET } from "../replication/atomic/forward-message.ts";
import { backupHandlers } from "../replication/backup/read-changes.ts";
import { type RunReader, runReader } from "../replication/backup/read-run.ts";
import { Coordinator } from "../replication/coordinator.ts";
import { DataGuard } from "../replication/data-guard.ts";
import { handoffWorker } from "../replication/handoff/handoff.ts";
import { JudgeReturn } from "../replication/judge/judge-return.ts";
import { PeerService } from "../replication/peer-service.ts";
import { ExpiredValues } from "../replication/reaping/expired-values.ts";
import type { Horizons } from "../replication/reaping/horizons.ts";
import { createReaping, type ReapingParts } from "../replication/reaping/reaping.ts";
import { createShardTransfer } from "../replication/rebalance/shard-transfer.ts";
import { introductions } from "../replication/recovery/actors-in-use.ts";
import { ActorsSeen } from "../replication/recovery/actors-seen.ts";
import { CopyCheck } from "../replication/recovery/copy-check.ts";
import { GapCheck } from "../replication/recovery/gap-check.ts";
import { outdatedGapsWorker } from "../replication/recovery/outdated-gaps.ts";
import { recoveryWorker } from "../replication/recovery/recovery.ts";
import type { Replication } from "../replication/replica/context.ts";
import { noteUnreadable } from "../replication/replica/rows.ts";
import { IntentSweeper } from "../replication/transactions/intent-sweeper.ts";
import { Hub } from "../replication/watch/hub.ts";
import { WATCH_LIMITS } from "../replication/watch/hub-parts.ts";
import { WatchService } from "../replication/watch-service.ts";
import { RowDigester } from "../storage/contract/row-digest.ts";
import type { DataDirectory } from "../storage/directory/data-directory.ts";
import { spaceWorker } from "../storage/space-worker.ts";
import { Trees } from "../storage/trees/trees.ts";
import { Late } from "./late.ts";
import { createReplication, type ReplicationParts } from "./node-replication.ts";

export interface DataPlane {
  readonly replication: Replication;
  readonly coordinator: Coordinator;
  /** Asks the other members whether this database is an older copy of itself. */
  readonly copyCheck: CopyCheck;
  readonly gapCheck: GapCheck;
  readonly reaping: ReapingParts;
  readonly intentSweeper: IntentSweeper;
  readonly trees: Trees;
  readonly backupRuns: RunReader;
  readonly antiEntropy: AntiEntropy;
  readonly rebalance: RebalanceWorker;
  readonly watchSources: WatchService;
  readonly hub: Hub;
  readonly handlers: MessageHandlers;
  workers(): readonly Worker[];
}

interface DataPlaneParts extends Omit<ReplicationParts, "mayBeCopy" | "reapHorizon"> {
  readonly data: ReplicationParts["data"] & Partial<Pick<DataDirectory, "missingValues">>;
  readonly keyring: Keyring;
  /** Stands still while the machine sleeps, unlike `env.clock`. It measures what has lasted at least so long. */
  readonly awakeClock: Clock;
  readonly isStopping: () => boolean;
  /** The namespace's live and expired bytes together are above its quota. */
  readonly isOverQuota: (namespace: NamespaceId) => boolean;
}

/** REQUIRES: no row was written since the store was opened, so that the Merkle trees and the reaper miss no change. */
export function createDataPlane(parts: DataPlaneParts): DataPlane {
  const { config, store, cluster, awakeClock, isStopping } = parts;
  const check = new Late<CopyCheck>();
  const horizons = new Late<Horizons>();
  const r = createReplication({
    ...parts,
    mayBeCopy: () => check.get().isPending,
    reapHorizon: (policy, partition) => horizons.get().of(policy, partition),
  });
  const copyCheck = check.set(createCopyCheck(parts, r));
  const { contextEntriesMax, reapRoundKeys, cores } = config;
  const reaping = createReaping(r, awakeClock, r.graceMs, contextEntriesMax, reapRoundKeys);
  horizons.set(reaping.reaping.horizons);
  const { syncHorizons } = reaping;
  const coordinator = new Coordinator(r);
  const guard = new DataGuard(r, () => cluster.encodedLayout());
  const judgeReturn = new JudgeReturn(r, coordinator.judge, (node) => cluster.gossipWith(node));
  const { atomic } = coordinator;
  const expired = createExpiredValues(parts, r, coordinator);
  const intentSweeper = new IntentSweeper({ r, intents: atomic.intents, isStopping });
  const watchSources = new WatchService(r, atomic, guard, awakeClock, config.changesRingKeys);
  const { key, keyId } = parts.keyring.active("row-digest");
  const trees = createTrees(r, key);
  const antiEntropy = new AntiEntropy({ r, trees, keyId, ...antiEntropyPace(config) });
  const copying = { isStopping, bytesPerSecond: config.copyBytesPerSecond, cores, syncHorizons };
  const transfer = createShardTransfer({ r, trees, keyId, ...copying });
  const gapCheck = new GapCheck(r, transfer.mayHaveOrphans);
  const backupRuns = runReader(r, trees);
  const handlers = [
    ...new PeerService(r, coordinator, guard).handlers(),
    ...judgeReturn.handlers(),
    ...watchSources.handlers(),
    ...reaping.handlers(guard),
    ...expired.handlers(guard),
    ...gapCheck.handlers(),
    ...new ActorsSeen(store, awakeClock).handlers(),
    ...antiEntropy.handlers(guard),
    ...transfer.handlers(guard),
    ...backupHandlers(r, backupRuns, guard),
  ];
  const repairWorkers = createRepairWorkers(parts, r, trees, antiEntropy);
  const workers = (): Worker[] => [
    introductions(r),
    recoveryWorker(r, isStopping, syncHorizons, (peer) => antiEntropy.pullAll(peer)),
    handoffWorker(r, isStopping, transfer.earlierHints),
    ...reaping.workers,
    expired,
    ...intentSweeper.workers,
    copyCheck,
    judgeReturn,
    ...storageWorkers(parts),
    ...repairWorkers,
    ...transfer.workers,
    // Only a restore leaves anything to check.
    ...(r.gaps.isChecking || r.gaps.any ? [gapCheck] : []),
    ...(r.rebuild.outdated.isSet ? [outdatedGapsWorker(r, () => predecessorElsewhere(parts))] : []),
  ];
  return {
    replication: r,
    coordinator,
    copyCheck,
    gapCheck,
    reaping,
    intentSweeper,
    trees,
    backupRuns,
    antiEntropy,
    rebalance: transfer.worker,
    watchSources,
    hub: createHub(parts, r, watchSources),
    handlers,
    workers,
  };
}

function createRepairWorkers(
  { config }: DataPlaneParts,
  r: Replication,
  trees: Trees,
  antiEntropy: AntiEntropy,
): Worker[] {
  const { figures } = antiEntropy;
  const scrub = scrubWorker({ r, trees, figures, intervalMs: config.scrubIntervalMs });
  return [trees.cursor, antiEntropy.worker(), scrub];
}

function antiEntropyPace(config: DataPlaneParts["config"]) {
  const { antiEntropyBytesPerSecond: rate = ANTI_ENTROPY_BYTES_PER_SECOND, cores } = config;
  return { intervalMs: config.antiEntropyIntervalMs, bytesPerSecond: memberShare(rate, cores) };
}

function createCopyCheck(
  { config, data, cluster, awakeClock }: DataPlaneParts,
  r: Replication,
): CopyCheck {
  // At its first start a node has no earlier state to be rolled back to.
  const waits = config.waitForCoOwners === true && data.incarnation > 1;
  const onCopy = (isAtStart: boolean): void => {
    // A process that has been serving was outdated by one that came after it.
    r.rebuild.outdated.set(isAtStart ? cluster.predecessor : null);
    cluster.beginRecovery();
  };
  const followsOutdated = (): boolean => cluster.predecessor?.isOutdated === true;
  return new CopyCheck(r, onCopy, awakeClock, waits, followsOutdated);
}

/** One at this node's own address may be an earlier process on this very directory. */
function predecessorElsewhere({ cluster, config }: DataPlaneParts): OtherProcess | null {
  return cluster.predecessor?.peerUrl === config.peerUrl ? null : cluster.predecessor;
}

function storageWorkers({ scheduler, store, data }: DataPlaneParts): Worker[] {
  const searches = data.missingValues?.workers(scheduler) ?? [];
  return [spaceWorker(scheduler, store), ...store.workers, ...searches];
}

function createExpiredValues(
  { config, isOverQuota }: DataPlaneParts,
  r: Replication,
  { atomic }: Coordinator,
): ExpiredValues {
  return new ExpiredValues({
    r,
    keptMs: config.freesAfterMs ?? EXPIRED_KEPT_MS,
    isOverQuota: config.freesAfterMs === undefined ? isOverQuota : () => true,
    getAtomic: async (key, timeoutMs) => {
      const outcome = await atomic.run({ key, operation: GET, timeoutMs, isBulk: true, hops: 0 });
      return outcome.status === "decided";
    },
  });
}

function createHub(parts: DataPlaneParts, r: Replication, sources: WatchService): Hub {
  const { config, cluster } = parts;
  const { cores, longConnectionsMax = Infinity } = config;
  const watchers = Math.min(memberShare(WATCH_LIMITS.watchers, cores), longConnectionsMax);
  const queuesBytes = memberShare(WATCH_LIMITS.queuesBytes, cores, WATCH_QUEUES_BYTES_MIN);
  return new Hub({
    r,
    clock: parts.awakeClock,
    agreedTime: () => cluster.clocks.agreed(),
    sources,
    conflictOf: (namespace) => cluster.settings.get(namespace).conflict,
    graceMs: r.graceMs,
    limits: { ...WATCH_LIMITS, watchers, queuesBytes, ...config.watch },
  });
}

function createTrees(r: Replication, digestKey: Uint8Array): Trees {
  return new Trees({
    store: r.store,
    digester: new RowDigester(r.env.hasher, digestKey),
    world: () => {
      const layout = r.membership.layout();
      return layout === undefined ? null : treeWorld(layout);
    },
    onUnreadable: (row) => noteUnreadable(r, row),
  });
}
