/**
 * Checks availability while owners are unreachable. A sloppy put must succeed if nodes that its policy allows are
 * reachable on W machines, and so must a sloppy get, which reads from fallbacks. The check runs on a healed cluster,
 * because during the faults it is unknown which nodes are reachable.
 */
import { parseNamespaceId } from "../../src/core/base/ids.ts";
import { makeKey } from "../../src/core/base/key.ts";
import { copiesPossible } from "./checkers/machines.ts";
import type { KeyResponse } from "./client-call.ts";
import type { KeyState } from "./key-state.ts";
import { presentOn } from "./machines/sharing.ts";
import { type SeededRandom, streamOf } from "./seeded-random.ts";
import type { SimNode } from "./sim-node.ts";
import type { Terms } from "./terms.ts";
import type { Workload } from "./workload/workload.ts";
import type { World } from "./world.ts";

/** The share of worlds that run this check. It makes healing take 50 % longer. */
const SHARE = 0.5;
/** Every coordinator must detect unreachable nodes within this time. */
const LIMIT_MS = 30_000;
const STEP_MS = 2_000;

/** Returns false if the check was skipped. Otherwise the network is healed, but some owners lack the new write. */
export async function staysAvailable(world: World, workload: Workload): Promise<boolean> {
  const { seed, diskBytes, reaping } = world.options;
  const random = streamOf(seed, "owners out of reach");
  if (!random.chance(world.options.outOfReach ?? SHARE)) return false;
  // A node whose disk is too small for hints cannot be a fallback. If messages expire within a second, indirect probes
  // time out, and a member concludes that it is the one cut off.
  if (diskBytes > 0 || reaping !== null) return false;
  // A strict namespace has no fallbacks.
  const keys = [...world.ledger.keys.values()].filter(({ isStrict }) => !isStrict);
  if (keys.length === 0) return false;
  const key = random.pick(keys);
  const away = perhapsWithMachines(world, awayOf(random, key));
  const here = world.present.filter(({ index }) => !away.includes(index));
  const most = reachable(world, key, here);
  if (most === 0) return false;
  if (here.length === 1) world.count("alone with a key of others");
  await untilSure(world, key);
  const needed = random.integer(1, most);
  const [putAt, getAt] = [random.pick(here).index, random.pick(here).index];
  world.count("owners put out of reach");
  world.trace.add(world.nowMs, `out of reach: ${away.join(" ")} for ${key.name}`);
  for (const owner of away) {
    for (const { index } of here) {
      world.network.cut(owner, index);
      world.network.cut(index, owner);
    }
  }
  await tryThere(world, workload, { key, putAt, getAt, needed });
  world.network.heal();
  return true;
}

/** Waits until all owners count in reads. An owner whose row was corrupt must first check it with its peers. */
export async function untilSure(world: World, key: KeyState): Promise<void> {
  const coreKey = makeKey(world.hasher, parseNamespaceId(key.namespace), key.name);
  const endMs = world.nowMs + LIMIT_MS;
  for (;;) {
    // A response that still waits for a commit does not count yet.
    const unsure = key.owners.filter((owner) => {
      const response = world.node(owner).process?.node?.ownResponse(coreKey);
      return response === undefined || response instanceof Promise || !response.counts;
    });
    if (unsure.length === 0) return;
    if (world.nowMs >= endMs) {
      world.violate(
        "convergence",
        `nodes ${unsure.join(" ")} do not count in reads of ${key.name} ${LIMIT_MS} ms after convergence`,
      );
      return;
    }
    await world.clock.run(world.nowMs + STEP_MS);
  }
}

/** Some of the owners, or all of them. */
function awayOf(random: SeededRandom, key: KeyState): number[] {
  const left = [...key.owners];
  const count = random.integer(1, left.length);
  return Array.from(
    { length: count },
    () => left.splice(random.below(left.length), 1)[0] as number,
  );
}

/** Each owner alone, or with the other nodes of its machine. */
function perhapsWithMachines(world: World, owners: readonly number[]): number[] {
  const random = streamOf(world.options.seed, "machines out of reach");
  return owners.flatMap((owner) =>
    random.chance(0.5) ? presentOn(world.node(owner).machine).map(({ index }) => index) : [owner],
  );
}

/** The most acks that a put can get. Fallbacks for a replica that is pinned to a region must be in that region. */
function reachable(world: World, key: KeyState, here: readonly SimNode[]): number {
  const { namespace } = world.options;
  const storage = here.filter((node) => node.role === "storage");
  // The operator may have changed the default policy.
  const policy =
    key.space === namespace?.name
      ? namespace.policy
      : world.ring?.newest?.document.policies["default"];
  const isAnywhere = policy === undefined || "n" in policy;
  return copiesPossible(isAnywhere ? { n: key.owners.length } : policy, storage);
}

async function tryThere(
  world: World,
  workload: Workload,
  trial: {
    readonly key: KeyState;
    readonly putAt: number;
    readonly getAt: number;
    /** W of the put, and R of the get. */
    readonly needed: number;
  },
): Promise<void> {
  const { key, putAt, getAt, needed } = trial;
  const terms = (name: "r" | "w"): Terms => ({
    query: `${name}=${needed}&sloppy=true`,
    needed,
    strict: false,
  });
  await untilSuccess(world, `put ${key.name} (w=${needed}) at ${putAt}`, (onResponse) =>
    workload.write({
      kind: "put",
      key,
      node: putAt,
      known: null,
      terms: terms("w"),
      // No TTL: fallbacks alone cannot confirm that an expired value is also what the owners hold.
      stays: true,
      onResponse,
    }),
  );
  await untilSuccess(world, `get ${key.name} (r=${needed}) at ${getAt}`, (onResponse) =>
    workload.read({ key, node: getAt, terms: terms("r"), onResponse }),
  );
}

/** Retries the request until it succeeds. */
export async function untilSuccess(
  world: World,
  what: string,
  ask: (onResponse: (response: Pick<KeyResponse, "status"> | null) => void) => void | Promise<void>,
): Promise<void> {
  const endMs = world.nowMs + LIMIT_MS;
  for (;;) {
    let status: number | null = null;
    await ask((response) => {
      status = response?.status ?? 0;
    });
    // An upload takes a silent link for a congested one for up to 30 s (docs/reference/limits.md).
    await world.clock.runUntil(() => status !== null, LIMIT_MS, what);
    if (isGood(status)) return;
    if (world.nowMs >= endMs) {
      world.violate(
        "availability",
        `${what} is refused ${LIMIT_MS} ms after owners became unreachable, although enough nodes are reachable: ${status}`,
      );
      return;
    }
    await world.clock.run(world.nowMs + STEP_MS);
  }
}

function isGood(status: number | null): boolean {
  return status !== null && status > 0 && status < 500;
}
