/** A value with a TTL must be visible until it expires, and never afterwards. */
import type { Op } from "../history.ts";
import { isDoubled, type KeyState } from "../key-state.ts";
import { isSurelyLive, isSurelyOver } from "../lifetimes.ts";
import type { World } from "../world.ts";
import type { ReadResponse } from "./responses.ts";

/** REQUIRES: called when the read has ended. */
export function judgeExpiry(
  world: World,
  op: Op,
  key: KeyState,
  response: ReadResponse & { readonly ageSeconds?: number | null },
): void {
  for (const id of response.values) judgeShown(world, op, key, id);
  if (response.context === null) return;
  // A response from the cache comes from an earlier read.
  const isFresh = (response.ageSeconds ?? null) === null;
  const live = new Set<number>();
  for (const mint of world.ledger.maximal(key, response.context)) {
    const put = world.ledger.op(mint.op);
    const isLive = put.kind === "put" && isSurelyLive(world, put, op, isFresh && !mint.isFreed);
    if (isLive && !isDoubled(key, put.id)) live.add(put.id);
  }
  if (live.size <= response.live) return;
  world.violate(
    "expiry",
    `get ${op.id} of ${key.name} counts ${response.live} live siblings; the unexpired ops are ${[...live].join(" ")}`,
  );
}

/** Checks that a write which a read or a list returned had not expired. */
export function judgeShown(world: World, op: Op, key: KeyState, id: number): void {
  const put = world.ledger.ops[id];
  if (put === undefined || isDoubled(key, id) || !isSurelyOver(world, put, op)) return;
  world.violate(
    "expiry",
    `${op.kind} ${op.id} of ${key.name} shows op ${id}, acknowledged at ${put.endMs} for ${put.ttlMs} ms`,
  );
}
