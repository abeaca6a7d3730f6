/** Owners exchange their reap horizons, so that a shard's new owner knows what was reaped before it arrived. */

import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import { REQUEST_TIMEOUT_DEFAULT_MS } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { nextTurn } from "../../env/worker.ts";
import { ask } from "../messages/ask.ts";
import type { Horizon } from "./horizons.ts";
import type { Reaping } from "./reap-acts.ts";
import { HORIZONS, HORIZONS_MAX } from "./reap-messages.ts";

/** Takes a few ms. */
const SHARDS_PER_TURN = 4_096;

/**
 * Exchanges horizons with every co-owner. If one does not respond, the next walk repeats the whole exchange. Otherwise
 * only a raised local horizon requires another: an owner that restarts or raises a horizon starts its own exchange.
 */
export async function exchangeHorizons(reaping: Reaping, layout: ActiveLayout): Promise<void> {
  const { horizons } = reaping;
  if (horizons.areShared(layout)) return;
  const { raises } = horizons;
  const shared = [...(await sharedShards(reaping, layout))];
  const answered = await Promise.all(shared.map((each) => exchangeWith(reaping, layout, ...each)));
  if (!answered.includes(false)) horizons.noteShared(layout, raises);
}

/** Exchanges horizons with one owner, whose rows do not show what it has reaped. False if it did not respond. */
export async function syncHorizons(
  reaping: Reaping,
  layout: ActiveLayout,
  owner: NodeId,
): Promise<boolean> {
  const shards = (await sharedShards(reaping, layout)).get(owner);
  return shards === undefined || exchangeWith(reaping, layout, owner, shards);
}

/** Drops horizons of unknown shards. The names come from a peer, so "constructor" must not match a policy. */
export function shardsOf(layout: ActiveLayout, received: readonly Horizon[]): Horizon[] {
  return received.filter(
    ({ policy, partition }) =>
      Object.hasOwn(layout.document.policies, policy) && partition < layout.partitions,
  );
}

async function sharedShards(
  { r, horizons }: Reaping,
  layout: ActiveLayout,
): Promise<Map<NodeId, Horizon[]>> {
  const shared = new Map<NodeId, Horizon[]>();
  let visited = 0;
  for (const policy of Object.keys(layout.document.policies)) {
    for (let p = 0; p < layout.partitions; p++) {
      if (++visited % SHARDS_PER_TURN === 0) await nextTurn(r.env.clock);
      const partition = p as PartitionId;
      const { all } = layout.owners(policy, partition);
      const horizon = { policy, partition, stamp: horizons.of(policy, partition) };
      // A former owner that reaped in this shard informs the current owners, which may all be new.
      if (!all.includes(r.self) && horizon.stamp === 0) continue;
      for (const owner of all) {
        if (owner === r.self) continue;
        const shards = shared.get(owner);
        if (shards === undefined) shared.set(owner, [horizon]);
        else shards.push(horizon);
      }
    }
  }
  return shared;
}

/** False if the owner did not respond. */
async function exchangeWith(
  { r, horizons }: Reaping,
  layout: ActiveLayout,
  owner: NodeId,
  shards: readonly Horizon[],
): Promise<boolean> {
  for (let at = 0; at < shards.length; at += HORIZONS_MAX) {
    const part = shards.slice(at, at + HORIZONS_MAX);
    const request = { layoutVersion: layout.version, horizons: part };
    const options = { timeoutMs: REQUEST_TIMEOUT_DEFAULT_MS, queue: "direct" } as const;
    const response = await ask(r, owner, HORIZONS, request, options);
    if (response === null) return false;
    horizons.raise(shardsOf(layout, response.horizons));
  }
  return true;
}
