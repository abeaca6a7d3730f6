/**
 * The phase after the faults: all nodes run and the network is clean. Within deadlines in virtual time, strict
 * operations must succeed, the membership must settle, and all owners must converge without help.
 */

import { staysAvailable } from "./availability.ts";
import { divergence, pendingSideRow, strayRows } from "./checkers/convergence.ts";
import type { KeyResponse } from "./client-call.ts";
import type { Faults } from "./faults/faults.ts";
import { FORM_LIMIT_MS, membersNotUp, untilReady } from "./forming.ts";
import type { KeyState } from "./key-state.ts";
import { fullOfReceiptsMs } from "./late/full-ledgers.ts";
import { setQuotas } from "./quotas.ts";
import { copiesOf } from "./ring/owner-sets.ts";
import { ringComesToRest } from "./ring/rest.ts";
import { majority, STRICT_READ, type Terms } from "./terms.ts";
import { nothingIsLeft } from "./transactions/progress.ts";
import type { Workload } from "./workload/workload.ts";
import type { World } from "./world.ts";

/** Within this time after it is ready, a node's view of its peers must be correct again. */
const SETTLE_LIMIT_MS = 30_000;
const SETTLE_STEP_MS = 1_000;
const CONVERGE_LIMIT_MS = 120_000;
const CONVERGE_STEP_MS = 1_000;
/** In message lifetimes: four quiet ones at every member, a reap round, and time to find the rows that are due. */
const REAP_LIVES = 8;

export async function heal(world: World, workload: Workload, faults: Faults): Promise<void> {
  faults.operator.labelling.finish();
  faults.operator.goOn();
  await untilReady(world, FORM_LIMIT_MS);
  if (world.options.hasQuotas) await setQuotas(world, null);
  if (world.ring !== null) {
    // Clients would resolve the intents that the sweepers must.
    if (world.options.kinds?.transactions === undefined)
      await strictOperationsSucceed(world, workload);
    await ringComesToRest(world, faults);
  }
  await nothingIsLeft(world);
  await strictOperationsSucceed(world, workload);
  await membershipIsAtRest(world);
  if (world.violations.length > 0) return;
  await converge(world);
  if (world.violations.length === 0 && (await staysAvailable(world, workload))) {
    await membershipIsAtRest(world);
    await converge(world);
  }
  const { reaping, freeing, skewMs } = world.options;
  if (freeing !== undefined && world.violations.length === 0) {
    // The values that were written during healing are freed too.
    await world.clock.run(world.nowMs + freeing.ttlMaxMs + 2 * (freeing.keptMs + skewMs));
    await converge(world);
  }
  if (reaping === null || world.violations.length > 0) return;
  // Rows that are due now must be reaped everywhere or nowhere, and must not come back.
  await world.clock.run(world.nowMs + reaping.graceMs + REAP_LIVES * reaping.messageLifeMs);
  await converge(world);
}

/** Retries a strict put of each key, and a strict get at each of its owners, until all succeed. */
export async function strictOperationsSucceed(world: World, workload: Workload): Promise<void> {
  const keys = [...world.ledger.keys.values()].filter((key) => needsStrictOperations(world, key));
  if (keys.length === 0) return;
  const endMs = world.nowMs + SETTLE_LIMIT_MS;
  for (;;) {
    const refused = await tryStrictly(world, workload, keys);
    if (refused.length === 0) return;
    if (world.nowMs >= endMs) {
      world.violate(
        "liveness",
        `strict operations are refused ${SETTLE_LIMIT_MS} ms after healing: ${refused.join(", ")}`,
      );
      return;
    }
    await world.clock.run(world.nowMs + SETTLE_STEP_MS);
  }
}

function needsStrictOperations(world: World, key: KeyState): boolean {
  const { options, ledger } = world;
  // A new write of every key would hide the events that a reader has missed.
  if (options.watch !== undefined) return isLastCopyUnreadable(world, key);
  // A transaction writes every key later (transactions/progress.ts), but only a get at its owner finds a corrupt row.
  if (options.kinds?.transactions === undefined) return true;
  return key.owners.some((owner) => ledger.rotten.has(`${owner}/${key.name}`));
}

/** A sole owner keeps an unreadable row until the key is written again. */
function isLastCopyUnreadable({ ledger }: World, { owners, name, kind, acked }: KeyState): boolean {
  const losesNothing = kind === "plain" && acked.length === 0;
  return losesNothing && owners.length === 1 && ledger.rotten.has(`${owners[0]}/${name}`);
}

/** Returns the operations that were refused. */
async function tryStrictly(
  world: World,
  workload: Workload,
  keys: readonly KeyState[],
): Promise<string[]> {
  const refused: string[] = [];
  let open = 0;
  const begin = (what: string, key?: KeyState): ((response: KeyResponse | null) => void) => {
    open++;
    return (response) => {
      open--;
      if (
        response?.code === "overloaded" &&
        key?.kind === "atomic" &&
        fullOfReceiptsMs(world) > 0
      ) {
        world.excuse("receipts from a clock that was ahead", what);
      } else if (response === null || response.status >= 500) refused.push(what);
    };
  };
  for (const key of keys) {
    if (!hasMajorities(world, key)) continue;
    const terms = strictTermsOf(key);
    // In rebalancing worlds some owners may be dead.
    const owners = key.owners.filter((owner) => world.node(owner).part === "here");
    for (const node of owners) {
      const onResponse = begin(`get ${key.name} at ${node}`);
      workload.read({ key, node, terms, onResponse });
    }
    const node = owners[0] as number;
    const onResponse = begin(`put ${key.name} at ${node}`, key);
    workload.write({ kind: "put", key, node, known: null, terms, onResponse });
  }
  await world.clock.runUntil(() => open === 0, 20_000, "the strict operations after healing end");
  return refused;
}

export function strictTermsOf(key: KeyState): Terms {
  return { query: STRICT_READ, needed: majority(copiesOf(key)), strict: true };
}

/** A key with dead owners may be unavailable until they are replaced. */
function hasMajorities(world: World, key: KeyState): boolean {
  const sets = key.moves.at(-1)?.writes ?? [key.owners];
  return sets.every((set) => {
    const left = set.filter((owner) => world.node(owner).part === "here");
    return left.length >= majority(set.length);
  });
}

/** Waits until every node considers all members up. */
export async function membershipIsAtRest(world: World): Promise<void> {
  const endMs = world.nowMs + SETTLE_LIMIT_MS;
  for (;;) {
    const notUp = await membersNotUp(world);
    if (notUp.length === 0) return;
    if (world.nowMs >= endMs) {
      world.violate(
        "liveness",
        `${SETTLE_LIMIT_MS} ms after healing not all members are up: ${notUp.join(", ")}`,
      );
      return;
    }
    await world.clock.run(world.nowMs + SETTLE_STEP_MS);
  }
}

export async function converge(world: World): Promise<void> {
  const startMs = world.nowMs;
  let why: string | null = null;
  while (world.nowMs < startMs + CONVERGE_LIMIT_MS) {
    why = unconverged(world);
    if (why === null) {
      world.count("virtual seconds to converge", Math.ceil((world.nowMs - startMs) / 1_000));
      return;
    }
    await world.clock.run(world.nowMs + CONVERGE_STEP_MS);
  }
  world.violate("convergence", `not converged ${CONVERGE_LIMIT_MS} ms after healing: ${why}`);
}

function unconverged(world: World): string | null {
  for (const key of world.ledger.keys.values()) {
    const why = divergence(world, key);
    if (why !== null) return why;
  }
  const rebuilding = world.present.find((node) => node.role === "storage" && node.rebuilding);
  if (rebuilding !== undefined) return `node ${rebuilding.index} is still rebuilding`;
  const [stray] = strayRows(world);
  return stray ?? pendingSideRow(world);
}
