/** Faults that strike all nodes of a machine at once. Draws from its own random stream. */
import { machinesOf, presentOn } from "../machines/sharing.ts";
import { copiesOf } from "../ring/owner-sets.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { SimNode } from "../sim-node.ts";
import { defaultTerms } from "../terms.ts";
import { loseDatabases, worst } from "./disk-faults.ts";
import type { FaultKit } from "./fault-kit.ts";
import { cutDuring, linksAround } from "./network-faults.ts";

/** Mostly long enough for the other nodes to turn to fallbacks. */
const AWAY_MS = [200, 3_000] as const;
/** The nodes of a machine do not start at the same instant. */
const STARTS_WITHIN_MS = 100;
const WRITES_INSIDE = 5;

export function machineFaults(kit: FaultKit): void {
  const { machines, seed } = kit.world.options;
  if (machines === undefined) return;
  const random = streamOf(seed, "faults of machines");
  const repeat = (meanMs: number, fault: typeof crash): void => {
    const strike = (): void => {
      const choices = sharedMachines(kit);
      if (choices.length > 0) fault(kit, random.pick(choices), random.between(...AWAY_MS), random);
    };
    kit.repeat(meanMs, strike, random);
  };
  repeat(machines.crashMs, crash);
  repeat(machines.pauseMs, pause);
  repeat(machines.cutMs, cutOff);
  kit.repeat(machines.loseDiskMs, () => loseDisk(kit), random);
}

/** The nodes of each machine that has several. The faults of single nodes cover the other machines. */
function sharedMachines({ world }: FaultKit): SimNode[][] {
  return machinesOf(world.present)
    .map(presentOn)
    .filter((nodes) => nodes.length > 1);
}

function crash(
  kit: FaultKit,
  nodes: readonly SimNode[],
  forMs: number,
  random: SeededRandom,
): void {
  note(kit, "machine crashed", nodes);
  for (const node of nodes) {
    kit.down(node);
    kit.later(forMs + random.between(0, STARTS_WITHIN_MS), () => kit.up(node));
  }
  probe(kit, nodes, forMs);
}

function pause(kit: FaultKit, nodes: readonly SimNode[], forMs: number): void {
  note(kit, "machine paused", nodes);
  for (const node of nodes) if (node.alive) node.process?.stall(forMs);
  probe(kit, nodes, forMs);
}

function cutOff(
  kit: FaultKit,
  nodes: readonly SimNode[],
  forMs: number,
  random: SeededRandom,
): void {
  note(kit, "machine cut off", nodes);
  cutDuring(kit, linksAround(kit.world, nodes), forMs);
  probe(kit, nodes, forMs);
  writeInside(kit, nodes, forMs, random);
}

/**
 * Clients go on writing at a machine that is cut off. Its nodes still reach each other, and so have fallbacks. Those
 * complete a quorum before the machine is labelled, and must not afterwards.
 */
export function writeInside(
  kit: Pick<FaultKit, "world" | "workload" | "later">,
  nodes: readonly SimNode[],
  withinMs: number,
  random: SeededRandom,
): void {
  const { world, workload } = kit;
  const keys = [...world.ledger.keys.values()].filter(({ kind }) => kind === "plain");
  if (keys.length === 0) return;
  for (let i = 0; i < WRITES_INSIDE; i++) {
    const key = random.pick(keys);
    const node = random.pick(nodes);
    kit.later(random.between(0, withinMs), () => {
      if (!node.alive) return;
      const terms = defaultTerms(copiesOf(key), key.isStrict);
      workload.write({ kind: "put", key, node: node.index, known: null, terms });
    });
  }
}

function loseDisk(kit: FaultKit): void {
  const { world } = kit;
  const { atlas } = world;
  const choices = sharedMachines(kit).filter((nodes) =>
    atlas.mayLoseDatabases(nodes.map(({ index }) => index)),
  );
  const nodes = worst(kit, choices, (choice) =>
    choice.some(({ index }) => atlas.keysAt(index).some((key) => atlas.hurts(index, key))),
  );
  if (nodes === null) {
    world.count("damage withheld");
    return;
  }
  note(kit, "machine lost its disk", nodes);
  loseDatabases(kit, nodes);
}

function probe({ world, workload }: FaultKit, nodes: readonly SimNode[], withinMs: number): void {
  const keys = new Set(nodes.flatMap(({ index }) => world.atlas.keysAt(index)));
  workload.probe([...keys], withinMs);
}

function note(kit: FaultKit, fault: string, nodes: readonly SimNode[]): void {
  const { world } = kit;
  kit.trace(`${fault}: ${nodes.map(({ index }) => index).join(" ")}`);
  world.count(fault);
  const document = world.ring?.newest?.document;
  if (document?.relabelling !== undefined) world.count(`${fault} while relabelling`);
  if (document?.change?.round != null) world.count(`${fault} in a round`);
}
