/** Adds up the usage and the hot spots of all members. */
import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import { HOT_SHOWN_MAX } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { NamespaceEntry } from "../../core/layout/layout.ts";
import { askMember, type Silence } from "../members/ask-member.ts";
import type { Membership } from "../members/membership.ts";
import { type ControlMessage, serve } from "../peers/wire/control-message.ts";
import type { MessageHandlers, PeerChannel } from "../peers/wire/peer-channel.ts";
import {
  busiest,
  countsOf,
  HOT_SPOTS,
  type HotSpot,
  type HotSpots,
  type MemberUsage,
  type OperationCounts,
  USAGE,
  type UsageRequest,
  type UsageRow,
} from "./usage-messages.ts";

export interface NamespaceUsage {
  readonly entry: NamespaceEntry;
  /** Of one copy. */
  readonly keys: number;
  readonly bytes: number;
  readonly expiredBytes: number;
  /** False if no owner of some shard has counted it. The sizes are then too low. */
  readonly isComplete: boolean;
  readonly perSecond: OperationCounts;
}

/** `counting`: its requests are in the sum, but other owners have counted its shards. */
export interface MissingMember {
  readonly id: NodeId;
  readonly reason: Silence | "counting";
}

export interface ClusterUsage {
  readonly namespaces: readonly NamespaceUsage[];
  readonly missing: readonly MissingMember[];
}

export interface ClusterHotSpots extends Readonly<Record<keyof HotSpots, readonly HotSpot[]>> {
  readonly missing: readonly MissingMember[];
}

/** This node's own figures. */
export interface LocalUsage {
  usage(request: UsageRequest): MemberUsage | Promise<MemberUsage>;
  hotSpots(): HotSpots;
}

interface Parts {
  readonly channel: PeerChannel;
  readonly membership: Pick<Membership, "self" | "liveness">;
  readonly local: LocalUsage;
}

type Responses<Response> = ReadonlyMap<NodeId, Response | Silence>;

/** The member that counts a shard, so that each key is counted once. Orphaned rows and hints never are. */
export function counterOf(
  layout: ActiveLayout,
  { policy }: NamespaceEntry,
  partition: number,
  excluded: readonly NodeId[],
): NodeId | undefined {
  return layout.owners(policy, partition as PartitionId).reads.find((id) => !excluded.includes(id));
}

/** No method rejects. */
export class UsagePoll {
  readonly handlers: MessageHandlers;
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.handlers = [
      serve(USAGE, (request) => parts.local.usage(request)),
      serve(HOT_SPOTS, () => parts.local.hotSpots()),
    ];
  }

  /** If a member fails to count, the others are asked once more, to count its shards too. */
  async usage(layout: ActiveLayout, entries: readonly NamespaceEntry[]): Promise<ClusterUsage> {
    const { membership, local } = this.#parts;
    const isAll = entries.length === layout.document.namespaces.length;
    const namespaces = isAll ? null : entries.map(({ id }) => id);
    const members = layout.document.members.map(({ id }) => id);
    const ask = (nodes: readonly NodeId[], excluded: readonly NodeId[]) =>
      this.#ask(nodes, USAGE, { namespaces, excluded }, (request) => local.usage(request));
    let excluded = members.filter((id) => membership.liveness(id) === "down");
    let responses = await ask(members, excluded);
    const failed = missingIn(responses).map(({ id }) => id);
    if (failed.length > excluded.length) {
      excluded = failed;
      const others = members.filter((id) => !failed.includes(id));
      responses = new Map([...responses, ...(await ask(others, excluded))]);
    }
    const missing = missingIn(responses);
    const rows = Map.groupBy(
      [...responses.values()].flatMap((one) => (typeof one === "string" ? [] : one.rows)),
      ({ namespace }) => namespace,
    );
    const isCounted = completeness(layout, excluded, missing);
    return {
      namespaces: entries.map((entry) => sum(entry, rows.get(entry.id) ?? [], isCounted(entry))),
      missing,
    };
  }

  async hotSpots(layout: ActiveLayout): Promise<ClusterHotSpots> {
    const members = layout.document.members.map(({ id }) => id);
    const own = (): HotSpots => this.#parts.local.hotSpots();
    const responses = await this.#ask(members, HOT_SPOTS, undefined, own);
    const top = (kind: keyof HotSpots) =>
      busiest(
        [...responses.values()].flatMap((one) =>
          typeof one === "string" ? [] : (one[kind] ?? []),
        ),
        HOT_SHOWN_MAX,
      );
    return {
      keys: top("keys"),
      partitionKeys: top("partitionKeys"),
      namespaces: top("namespaces"),
      tokens: top("tokens"),
      missing: missingIn(responses),
    };
  }

  async #ask<Request, Response extends object>(
    nodes: readonly NodeId[],
    message: ControlMessage<Request, Response>,
    request: Request,
    own: (request: Request) => Response | Promise<Response>,
  ): Promise<Responses<Response>> {
    const { channel, membership } = this.#parts;
    const ask = async (id: NodeId): Promise<readonly [NodeId, Response | Silence]> => [
      id,
      id === membership.self
        ? await own(request)
        : await askMember(channel, { id, state: membership.liveness(id) }, message, request),
    ];
    return new Map(await Promise.all(nodes.map(ask)));
  }
}

function missingIn(responses: Responses<MemberUsage | HotSpots>): MissingMember[] {
  return [...responses].flatMap(([id, response]): MissingMember[] => {
    if (typeof response === "string") return [{ id, reason: response }];
    return "hasSizes" in response && !response.hasSizes ? [{ id, reason: "counting" }] : [];
  });
}

/** Whether each shard of a namespace was counted. */
function completeness(
  layout: ActiveLayout,
  excluded: readonly NodeId[],
  missing: readonly MissingMember[],
): (entry: NamespaceEntry) => boolean {
  if (missing.length === 0 && excluded.length === 0) return () => true;
  const byPolicy = new Map<string, boolean>();
  return (entry) => {
    const isComplete =
      byPolicy.get(entry.policy) ??
      Array.from({ length: layout.partitions }, (_, partition) =>
        counterOf(layout, entry, partition, excluded),
      ).every((counter) => counter !== undefined && !missing.some(({ id }) => id === counter));
    byPolicy.set(entry.policy, isComplete);
    return isComplete;
  };
}

function sum(
  entry: NamespaceEntry,
  rows: readonly UsageRow[],
  isComplete: boolean,
): NamespaceUsage {
  const total = (of: (row: UsageRow) => number) => rows.reduce((all, row) => all + of(row), 0);
  return {
    entry,
    keys: total(({ keys }) => keys),
    bytes: total(({ bytes }) => bytes),
    expiredBytes: total(({ expiredBytes = 0 }) => expiredBytes),
    isComplete,
    perSecond: countsOf((name) => total(({ perSecond }) => perSecond[name])),
  };
}
