/**
 * Read your writes and monotonic reads (Terry et al. 1994). A response in a session must reflect the session's own
 * acknowledged writes, and every write that an earlier response showed.
 */
import {
  covers,
  equalContexts,
  mergeContexts,
  withDot,
} from "../../../src/core/records/context.ts";
import { freedDot } from "../../../src/core/records/freed.ts";
import type { Holders } from "../../../src/core/records/session-evictions.ts";
import type { Context } from "../../../src/core/records/version.ts";
import type { Op } from "../history.ts";
import type { KeyState } from "../key-state.ts";
import type { Ledger } from "../ledger.ts";
import { isSurelyLive } from "../lifetimes.ts";
import { setsDuring } from "../ring/owner-sets.ts";
import { majority } from "../terms.ts";
import type { World } from "../world.ts";
import type { Report } from "./report.ts";
import type { ReadResponse } from "./responses.ts";

export function judgeSession(
  world: World,
  report: Report,
  op: Op,
  key: KeyState,
  seen: Iterable<number>,
  response: Pick<ReadResponse, "context">,
): void {
  const { ledger } = world;
  const { context } = response;
  for (const id of seen) {
    const mints = key.mintsOf.get(id) ?? [];
    if (context !== null && mints.some((mint) => covers(context, mint.dot))) continue;
    if (context === null && leavesNothing(world, op, key, id)) continue;
    if (ledger.mayBeReaped(key, id)) continue;
    report(
      "sessions",
      `get ${op.id} (${op.terms}) of ${key.name} does not reflect op ${id}, which its session had seen`,
    );
  }
}

/**
 * True if an empty response is valid for a session that has seen this write: it is a delete, may have expired, or was
 * replaced by such a write. The session may have seen another client's tombstone, so all writes are considered.
 */
function leavesNothing(world: World, op: Op, key: KeyState, seen: number): boolean {
  for (const id of key.mintsOf.keys()) {
    const write = world.ledger.op(id);
    if (write.kind === "put" && isSurelyLive(world, write, op)) continue;
    if (id === seen || write.past?.has(seen) === true) return true;
  }
  return false;
}

/**
 * The newest session token must require everything that the session has seen, whichever replica is read next. `dots` is
 * what the token requires for this key.
 */
export function judgeToken(
  ledger: Ledger,
  report: Report,
  op: Op,
  key: KeyState,
  seen: Iterable<number>,
  dots: Context,
): void {
  const asked = withWhatTheyReplaced(key, dots);
  for (const id of seen) {
    const mints = key.mintsOf.get(id) ?? [];
    if (mints.some((mint) => covers(asked, mint.dot)) || ledger.mayBeReaped(key, id)) continue;
    report(
      "sessions",
      `the session after op ${op.id} asks for ${key.name} without op ${id}, which it had seen`,
    );
  }
}

/** The get of an evicted key must hear from a majority, or from all owners if fewer may hold the evicted write. */
export function judgeWidth(
  report: Report,
  op: Op,
  key: KeyState,
  acks: number,
  holders: Holders,
): void {
  const owners = fewestOwners(key, op);
  if (acks >= (holders === "majority" ? majority(owners) : owners)) return;
  report(
    "sessions",
    `get ${op.id} of ${key.name}, evicted from "${holders}", heard only ${acks} owners`,
  );
}

/** A token must not take a write to be on a majority that fewer owners have acknowledged. */
export function judgeHolders(
  report: Report,
  op: Op,
  key: KeyState,
  acks: number,
  holders: readonly Holders[],
): void {
  if (acks >= majority(fewestOwners(key, op))) return;
  if (holders.some((one) => one !== "majority")) return;
  report(
    "sessions",
    `the session takes op ${op.id} of ${key.name} to be on a majority, after ${acks} acks`,
  );
}

function fewestOwners(key: KeyState, op: Op): number {
  return Math.min(...setsDuring(key, op).map(({ length }) => length));
}

/** A replica that has a dot has merged the record it was minted in, and those of all dots that this record covered. */
function withWhatTheyReplaced(key: KeyState, dots: Context): Context {
  // The tombstone of a freed value has replaced that value.
  const freed = dots.map(freedDot).filter((dot) => key.dots.of(dot)?.isFreed);
  let context = freed.reduce(withDot, dots);
  for (;;) {
    const before = context;
    for (const mint of key.dots.covered(before)) context = mergeContexts(context, mint.context);
    if (equalContexts(before, context)) return context;
  }
}
