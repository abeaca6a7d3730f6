/**
 * A list within a partition key works wherever a strict get of one of its keys does. On the healed cluster, the node
 * that is asked loses contact with all nodes but the owners, and perhaps with a minority of those.
 */
import { HELLO_TIMEOUT_MS } from "../../src/cluster/peers/caller/peer-caller.ts";
import { untilSure } from "./availability.ts";
import { strictTermsOf } from "./healing.ts";
import type { KeyState } from "./key-state.ts";
import { partitionKeyOf, rangeOfPrefix } from "./partition-keys.ts";
import { streamOf } from "./seeded-random.ts";
import { majority } from "./terms.ts";
import type { Workload } from "./workload/workload.ts";
import type { World } from "./world.ts";

const LIMIT_KEYS = 8;

/** It leaves the network partitioned. REQUIRES: the owners have converged. */
export async function narrowListsStayAvailable(world: World, workload: Workload): Promise<void> {
  const { options, network } = world;
  const random = streamOf(options.seed, "narrow lists after healing");
  const keys = [...world.ledger.keys.values()].filter((one) => partitionKeyOf(options, one));
  if (keys.length === 0) return;
  const key = random.pick(keys);
  const partitionKey = partitionKeyOf(options, key) as string;
  for (const other of keys) {
    if (other.space !== key.space || !other.name.startsWith(partitionKey)) continue;
    await untilSure(world, other);
  }
  // A hello that was lost before the healing still holds up its link. The gets show that only if they use the same
  // links as the list, but the local channel passes them to another member.
  if (world.channels !== null) await world.clock.run(world.nowMs + HELLO_TIMEOUT_MS);
  const node = random.pick(world.present).index;
  const spared = key.owners.length - majority(key.owners.length);
  const lost = key.owners.filter((owner) => owner !== node).slice(0, random.integer(0, spared));
  const all = world.present.map(({ index }) => index);
  const away = all.filter(
    (one) => one !== node && (!key.owners.includes(one) || lost.includes(one)),
  );
  world.trace.add(world.nowMs, `out of reach: ${away.join(" ")} for a list of ${partitionKey}`);
  for (const from of away) {
    for (const to of all.filter((one) => !away.includes(one))) {
      network.cut(from, to);
      network.cut(to, from);
    }
  }
  // With a short timeout, jitter alone could let the gets succeed and the list fail (ring-smoke seed 1088).
  network.isSteady = true;
  // So could a read that hangs at one of the owners that are left (full-disks seed 511).
  world.mayDisksHang = false;
  // The failure detector may or may not have noticed.
  await world.clock.run(world.nowMs + random.pick([0, 0, 0, 1_000, 8_000]));
  if (!(await getWorks(world, workload, key, node))) return;
  // A forced quota would add round trips that no real list of this size has.
  const limit = options.listQuotaRows ?? LIMIT_KEYS;
  const range = rangeOfPrefix(partitionKey);
  const status = await statusOf(world, (onStatus) =>
    workload.list({ key, range, reverse: random.chance(0.3), limit, level: null, onStatus }, node),
  );
  if (status === 200) {
    if (away.length > lost.length) world.count("narrow list without the non-owners");
    if (lost.length > 0) world.count("narrow list without an owner");
  } else if (await getWorks(world, workload, key, node)) {
    world.violate(
      "availability",
      `a list of ${partitionKey} at ${node} gets ${status} without nodes ${away.join(" ")}, although strict gets of ${key.name} succeed before and after it`,
    );
  }
}

async function getWorks(
  world: World,
  workload: Workload,
  key: KeyState,
  node: number,
): Promise<boolean> {
  const terms = strictTermsOf(key);
  const status = await statusOf(world, (onStatus) =>
    workload.read({ key, node, terms, onResponse: (response) => onStatus(response?.status ?? 0) }),
  );
  return status > 0 && status < 500;
}

/** 0 if there was no response. */
async function statusOf(
  world: World,
  ask: (onStatus: (status: number) => void) => void,
): Promise<number> {
  let status = -1;
  ask((given) => {
    status = given;
  });
  await world.clock.runUntil(() => status >= 0, 60_000, "a request beside unreachable nodes ends");
  return status;
}
