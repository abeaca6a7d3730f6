/** A member's report on its part in a rebalance (docs/internals/protocol/membership-messages.md). */
import type { NodeId } from "../../core/base/ids.ts";
import { MEMBERS_MAX } from "../../core/base/limits.ts";
import {
  REBALANCE_DETAIL_CHARACTERS_MAX,
  REBALANCE_OBSTACLES_MAX,
} from "../members/cluster-limits.ts";
import type { WireFields, WireValue } from "../peers/wire/peer-channel.ts";
import {
  asFields,
  readArray,
  readBoolean,
  readInt,
  readNumber,
  readString,
} from "../peers/wire/wire-read.ts";
import { list, nodeId } from "../peers/wire/wire-struct.ts";
import { OBSTACLE_CAUSES, type Obstacle, obstacle, type RebalanceWork } from "./work.ts";

/** The work that remains at some time. Progress is measured against the largest one for the same target layout. */
export interface Baseline {
  readonly shards: number;
  /** Rows on leaving nodes. */
  readonly rows: number;
  /** From 0 to 1: the expected share of the handoff in the total time. */
  readonly handoffShare: number;
}

/** What a member has seen of the whole rebalance (tracker.ts). */
export interface Observation {
  /** A hash of the progress at its last poll. */
  readonly mark: string;
  /** The time since it first saw that mark. */
  readonly idleMs: number;
  readonly baseline: Baseline;
  /** Why it could not get the step that is due decided. */
  readonly obstacles: readonly Obstacle[];
}

export interface RebalanceReport {
  readonly generation: number;
  /** The durable layout that the member acts on. 0 while it has no usable one. */
  readonly version: number;
  /** It is neither recovering nor abstaining. */
  readonly mayVote: boolean;
  readonly work: RebalanceWork;
  /** Free space on its disk; 0 if unknown. */
  readonly freeBytes: number;
  /** Null if it has not polled a running rebalance under this layout. */
  readonly observation: Observation | null;
}

const COUNT_MAX = Number.MAX_SAFE_INTEGER;
const NAME_CHARACTERS_MAX = 64;

export function encodeReport(report: RebalanceReport): WireFields {
  const { generation, version, mayVote, work, freeBytes, observation } = report;
  return [
    generation,
    version,
    mayVote,
    work.copied,
    work.holdsNothing,
    work.shardsToCopy,
    work.shardsCopied,
    work.keysCopied,
    work.bytesCopied,
    Math.floor(work.bytesPerSecond),
    work.orphanedRows,
    work.waitsFor.slice(0, MEMBERS_MAX),
    freeBytes,
    work.shareCopied,
    work.rowsHeld,
    encodeObstacles(work.obstacles),
    observation === null ? null : encodeObservation(observation),
    ...(work.deliveredUnder === 0 ? [] : [work.deliveredUnder]),
  ];
}

function encodeObservation({ mark, idleMs, baseline, obstacles }: Observation): WireValue {
  const { shards, rows, handoffShare } = baseline;
  return [mark, Math.floor(idleMs), shards, rows, handoffShare, encodeObstacles(obstacles)];
}

function encodeObstacles(obstacles: readonly Obstacle[]): WireValue {
  return obstacles
    .slice(0, REBALANCE_OBSTACLES_MAX)
    .map(({ cause, peer, detail }) => [
      cause,
      peer,
      detail.slice(0, REBALANCE_DETAIL_CHARACTERS_MAX),
    ]);
}

/** Fields that a later version adds at the end are ignored. @throws BadMessageError */
export function decodeReport(fields: WireFields): RebalanceReport {
  const count = (index: number, name: string) => readInt(fields, index, name, 0, COUNT_MAX);
  return {
    generation: readInt(fields, 0, "ring.generation", 0, 0xffff_ffff),
    version: count(1, "ring.version"),
    mayVote: readBoolean(fields, 2, "ring.mayVote"),
    work: {
      copied: count(3, "ring.copied"),
      holdsNothing: readBoolean(fields, 4, "ring.holdsNothing"),
      deliveredUnder: fields[17] == null ? 0 : count(17, "ring.deliveredUnder"),
      shardsToCopy: count(5, "ring.unitsToCopy"),
      shardsCopied: count(6, "ring.unitsCopied"),
      shareCopied: readNumber(fields, 13, "ring.shareCopied", 0, 1),
      keysCopied: count(7, "ring.keysCopied"),
      bytesCopied: count(8, "ring.bytesCopied"),
      bytesPerSecond: count(9, "ring.bytesPerSecond"),
      orphanedRows: count(10, "ring.leftOvers"),
      waitsFor: list(nodeId, MEMBERS_MAX).read(fields, 11, "ring.waitsFor"),
      rowsHeld: count(14, "ring.rowsHeld"),
      obstacles: readObstacles(fields, 15),
    },
    freeBytes: count(12, "ring.freeBytes"),
    observation:
      fields[16] == null ? null : readObservation(asFields(fields[16], "ring.observation")),
  };
}

function readObservation(fields: WireFields): Observation {
  return {
    mark: readString(fields, 0, "ring.mark", NAME_CHARACTERS_MAX),
    idleMs: readInt(fields, 1, "ring.idleMs", 0, COUNT_MAX),
    baseline: {
      shards: readInt(fields, 2, "ring.shardsAtFirst", 0, COUNT_MAX),
      rows: readInt(fields, 3, "ring.rowsAtFirst", 0, COUNT_MAX),
      handoffShare: readNumber(fields, 4, "ring.handoffShare", 0, 1),
    },
    obstacles: readObstacles(fields, 5),
  };
}

/** A cause that a later version adds is shown as an error. */
function readObstacles(fields: WireFields, index: number): readonly Obstacle[] {
  return readArray(fields, index, "ring.obstacles", REBALANCE_OBSTACLES_MAX).map((item) => {
    const each = asFields(item, "ring.obstacle");
    const name = readString(each, 0, "obstacle.cause", NAME_CHARACTERS_MAX);
    const peer = each[1] === null ? null : nodeId.read(each, 1, "obstacle.peer");
    const detail = readString(each, 2, "obstacle.detail", REBALANCE_DETAIL_CHARACTERS_MAX);
    const cause = OBSTACLE_CAUSES.find((known) => known === name);
    return cause === undefined
      ? obstacle("error", peer, `${name} ${detail}`)
      : obstacle(cause, peer, detail);
  });
}

/** The result of one poll; null for members that did not respond. */
export type RebalanceReports = ReadonlyMap<NodeId, RebalanceReport | null>;
