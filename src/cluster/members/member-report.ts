/**
 * What a member reports about itself, mostly for the operator. It travels in the member's gossip entry, and no routing
 * or layout decision depends on it.
 */

import type { NodeId } from "../../core/base/ids.ts";
import { POLICIES_MAX } from "../../core/base/limits.ts";
import type { LaterState } from "../../core/text/outdated-advice.ts";
import type { HttpsStatus } from "../../env/https-status.ts";
import type { PeerTlsStatus } from "../../env/peer-tls-status.ts";
import {
  boolean,
  count,
  list,
  nodeId,
  nullable,
  number,
  optional,
  struct,
  text,
} from "../peers/wire/wire-struct.ts";
import { ADDRESS_CHARACTERS_MAX, KNOWN_MEMBERS_MAX } from "./cluster-limits.ts";

export interface DiskReport {
  /** The typical duration of a recent fsync; null if there were too few. */
  readonly fsyncMs: number | null;
  /** The median of that figure over the other members that are up; null if none has one. */
  readonly peersFsyncMs: number | null;
  readonly isSlow: boolean;
}

export type PeerTlsReport = Pick<PeerTlsStatus, "expiresAtMs" | "allowsPlain" | "isReloadRefused">;

/** A database that knows that a later state of its node has existed (replication/replica/outdated-mark.ts). */
export interface OutdatedReport extends LaterState {
  /** The number of shards that it does not serve, and their placement policies. */
  readonly shards: number;
  readonly policies: readonly string[];
}

export interface ProcessReport {
  readonly version: string;
  /** The size and free space of the data directory's disk. Both are 0 if unknown. */
  readonly diskBytes: number;
  readonly freeBytes: number;
  /** Null without TLS between nodes. */
  readonly peerTls: PeerTlsReport | null;
  readonly isRebuilding: boolean;
  /** It has lately served clients, as a coordinator or as a replica. Transfers with it then use small messages. */
  readonly hasClients?: boolean | undefined;
  /** Null without an HTTPS listener. */
  readonly https?: HttpsStatus | null | undefined;
  readonly isReapingBehind?: boolean | undefined;
  readonly outdated?: OutdatedReport | null | undefined;
  /** Why its checkpoints always block it, if they do. */
  readonly checkpointObstacle?: string | null | undefined;
  /** Its keys that an unresolved transaction has locked for too long. */
  readonly stalledIntents?: number | undefined;
}

/** The links from a member to the others. */
export interface LinksReport {
  /** Members that are up, but that it cannot reach. At most LINKS_NAMED_MAX of `cutCount`. */
  readonly cut: readonly NodeId[];
  readonly cutCount: number;
  /** Some of the others that are down, have not responded yet, or failed the last probe. */
  readonly unconfirmed: readonly NodeId[];
  /** Those of `cut` that only small packets reach. Absent if there is none. */
  readonly dropsLarge?: readonly NodeId[] | undefined;
}

/** What stops writes although the disk shows free bytes. */
export interface SpaceReport {
  /** It has lately refused a write for lack of space, of inodes or of disk quota. */
  readonly isFull: boolean;
  /** Rounded down. Null if the file system has no limit, or does not tell. */
  readonly freeInodesPercent: number | null;
  /** Not one is free, which 0 % does not tell. */
  readonly isOutOfInodes?: boolean | undefined;
  /** How its volume fails. Absent while that works. */
  readonly fault?: string | undefined;
}

/** Whether a member can serve requests. */
export interface ServingReport {
  /** That of the report in which the member sent it. */
  readonly sequence: number;
  readonly isReady: boolean;
  readonly links: LinksReport;
  readonly space?: SpaceReport | undefined;
}

/** A successful cluster backup that has reported its interval. */
export interface ScheduledBackup {
  readonly atMs: number;
  readonly intervalMs: number;
}

/** Whether requests kept waiting for database reads in a process's latest window, which it numbers from 1. */
export interface ReadsReport {
  readonly window: number;
  readonly isReadBound: boolean;
}

export interface MemberReport {
  /** Rises with each report of a process. 0.8.0 keeps the report with the highest. */
  readonly sequence: number;
  readonly disk: DiskReport;
  /** The latest success of a cluster backup that the member knows of, in ms since 1970; 0 for none. */
  readonly backupMs?: number | undefined;
  readonly process?: ProcessReport | undefined;
  readonly serving?: ServingReport | undefined;
  /** The latest that the member knows of. */
  readonly scheduledBackup?: ScheduledBackup | null | undefined;
  readonly reads?: ReadsReport | undefined;
}

export const durationMs = nullable(number(0));
const VERSION_CHARACTERS_MAX = 64;
const POLICY_CHARACTERS_MAX = 256;
/** The sender cuts longer texts. */
export const DISK_FAULT_CHARACTERS_MAX = 200;
export const OBSTACLE_CHARACTERS_MAX = 200;

export const outdatedFields = {
  otherPeerUrl: nullable(text(ADDRESS_CHARACTERS_MAX)),
  wasOtherOutdated: boolean,
};

const outdatedReport = struct<OutdatedReport>({
  ...outdatedFields,
  shards: count,
  policies: list(text(POLICY_CHARACTERS_MAX), POLICIES_MAX),
});

const processReport = struct<ProcessReport>({
  version: text(VERSION_CHARACTERS_MAX),
  diskBytes: number(0, Number.MAX_VALUE),
  freeBytes: number(0, Number.MAX_VALUE),
  peerTls: nullable(
    struct<PeerTlsReport>({ expiresAtMs: count, allowsPlain: boolean, isReloadRefused: boolean }),
  ),
  isRebuilding: boolean,
  hasClients: optional(boolean),
  https: optional(nullable(struct<HttpsStatus>({ expiresAtMs: count, isReloadRefused: boolean }))),
  isReapingBehind: optional(boolean),
  outdated: optional(nullable(outdatedReport)),
  checkpointObstacle: optional(nullable(text(OBSTACLE_CHARACTERS_MAX))),
  stalledIntents: optional(count),
});

/** A later version may name more nodes than this one. */
const nodeIds = list(nodeId, KNOWN_MEMBERS_MAX);

const servingReport = struct<ServingReport>({
  sequence: count,
  isReady: boolean,
  links: struct<LinksReport>({
    cut: nodeIds,
    cutCount: count,
    unconfirmed: nodeIds,
    dropsLarge: optional(nodeIds),
  }),
  space: optional(
    struct<SpaceReport>({
      isFull: boolean,
      freeInodesPercent: nullable(count),
      isOutOfInodes: optional(boolean),
      fault: optional(text(DISK_FAULT_CHARACTERS_MAX)),
    }),
  ),
});

/** All lists take new fields at their end, which the previous release ignores. */
export const memberReport = struct<MemberReport>({
  sequence: count,
  disk: struct<DiskReport>({ fsyncMs: durationMs, peersFsyncMs: durationMs, isSlow: boolean }),
  backupMs: optional(count),
  process: optional(processReport),
  serving: optional(servingReport),
  scheduledBackup: optional(nullable(struct<ScheduledBackup>({ atMs: count, intervalMs: count }))),
  reads: optional(struct<ReadsReport>({ window: count, isReadBound: boolean })),
});
