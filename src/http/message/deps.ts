/** Everything of the node that the HTTP layer may use. */

import type { ClientAccess } from "../../cluster/access/client-access.ts";
import type { Membership } from "../../cluster/members/membership.ts";
import type { RebalanceControl } from "../../cluster/rebalance/control.ts";
import type { NamespaceSettingsStore } from "../../cluster/settings/namespace-settings.ts";
import type { MemberTraffic } from "../../cluster/traffic.ts";
import type { UsagePoll } from "../../cluster/usage/usage-poll.ts";
import type { Metric, MetricSource } from "../../core/base/metrics.ts";
import type { BackupPositions, MemberPositions } from "../../core/records/backup-entry.ts";
import type { ByteStream } from "../../env/byte-stream.ts";
import type { AntiEntropyView } from "../../replication/anti-entropy/anti-entropy-figures.ts";
import type { EntryChecker } from "../../replication/backup/check-entries.ts";
import type { LoadOutcome } from "../../replication/backup/load-entries.ts";
import type { BackupPageOutcome } from "../../replication/backup/merge-page.ts";
import type { Quarantine } from "../../replication/reaping/quarantine.ts";
import type { ReapingView } from "../../replication/reaping/reaping.ts";
import type { RestoreView } from "../../replication/recovery/gap-check.ts";
import type { Majority } from "../../replication/routing/majority.ts";
import type { ServiceDeps } from "../../service/deps.ts";
import type { Service } from "../../service/service.ts";

/** This node's own figures, which gossip does not carry. */
export interface NodeInfo {
  /** The program's version, such as `0.9.0`. */
  readonly version: string;
  /** Such as `node 24.21.0`; "" when unknown. */
  readonly runtime: string;
  readonly antiEntropy: AntiEntropyView;
  readonly reaping: ReapingView;
  readonly restore: RestoreView;
  readonly lastBackupMs: number | null;
  readonly backupIntervalMs: number | null;
}

/** The part of the node's configuration that affects responses. */
export interface HttpConfig {
  /** The base URL that the node advertises to clients. */
  readonly url: string;
  readonly peerUrl?: string;
  /** See NodeConfig. */
  readonly checksHost?: boolean;
  readonly corsOrigins: readonly string[];
  readonly requestTimeoutMs: number;
  readonly durability: "power" | "process";
  /** The members of the machine, among which the memory for request bodies is divided. */
  readonly cores?: number;
  /** The address of a member's own port. */
  readonly ownUrl?: string;
}

export interface Readiness {
  readonly ready: boolean;
  readonly reason?: string | undefined;
}

/** A backup on this node's disk. The manifest is returned to the client as is. */
export interface MadeBackup {
  readonly path: string;
  readonly manifest: object;
}

/** All members of a machine that runs with `--cores`, as its supervisor knows them. Only `backup` rejects. */
export interface Machine {
  /** False if restarting the whole machine would help. */
  isAlive(): Promise<boolean>;
  ready(): Promise<Readiness>;
  /** Null if the supervisor does not respond. */
  metrics(): Promise<readonly Metric[] | null>;
  backup(): Promise<MadeBackup | "busy">;
}

export interface ClusterBackup {
  /** Fetches the newest layout, settings and tokens. Returns the silent members, if they may know newer ones. */
  syncAll(): Promise<readonly string[]>;
  page(cursor: string | null): Promise<BackupPageOutcome>;
  /** Null before the cluster has formed. */
  positions(): Promise<BackupPositions | null>;
  changes(since: MemberPositions, cursor: string | null): Promise<BackupPageOutcome>;
  /** Returns the time that was recorded. @throws DiskFullError */
  noteSuccess(intervalMs: number | undefined): number;
  /** @throws FormatError, DiskFullError, and whatever the stream throws. */
  load(restoreId: string, stream: ByteStream): Promise<LoadOutcome>;
  readonly checker: Pick<EntryChecker, "check">;
}

/** What the routes for keys may use. They can change nothing except through the service. */
export interface KeyDeps extends Pick<ServiceDeps, "env" | "settings" | "keyring"> {
  readonly membership: Pick<Membership, "layout">;
  /** The only way to keys and values. */
  readonly service: Service;
  readonly config: HttpConfig;
  readonly nowForExpiryMs: () => number;
}

/** Only administrative routes get the rest, and the app runs each of them inside the service's entry. */
export interface HttpDeps extends KeyDeps {
  readonly membership: Membership;
  readonly rebalancer: RebalanceControl;
  readonly access: ClientAccess;
  readonly settings: NamespaceSettingsStore;
  readonly nodeInfo: () => NodeInfo;
  readonly ready: () => Readiness;
  readonly majority: () => Majority;
  /** Absent without a supervisor. */
  readonly machine?: Machine;
  readonly counters: readonly MetricSource[];
  /** Asks every member. Never rejects. */
  readonly traffic: () => Promise<readonly MemberTraffic[]>;
  readonly usage: Pick<UsagePoll, "usage" | "hotSpots">;
  /** Writes a backup to this node's disk; null for a node without one. It chooses the path unless it is given. */
  readonly backup: ((into?: string) => Promise<MadeBackup>) | null;
  readonly clusterBackup: ClusterBackup;
  readonly quarantine: Pick<Quarantine, "page" | "drop">;
  /** Gives up the gaps on all members. Resolves to why some did not, or null. */
  readonly acceptGaps: () => Promise<string | null>;
  /** Pulls the newest layout from peers. */
  readonly refreshLayout: () => Promise<void>;
}
