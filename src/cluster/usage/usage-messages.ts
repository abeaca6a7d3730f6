/** What members tell each other of their namespaces' sizes and requests (docs/internals/protocol). */
import type { NodeId } from "../../core/base/ids.ts";
import { HOT_REPORTED_MAX, KEY_BYTES_MAX, NAMESPACES_MAX } from "../../core/base/limits.ts";
import { KNOWN_MEMBERS_MAX } from "../members/cluster-limits.ts";
import { controlMessage } from "../peers/wire/control-message.ts";
import {
  boolean,
  count,
  list,
  nodeId,
  noFields,
  nullable,
  number,
  optional,
  struct,
  text,
  wireStruct,
} from "../peers/wire/wire-struct.ts";

/** What is counted of a namespace's operations. Each is either let in, or refused for one of the last three reasons. */
const OPERATION_COUNTS = [
  "reads",
  "writes",
  "lists",
  "rateLimited",
  "quotaExceeded",
  "overloaded",
] as const;
type CountName = (typeof OPERATION_COUNTS)[number];

export type OperationCounts = Readonly<Record<CountName, number>>;

export interface UsageRequest {
  /** Null for all. */
  readonly namespaces: readonly number[] | null;
  /** A shard is counted by the first of its owners that is not among these. */
  readonly excluded: readonly NodeId[];
}

export interface UsageRow {
  readonly namespace: number;
  readonly keys: number;
  readonly bytes: number;
  readonly perSecond: OperationCounts;
  readonly expiredBytes?: number | undefined;
}

export interface MemberUsage {
  /** False while it counts or rebuilds its rows. Its sizes are then 0. */
  readonly hasSizes: boolean;
  /** Without the rows that have only zeros. */
  readonly rows: readonly UsageRow[];
}

const rate = number(0);

export const USAGE = controlMessage({
  id: 81,
  name: "usage",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  request: wireStruct<UsageRequest>({
    namespaces: nullable(list(count, NAMESPACES_MAX)),
    excluded: list(nodeId, KNOWN_MEMBERS_MAX),
  }),
  response: wireStruct<MemberUsage>({
    hasSizes: boolean,
    rows: list(
      struct<UsageRow>({
        namespace: count,
        keys: count,
        bytes: count,
        perSecond: struct<OperationCounts>(countsOf(() => rate)),
        expiredBytes: optional(count),
      }),
      NAMESPACES_MAX,
    ),
  }),
});

export interface HotSpot {
  /** `namespace/key`, also for a partition key, the name of a namespace, or the id of a token ("" for none). */
  readonly name: string;
  readonly perSecond: number;
}

/** Each list has the busiest first. */
export interface HotSpots
  extends Readonly<Record<"keys" | "namespaces" | "tokens", readonly HotSpot[]>> {
  readonly partitionKeys?: readonly HotSpot[] | undefined;
}

const spots = list(
  struct<HotSpot>({ name: text(2 * KEY_BYTES_MAX), perSecond: rate }),
  HOT_REPORTED_MAX,
);

export const HOT_SPOTS = controlMessage({
  id: 82,
  name: "hotSpots",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  request: noFields,
  response: wireStruct<HotSpots>({
    keys: spots,
    namespaces: spots,
    tokens: spots,
    partitionKeys: optional(spots),
  }),
});

/** Adds up the rates of each name, and returns the `limit` busiest. */
export function busiest(all: Iterable<HotSpot>, limit: number): HotSpot[] {
  const sums = new Map<string, number>();
  for (const { name, perSecond } of all) sums.set(name, (sums.get(name) ?? 0) + perSecond);
  return Array.from(sums, ([name, perSecond]) => ({ name, perSecond }))
    .sort((a, b) => b.perSecond - a.perSecond)
    .slice(0, limit);
}

export function countsOf<T>(countOf: (name: CountName) => T): Readonly<Record<CountName, T>> {
  return Object.fromEntries(OPERATION_COUNTS.map((name) => [name, countOf(name)])) as never;
}
