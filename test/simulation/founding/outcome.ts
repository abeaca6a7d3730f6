/** Ends the faults of a world of founders, and checks that they form one cluster. */
import type { FoundingWorld } from "./founding-world.ts";

const LIMIT_MS = 60_000;
/** Long enough for a wrong creation. */
const QUIET_MS = 1_000;
const POLL_MS = 500;

/**
 * Without a lost disk, every node becomes ready. With one, every node belongs to one formed cluster, in which the
 * operator replaces the lost members. If the first founder's disk is lost after its reservation, and no founder knows
 * of a formed cluster, they may all ask for the operator instead. Their advice must then help.
 */
export async function judgeOutcome(world: FoundingWorld): Promise<void> {
  const all = [...world.machines.keys()];
  world.network.heal();
  for (const machine of world.machines) {
    Object.assign(machine, { commitsLeft: Number.POSITIVE_INFINITY, isSyncHeld: false });
    machine.process?.disarm();
  }
  world.start(...all);
  const reasons = () => Promise.all(all.map((index) => world.whyNotReady(index)));
  const isFormed = (index: number): boolean => world.layoutOf(index)?.formed === true;
  const isDone = async (): Promise<boolean> =>
    world.machines.some(({ hasLostDisk }) => hasLostDisk)
      ? all.every(isFormed)
      : (await reasons()).every((reason) => reason === null);
  const haveAdvice = async (): Promise<boolean> =>
    (await reasons())
      .slice(0, world.founders.length)
      .every((reason) => reason?.includes("empty their data directories"));

  await world.run(LIMIT_MS, async () => (await isDone()) || (await haveAdvice()), POLL_MS);
  if (await haveAdvice()) {
    if (!world.at(0).hasLostDisk || world.founders.some(({ index }) => isFormed(index))) {
      world.violate("advice", "the founders ask for the operator without need");
    }
    if (world.founders.some(({ index }) => isHalfJoined(world, index))) {
      world.reached.add("advice from a founder without a layout");
    }
    followAdvice(world);
  }
  if (!(await world.run(LIMIT_MS, isDone, POLL_MS))) {
    world.violate("liveness", `no cluster has formed: ${JSON.stringify(await reasons())}`);
  }
  await world.run(QUIET_MS);
  if (new Set(world.machines.map(({ clusterId }) => clusterId)).size > 1) {
    world.violate("one-cluster", "the nodes do not all belong to the same cluster");
  }
}

/** A founder other than the first that has stored the cluster's id, but not its layout. */
function isHalfJoined(world: FoundingWorld, index: number): boolean {
  return index > 0 && world.at(index).clusterId !== undefined && world.layoutOf(index) === null;
}

/** Only a member of a formed cluster can hold data. */
function followAdvice(world: FoundingWorld): void {
  const holders = world.machines.filter(({ index, id }) => {
    const layout = world.layoutOf(index);
    return layout?.formed === true && layout.members.some((member) => member.id === id);
  });
  world.reached.add(holders.length > 0 ? "a member restarted on advice" : "started over on advice");
  for (const { index } of holders) world.crash(index);
  if (holders.length === 0) world.emptyAll();
  world.start(...world.machines.keys());
}
