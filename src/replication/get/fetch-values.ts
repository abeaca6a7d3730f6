/** Fetches the values that a quorum read did not bring: it asks one replica for values and the others for digests. */

import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { largeBytesOf } from "../../core/records/large-value.ts";
import { mergeRecords, recordBytes } from "../../core/records/record.ts";
import type { CausalRecord, Sibling } from "../../core/records/version.ts";
import { within } from "../../env/worker.ts";
import type { ReadResponse } from "../messages/data-messages.ts";
import type { Ask } from "../messages/read-whole.ts";
import { readWhole } from "../messages/read-whole.ts";
import { travelMs } from "../messages/travel-time.ts";
import type { LocalRead, Needs } from "../replica/context.ts";
import { LATE } from "../replica/deadlines.ts";
import { ownerPatienceMs } from "../replica/peer-times.ts";
import type { Route } from "../routing/route.ts";
import { localRead } from "./local-read.ts";

type Deps = LocalRead & Needs<"adoptRefusal" | "channel" | "peerTimes" | "self" | "deadlines">;

export function lacksValue(sibling: Sibling): boolean {
  return sibling.value === null;
}

function lacksAny({ siblings }: CausalRecord): boolean {
  return siblings.some(lacksValue);
}

/**
 * Returns the record with all the values that could be fetched. Asks the nodes that reported them, then the owners that
 * have not responded, moving on when one is slow. In parallel, large values could saturate a link and all time out.
 */
export async function fetchValues(
  r: Deps,
  route: Route,
  key: Key,
  record: CausalRecord,
  responses: ReadonlyMap<NodeId, ReadResponse>,
  deadlineMs: number,
  lacks: (whole: CausalRecord) => boolean = lacksAny,
): Promise<CausalRecord> {
  let whole = record;
  const holders = [...responses].filter(([, response]) =>
    response.record?.siblings.some(lacksValue),
  );
  const pending = route.owners.reads.filter((owner) => !responses.has(owner));
  const fetches = new Set<Promise<void>>();
  for (const node of [...holders.map(([holder]) => holder), ...pending]) {
    if (!lacks(whole)) break;
    const fetch = fetchWhole(r, route, key, node, deadlineMs).then((fetched) => {
      fetches.delete(fetch);
      if (fetched !== null) whole = mergeRecords(whole, fetched);
    });
    fetches.add(fetch);
    // Half of the time is left for the next node.
    const leftMs = Math.max(0, deadlineMs - r.env.clock.monotonicMs());
    // Large values are not transferred here, only their names.
    const patienceMs =
      ownerPatienceMs(r.peerTimes, node, leftMs) +
      travelMs(recordBytes(record) - largeBytesOf(record));
    await within(r.env.clock, Math.min(patienceMs, leftMs / 2), Promise.race(fetches));
  }
  while (fetches.size > 0 && lacks(whole)) await Promise.race(fetches);
  return whole;
}

/** One node's record with all its values. Null when the node has none or does not respond in time. */
async function fetchWhole(
  r: Deps,
  route: Route,
  key: Key,
  node: NodeId,
  deadlineMs: number,
): Promise<CausalRecord | null> {
  r.counters.valueFetches++;
  const leftMs = () => deadlineMs - r.env.clock.monotonicMs();
  if (leftMs() <= 0) return null;
  const ask: Ask = (kind, fields) =>
    r.channel.send(node, kind, fields, { timeoutMs: leftMs(), queue: "batch" });
  try {
    if (node === r.self) {
      const own = await r.deadlines.until(deadlineMs, localRead(r, key, leftMs()));
      return own === LATE ? null : own.record;
    }
    const response = await readWhole(r.env.hasher, node, route.layout.version, key, ask);
    return response?.record ?? null;
  } catch (error) {
    // After a timeout or a refusal the caller asks the next node, or reads again under the newer layout.
    if (error instanceof PeerError && error.code === "stale_layout") r.adoptRefusal(error.detail);
    return null;
  }
}
