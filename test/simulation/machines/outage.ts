/**
 * A healed cluster of three or more machines must do without any one of them, as three single nodes do without one:
 * strict puts and gets succeed, a backup completes, and a namespace can be created and deleted.
 */
import { KEY_ORDER_START } from "../../../src/core/records/backup-entry.ts";
import { untilSuccess, untilSure } from "../availability.ts";
import { writeInside } from "../faults/machine-faults.ts";
import { linksAround } from "../faults/network-faults.ts";
import { askAndWait } from "../forming.ts";
import { strictTermsOf } from "../healing.ts";
import type { KeyState } from "../key-state.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { SimNode } from "../sim-node.ts";
import { majority } from "../terms.ts";
import type { Backups } from "../workload/backups.ts";
import type { Workload } from "../workload/workload.ts";
import type { World } from "../world.ts";
import { machinesOf, presentOn } from "./sharing.ts";

const LIMIT_MS = 30_000;
const STEP_MS = 250;
/** Long enough for a coordinator to turn to fallbacks. */
const WRITES_WITHIN_MS = 2_000;
const NAMESPACE_PATH = "/v1/namespaces/during-outage";

/** Returns false if the world has no such check. Otherwise the machine stays away. REQUIRES: the owners have converged. */
export async function survivesOutage(
  world: World,
  workload: Workload,
  backups: Backups,
): Promise<boolean> {
  const machines = machinesOf(world.present.filter(({ role }) => role === "storage"));
  if (world.options.machines?.endsWithOutage !== true || machines.length < 3) return false;
  const random = streamOf(world.options.seed, "outage of a machine");
  // A machine is as likely as it has nodes.
  const away = presentOn(random.pick(world.present).machine);
  const others = world.present.filter((node) => !away.includes(node));
  const keys = [...world.ledger.keys.values()];
  for (const key of keys) await untilSure(world, key);
  world.count("outage of a machine");
  world.trace.add(world.nowMs, `outage: ${away.map(({ index }) => index).join(" ")}`);
  if (random.chance(0.5)) for (const { index } of away) world.crash(index);
  else await cutOff(world, workload, away, random);
  for (const key of keys) {
    const left = key.owners.filter((owner) => !away.includes(world.node(owner)));
    if (left.length < majority(key.owners.length)) continue;
    await putAndGet(world, workload, key, random.pick(others).index);
  }
  if (workload.kinds === null) await backUp(world, backups, others);
  for (const method of ["PUT", "DELETE"]) await changeNamespace(world, method, random.pick(others));
  return true;
}

/** checkers/machines.ts judges the writes that the machine acknowledges meanwhile. */
async function cutOff(
  world: World,
  workload: Workload,
  away: readonly SimNode[],
  random: SeededRandom,
): Promise<void> {
  for (const [from, to] of linksAround(world, away)) world.network.cut(from, to);
  writeInside({ world, workload }, away, WRITES_WITHIN_MS, random);
  await world.clock.run(world.nowMs + WRITES_WITHIN_MS);
}

async function putAndGet(
  world: World,
  workload: Workload,
  key: KeyState,
  node: number,
): Promise<void> {
  const call = { key, node, terms: strictTermsOf(key) };
  await untilSuccess(world, `put ${key.name} at ${node}, without one machine,`, (onResponse) =>
    workload.write({ ...call, kind: "put", known: null, onResponse }),
  );
  await untilSuccess(world, `get ${key.name} at ${node}, without one machine,`, (onResponse) =>
    workload.read({ ...call, onResponse }),
  );
}

async function backUp(world: World, backups: Backups, servers: readonly SimNode[]): Promise<void> {
  const shards = Object.values(servers[0]?.layout?.assignments ?? {}).flat();
  // The only copy of a key may be on that machine.
  if (shards.some((owners) => owners.length === 1)) return;
  backups.begin(servers, KEY_ORDER_START);
  const endMs = world.nowMs + LIMIT_MS;
  while (backups.open > 0 && world.nowMs < endMs) await world.clock.run(world.nowMs + STEP_MS);
  if (backups.open === 0) world.count("backup without a machine");
  else world.violate("backups", `no backup completes within ${LIMIT_MS} ms without one machine`);
}

/** Creating needs a majority of the voters, and deleting one of the members too. */
async function changeNamespace(world: World, method: string, { index }: SimNode): Promise<void> {
  const init = method === "PUT" ? { method, body: "{}" } : { method };
  await untilSuccess(world, `${method} of a namespace, without one machine,`, async (onResponse) =>
    onResponse(await askAndWait(world, index, NAMESPACE_PATH, init)),
  );
}
