/** Ends the faults of a world of founders, and checks that they form one cluster. */
import type { FoundingWorld } from "./founding-world.ts";

const LIMIT_MS = 60_000;
/** Long enough for a wrong creation. */
const QUIET_MS = 1_000;
const POLL_MS = 500;

/**
 * Without a lost disk, every node becomes ready. With one, every node belongs to one formed cluster, in which the
 * operator replaces the lost members. Only if the first founder's disk is lost between its reservation and the cluster's
 * forming may the operator have to start over, and every node must then say so.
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
  const advisesStartOver = async (): Promise<boolean> =>
    (await reasons()).every((reason) => reason?.includes("empty their data directories"));

  await world.run(LIMIT_MS, async () => (await isDone()) || (await advisesStartOver()), POLL_MS);
  if (await advisesStartOver()) {
    if (!world.at(0).hasLostDisk || all.some(isFormed)) {
      world.violate("advice", "the nodes advise starting over without need");
    }
    world.reached.add("started over");
    world.emptyAll();
    world.start(...all);
  }
  if (!(await world.run(LIMIT_MS, isDone, POLL_MS))) {
    world.violate("liveness", `no cluster has formed: ${JSON.stringify(await reasons())}`);
  }
  await world.run(QUIET_MS);
  if (new Set(world.machines.map(({ clusterId }) => clusterId)).size > 1) {
    world.violate("one-cluster", "the nodes do not all belong to the same cluster");
  }
}
