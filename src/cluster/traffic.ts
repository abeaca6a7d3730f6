/** Collects the request counters and round-trip times of all members, for a client that can reach only one node. */
import type { NodeId } from "../core/base/ids.ts";
import type { Clock } from "../env/clock.ts";
import {
  KNOWN_MEMBERS_MAX,
  TRAFFIC_ITEMS_MAX,
  TRAFFIC_TIMEOUT_MS,
} from "./members/cluster-limits.ts";
import type { MemberStatus, Membership } from "./members/membership.ts";
import {
  type MessageHandlers,
  messageKind,
  type PeerChannel,
  PeerError,
  type WireFields,
} from "./peers/peer-channel.ts";
import { asFields, readArray, readInt, readNumber, readString } from "./peers/wire-read.ts";
import { SharedRun } from "./shared-run.ts";

export const TRAFFIC = messageKind(80, "traffic", "nothing-stored");

/** Totals since the process started. */
export interface RequestTotals {
  /** Upper bounds of the latency buckets. One more bucket holds the slower requests. */
  readonly boundsMs: readonly number[];
  /** Only those that were ever requested. */
  readonly operations: readonly {
    readonly name: string;
    readonly clientErrors: number;
    readonly serverErrors: number;
    /** Requests per latency bucket, not cumulative. */
    readonly buckets: readonly number[];
  }[];
}

export interface Traffic extends RequestTotals {
  readonly incarnation: number;
  /** The time over which the totals were counted, by the node's monotonic clock. */
  readonly uptimeMs: number;
  /** The median over the region's other members that are up. A region without a measurement is left out. */
  readonly roundTrips: readonly { readonly region: string; readonly ms: number }[];
}

export type MemberTraffic = { readonly id: NodeId; readonly region: string } & (
  | ({ readonly status: "ok" } & Traffic)
  | { readonly status: "unreachable" | "too-old" }
);

interface TrafficOptions {
  readonly clock: Clock;
  readonly channel: PeerChannel;
  readonly membership: Pick<Membership, "self" | "members">;
  readonly incarnation: number;
  readonly totals: () => RequestTotals;
  /** Undefined until it has been measured. */
  readonly roundTripMs: (node: NodeId) => number | undefined;
}

export class TrafficPoll {
  readonly handlers: MessageHandlers = [[TRAFFIC, () => encodeTraffic(this.#own())]];
  readonly #options: TrafficOptions;
  readonly #startedMs: number;
  /** However many clients ask, each peer has at most one message in flight. */
  readonly #run = new SharedRun(async () => {
    const members = this.#options.membership.members();
    this.#newest = await Promise.all(members.map((member) => this.#ask(member)));
  });
  #newest: readonly MemberTraffic[] = [];

  constructor(options: TrafficOptions) {
    this.#options = options;
    this.#startedMs = options.clock.monotonicMs();
  }

  /** One entry for each member. Never rejects. */
  async ofMembers(): Promise<readonly MemberTraffic[]> {
    await this.#run.ask();
    return this.#newest;
  }

  async #ask({ id, region, state }: MemberStatus): Promise<MemberTraffic> {
    const { channel, membership } = this.#options;
    if (id === membership.self) return { id, region, status: "ok", ...this.#own() };
    if (state === "down") return { id, region, status: "unreachable" };
    try {
      const options = { timeoutMs: TRAFFIC_TIMEOUT_MS, lane: "direct" } as const;
      const traffic = decodeTraffic(await channel.send(id, TRAFFIC, [], options));
      return { id, region, status: "ok", ...traffic };
    } catch (error) {
      const isOld = error instanceof PeerError && error.code === "unknown_kind";
      return { id, region, status: isOld ? "too-old" : "unreachable" };
    }
  }

  #own(): Traffic {
    const { clock, incarnation, totals } = this.#options;
    const uptimeMs = Math.round(clock.monotonicMs() - this.#startedMs);
    return { incarnation, uptimeMs, ...totals(), roundTrips: this.#roundTrips() };
  }

  #roundTrips(): Traffic["roundTrips"] {
    const { membership, roundTripMs } = this.#options;
    const byRegion = new Map<string, number[]>();
    for (const { id, region, state } of membership.members()) {
      const ms = id === membership.self || state !== "up" ? undefined : roundTripMs(id);
      if (ms !== undefined) byRegion.set(region, [...(byRegion.get(region) ?? []), ms]);
    }
    return [...byRegion].map(([region, times]) => {
      const median = times.sort((a, b) => a - b)[(times.length - 1) >> 1] ?? 0;
      return { region, ms: Math.round(median * 100) / 100 };
    });
  }
}

function encodeTraffic(traffic: Traffic): WireFields {
  return [
    traffic.incarnation,
    traffic.uptimeMs,
    traffic.boundsMs,
    traffic.operations.map((one) => [one.name, one.clientErrors, one.serverErrors, one.buckets]),
    traffic.roundTrips.map(({ region, ms }) => [region, ms]),
  ];
}

const MAX = Number.MAX_SAFE_INTEGER;
const NAME_CHARACTERS_MAX = 63;

/** @throws BadMessageError */
function decodeTraffic(fields: WireFields): Traffic {
  const rows = (index: number, name: string, max: number) =>
    readArray(fields, index, name, max).map((row) => asFields(row, name));
  const numbers = (within: WireFields, index: number, name: string) =>
    readArray(within, index, name, TRAFFIC_ITEMS_MAX).map((_, at, list) =>
      readNumber(list, at, name, 0, MAX),
    );
  return {
    incarnation: readInt(fields, 0, "traffic.incarnation", 0, MAX),
    uptimeMs: readInt(fields, 1, "traffic.uptimeMs", 0, MAX),
    boundsMs: numbers(fields, 2, "traffic.boundsMs"),
    operations: rows(3, "traffic.operations", TRAFFIC_ITEMS_MAX).map((row) => ({
      name: readString(row, 0, "traffic.operation", NAME_CHARACTERS_MAX),
      clientErrors: readInt(row, 1, "traffic.clientErrors", 0, MAX),
      serverErrors: readInt(row, 2, "traffic.serverErrors", 0, MAX),
      buckets: numbers(row, 3, "traffic.buckets"),
    })),
    roundTrips: rows(4, "traffic.roundTrips", KNOWN_MEMBERS_MAX).map((row) => ({
      region: readString(row, 0, "traffic.region", NAME_CHARACTERS_MAX),
      ms: readNumber(row, 1, "traffic.roundTripMs", 0, MAX),
    })),
  };
}
