/**
 * Checks that no acknowledged write is lost, resurrected or duplicated. Riak's kv679_eqc derives its expected siblings
 * in the same way. REQUIRES: a converged world.
 */

import { covers } from "../../../src/core/records/context.ts";
import { decodeRecord } from "../../../src/core/records/record-codec.ts";
import type { CausalRecord, Sibling } from "../../../src/core/records/version.ts";
import { isDoubled, type KeyState } from "../key-state.ts";
import type { Ledger } from "../ledger.ts";
import type { World } from "../world.ts";
import { isFreed } from "./dot-reuse.ts";

/**
 * True for the tombstone of a freed value that stays beside a newer write, which had seen only the value.
 * That of a write which was executed twice counts like its value: a past does not say which execution it has replaced.
 */
function isLeftBehind(
  ledger: Ledger,
  key: KeyState,
  { context }: CausalRecord,
  sibling: Sibling,
): boolean {
  const id = ledger.opOf(sibling);
  if (!isFreed(sibling) || isDoubled(key, id)) return false;
  return [...key.dots.mints].some(
    (mint) =>
      mint.past.has(id) &&
      mint.sibling.stamp > sibling.stamp &&
      (covers(context, mint.dot) || key.forgotten.has(mint)),
  );
}

/** The writes that are in the final record, tombstones and expired ones among them. */
function finalWrites(world: World, key: KeyState): Set<number> | null {
  const owner = key.owners[0];
  const row = owner === undefined ? undefined : world.node(owner).rowOf(key);
  if (row === undefined) return new Set();
  const record = decodeRecord(row.head, row.body);
  const { ledger } = world;
  const ids = record.siblings
    .filter((one) => !isLeftBehind(ledger, key, record, one))
    .map((one) => ledger.opOf(one));
  const doubles = ids.filter((id, at) => ids.indexOf(id) !== at && !isDoubled(key, id));
  if (doubles.length > 0) {
    world.violate("duplicates", `${key.name} ends with one write twice: ${ids.join(" ")}`);
  }
  return new Set(ids);
}

export function judgeFinalState(world: World): void {
  const { ledger } = world;
  for (const key of ledger.keys.values()) {
    const final = finalWrites(world, key);
    if (final === null) continue;
    const replaced = new Set<number>();
    for (const id of final) for (const past of ledger.ops[id]?.past ?? []) replaced.add(past);
    for (const op of key.acked) {
      if (final.has(op.id) || replaced.has(op.id) || ledger.mayBeReaped(key, op.id)) continue;
      world.violate(
        "lost-writes",
        `op ${op.id} of ${key.name}, acknowledged at ${op.endMs} by ${op.acks}, is neither stored nor replaced; stored are ${[...final].join(" ")}`,
      );
    }
    for (const id of final) judgePresent(world, ledger, key, id);
    judgeBound(world, key, final, replaced);
  }
}

function judgePresent(world: World, ledger: Ledger, key: KeyState, id: number): void {
  const write = ledger.ops[id];
  if (write === undefined || write.key !== key.name || write.status === "fail") {
    world.violate("phantom", `${key.name} ends with op ${id}, which was never put or was refused`);
    return;
  }
  for (const op of key.acked) {
    if (op.past?.has(id) !== true || isDoubled(key, id) || isDoubled(key, op.id)) continue;
    world.violate("resurrected", `${key.name} ends with op ${id}, which op ${op.id} had replaced`);
  }
}

/** No sibling may remain that another sibling replaces. */
function judgeBound(
  world: World,
  key: KeyState,
  final: ReadonlySet<number>,
  replaced: ReadonlySet<number>,
): void {
  for (const id of final) {
    if (!replaced.has(id) || isDoubled(key, id)) continue;
    world.violate("siblings-bounded", `${key.name} keeps op ${id} beside one that replaces it`);
  }
}
