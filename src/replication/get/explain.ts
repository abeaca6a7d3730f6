/** Explains where a key is stored: asks each owner for its record, and the fallbacks for undelivered hints. */

import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import { describeAtomic } from "../../core/atomic/describe.ts";
import { utf8Decode } from "../../core/base/bytes.ts";
import { actorIdToHex, type NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { FALLBACK_READS_MAX, LARGE_VALUE_BYTES } from "../../core/base/limits.ts";
import { partitionKeyLength, partitionKeyRuleOf } from "../../core/base/partition-key.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { dataOf } from "../../core/records/atomic-columns.ts";
import type { HybridClock } from "../../core/records/clock.ts";
import { isReversal, sumOf } from "../../core/records/counter.ts";
import { counterTimeMs } from "../../core/records/counter-time.ts";
import { isLive } from "../../core/records/record.ts";
import type { CausalRecord, Dot } from "../../core/records/version.ts";
import { exchange } from "../messages/ask.ts";
import {
  decodeReadResponse,
  encodeRead,
  READ,
  type ReadResponse,
} from "../messages/data-messages.ts";
import { HINTS } from "../messages/hint-messages.ts";
import type { LocalRead, Needs } from "../replica/context.ts";
import { LATE } from "../replica/deadlines.ts";
import type { Explanation, OwnerView } from "../replica/requests.ts";
import { type Route, routeOf } from "../routing/route.ts";
import { localRead } from "./local-read.ts";

type Deps = LocalRead & Needs<"channel" | "clock" | "hints" | "self" | "deadlines">;

const NOWHERE: Explanation = { partition: 0, owners: [], fallbacks: [], hints: [] };

export async function explainKey(r: Deps, key: Key, timeoutMs: number): Promise<Explanation> {
  const layout = r.membership.layout();
  if (layout === undefined) return NOWHERE;
  const route = routeOf(layout, key);
  if (route === undefined) return NOWHERE;
  const { partition } = route;
  const ids = route.owners.all;
  const kind = layout.namespaceById(key.namespace)?.kind;
  // The receipts of an atomic key are in its record's body.
  const isAtomic = kind === "atomic";
  const question = encodeRead(layout.version, key, isAtomic ? 2 * LARGE_VALUE_BYTES : 0);
  const ask = async (node: (typeof ids)[number]): Promise<OwnerView> => {
    const view = {
      id: node as string,
      region: (layout.regionOf(node) ?? "") as string,
      state: r.membership.liveness(node),
    };
    try {
      const response: ReadResponse | typeof LATE =
        node === r.self
          ? await r.deadlines.until(r.env.clock.monotonicMs() + timeoutMs, localRead(r, key))
          : decodeReadResponse(
              r.env.hasher,
              await r.channel.send(node, READ, question, {
                timeoutMs,
                queue: "direct",
              }),
              node,
            );
      if (response === LATE) {
        return { ...view, siblings: null, error: "timeout: the row waits for the disk" };
      }
      if (!response.counts && response.record === null) {
        return { ...view, siblings: null, error: "unknown: the row cannot be trusted" };
      }
      const { record } = response;
      if (kind === "counters" && record !== null) {
        return { ...view, ...describeCounter(record, r.clock) };
      }
      if (!isAtomic) return { ...view, ...describe(record) };
      const atomic = describeAtomic(record, r.clock.nowForExpiryMs());
      return { ...view, ...describe(record === null ? null : dataOf(record)), atomic };
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
      return { ...view, siblings: null, error: `${error.code}: ${error.message}` };
    }
  };
  const fallbacks = isAtomic ? [] : fallbacksOf(route);
  // The first few of each owner, because an owner that is pinned to a region has fallbacks of its own.
  const asked = fallbacksOf(route, FALLBACK_READS_MAX);
  const [owners, hints] = await Promise.all([
    Promise.all(ids.map(ask)),
    hintsOf(r, layout, key, [...ids, ...asked], timeoutMs),
  ]);
  return { partition, ...describePartitionKey(key), owners, fallbacks, hints };
}

function describePartitionKey({ namespace, bytes }: Key): Pick<Explanation, "partitionKey"> {
  const rule = partitionKeyRuleOf(namespace);
  if (rule === null) return {};
  const length = partitionKeyLength(namespace, bytes);
  const prefix = length === 0 ? null : utf8Decode(bytes.subarray(0, length));
  return { partitionKey: { ...rule, prefix } };
}

/** The fallbacks of all owners, in the order in which they are tried. */
function fallbacksOf(
  { layout, policy, partition, owners }: Route,
  ofEachMax = Number.POSITIVE_INFINITY,
): NodeId[] {
  const all = owners.all.flatMap((owner) =>
    layout.fallbacks(policy, partition, owner).slice(0, ofEachMax),
  );
  return [...new Set(all)];
}

/** The key's undelivered hints. Unreachable nodes are left out. */
async function hintsOf(
  r: Deps,
  layout: ActiveLayout,
  key: Key,
  nodes: readonly NodeId[],
  timeoutMs: number,
): Promise<Explanation["hints"]> {
  const question = { layoutVersion: layout.version, key };
  const found = await Promise.all(
    nodes.map(async (at) => {
      if (at === r.self) return r.hints.targets(key).map((target) => ({ at, for: target }));
      if (r.membership.liveness(at) === "down") return [];
      try {
        const targets = await exchange(r, at, HINTS, question, { timeoutMs, queue: "direct" });
        return targets.map((target) => ({ at, for: target }));
      } catch (error) {
        if (!(error instanceof PeerError)) throw error;
        return [];
      }
    }),
  );
  return found.flat();
}

function describe(record: CausalRecord | null): Pick<OwnerView, "siblings" | "context"> {
  if (record === null) return { siblings: [] };
  return {
    siblings: record.siblings.map((sibling) => ({
      dot: dotText(sibling.dot),
      stamp: sibling.stamp,
      bytes: sibling.valueBytes,
      deleted: sibling.deleted,
    })),
    context: record.context.map(dotText).join(" "),
  };
}

function describeCounter(
  record: CausalRecord,
  clock: HybridClock,
): Pick<OwnerView, "siblings" | "context" | "counter"> {
  const nowMs = counterTimeMs(clock, record, null);
  return {
    siblings: record.siblings.map((sibling) => ({
      dot: dotText(sibling.dot),
      stamp: sibling.stamp,
      bytes: 0,
      deleted: isReversal(sibling),
      amount: isLive(sibling, nowMs) ? sibling.metadata : null,
    })),
    context: record.context.map(dotText).join(" "),
    counter: { sum: sumOf(record, nowMs)?.total.toString() ?? null },
  };
}

/** `actor:epoch:counter`, the actor in hex. */
export function dotText(dot: Dot): string {
  return `${actorIdToHex(dot.actor)}:${dot.epoch}:${dot.counter}`;
}
