/**
 * Checks a page of a list. Its keys must be in byte order, unique, written by some client, and within the page's range.
 * A list reads a majority of each key's owners, so it is checked like a strict read. It must include what a majority
 * had acknowledged before it began, and nothing that those writes replaced. At `one` and `local-quorum` that holds only
 * for writes that all owners had acknowledged.
 */
import type { Op } from "../history.ts";
import { isDoubled, type KeyState, metWeakOwner } from "../key-state.ts";
import { ALL_NAMES, type NameRange } from "../partition-keys.ts";
import type { World } from "../world.ts";
import { judgeShown } from "./expiry.ts";
import { isAlive } from "./responses.ts";

export interface Page {
  /** `metadata` is the id of the write that is shown. */
  readonly keys: readonly { readonly name: string; readonly metadata?: unknown }[];
  /** Absent on the last page. */
  readonly cursor?: string;
}

/** The key range that a page claims to cover. */
export interface Claim {
  /** What the list asked for. All keys by default. */
  readonly range?: NameRange;
  readonly reverse: boolean;
  /** The last key of the page before; null on the first one. */
  readonly after: string | null;
  /** The last key that it scanned, listed or not. Null on the last page. */
  readonly upTo: string | null;
}

export function pageOf(body: string): Page {
  return JSON.parse(body) as Page;
}

export function judgeList(world: World, op: Op, claim: Claim, page: Page): void {
  const names = page.keys.map((key) => key.name);
  // The names are ASCII: their order as strings is that of their bytes.
  const ordered = [...new Set(names)].sort();
  if (claim.reverse) ordered.reverse();
  if (ordered.join() !== names.join()) {
    world.violate("lists", `list ${op.id} is not in order: ${names.join(" ")}`);
  }
  const { space } = world.ledger.key(op.key);
  for (const { name, metadata } of page.keys) {
    const key = world.ledger.keys.get(name);
    if (key?.space === space && isClaimed(claim, name)) judgeListed(world, op, key, metadata);
    else world.violate("lists", `list ${op.id} shows ${name}`);
  }
  judgeComplete(world, op, claim, new Set(names));
}

function isClaimed({ range = ALL_NAMES, reverse, after, upTo }: Claim, name: string): boolean {
  if (name < range.start || (range.end !== null && name >= range.end)) return false;
  const [from, to] = reverse ? [upTo, after] : [after, upTo];
  // The page itself ends with `upTo`, the one before it with `after`.
  if (from !== null && (reverse ? name < from : name <= from)) return false;
  return to === null || (reverse ? name < to : name <= to);
}

function judgeListed(world: World, op: Op, key: KeyState, metadata: unknown): void {
  const shown = typeof metadata === "number" ? world.ledger.ops[metadata] : undefined;
  if (shown?.kind !== "put" || shown.key !== key.name || shown.status === "fail") {
    world.violate("lists", `list ${op.id} shows ${key.name} with the metadata ${metadata}`);
    return;
  }
  judgeShown(world, op, key, shown.id);
  if (metWeakOwner(world.ledger, key, op) || isDoubled(key, shown.id)) return;
  for (const write of acknowledgedBefore(world, key, op)) {
    if (write.past?.has(shown.id) !== true || isDoubled(key, write.id)) continue;
    world.violate(
      "lists",
      `list ${op.id} shows op ${shown.id} of ${key.name}, which op ${write.id} had replaced`,
    );
  }
}

function judgeComplete(world: World, op: Op, claim: Claim, names: ReadonlySet<string>): void {
  const { space } = world.ledger.key(op.key);
  for (const key of world.ledger.keys.values()) {
    if (names.has(key.name) || key.space !== space || metWeakOwner(world.ledger, key, op)) continue;
    if (!isClaimed(claim, key.name)) continue;
    if (!acknowledgedBefore(world, key, op).some((write) => isAlive(world, key, write, op)))
      continue;
    world.violate("lists", `list ${op.id} leaves out ${key.name}`);
  }
}

function acknowledgedBefore(world: World, key: KeyState, op: Op): Op[] {
  const before = key.strong.filter((write) => write.endMs < op.startMs);
  if (!/consistency=(one|local-quorum)/.test(op.terms)) return before;
  // After a rebalance only a majority of the new owners is sure to have a write.
  const owed = key.moves.length > 0 ? [] : before.filter(({ acks }) => acks === key.owners.length);
  if (owed.length < before.length) world.excuse("list below quorum", op.id);
  return owed;
}
