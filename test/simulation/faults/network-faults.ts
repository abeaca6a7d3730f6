/** Links that are cut, flapping or slow, and connections that die. */
import { MESSAGES_PATH } from "../../../src/cluster/peers/auth/peer-auth.ts";
import { decodeRequest } from "../../../src/cluster/peers/wire/peer-codec.ts";
import { MESSAGES } from "../../support/peer-messages.ts";
import type { PartitionShape } from "../options.ts";
import { streamOf } from "../seeded-random.ts";
import type { SimNode } from "../sim-node.ts";
import type { World } from "../world.ts";
import type { FaultKit } from "./fault-kit.ts";

export type Cut = readonly [from: number, to: number];

/** Cuts some nodes off from the rest for a while, in one direction or both. */
export function partition(kit: FaultKit): void {
  const { world, random } = kit;
  const { faults } = world.options;
  const shape = random.pick(faults.partitionShapes);
  world.count(`partition ${shape}`);
  const side = sideOf(kit, shape);
  const oneWay = random.chance(faults.oneWay);
  if (oneWay) world.count("partition one way");
  const outwards = random.chance(0.5);
  const cuts: Cut[] = [];
  for (const a of side) {
    for (const b of world.nodes) {
      if (side.includes(b)) continue;
      if (!oneWay || outwards) cuts.push([a.index, b.index]);
      if (!oneWay || !outwards) cuts.push([b.index, a.index]);
    }
  }
  cutFor(kit, shape === "pair" ? pairOf(kit, oneWay) : cuts);
}

function sideOf(kit: FaultKit, shape: PartitionShape): SimNode[] {
  const { world, random } = kit;
  const { nodes } = world;
  switch (shape) {
    case "lone": {
      const lone = random.below(nodes.length);
      return nodes.filter((node) => node.index === lone);
    }
    case "region": {
      const region = random.below(world.options.regions);
      return nodes.filter((node) => node.region === region);
    }
    case "half":
      return nodes.filter(() => random.chance(0.5));
    case "uniform-size": {
      // Every size is equally likely. A coin flip for each node would nearly always give halves.
      let wanted = random.integer(1, nodes.length - 1);
      return nodes.filter((node) => {
        const taken = random.chance(wanted / (nodes.length - node.index));
        if (taken) wanted--;
        return taken;
      });
    }
    case "pair":
      return [];
  }
}

/** A partial partition: two nodes cannot reach each other, but all others can reach both. */
export function pairOf(kit: FaultKit, oneWay: boolean): Cut[] {
  const { nodes } = kit.world;
  const a = kit.random.below(nodes.length);
  const b = (a + kit.random.integer(1, nodes.length - 1)) % nodes.length;
  return oneWay
    ? [[a, b]]
    : [
        [a, b],
        [b, a],
      ];
}

/** The links between these nodes and all others, in both directions. */
export function linksAround({ nodes }: World, side: readonly SimNode[]): Cut[] {
  return nodes
    .filter((node) => !side.includes(node))
    .flatMap(({ index: outside }) =>
      side.flatMap(({ index: inside }): Cut[] => [
        [inside, outside],
        [outside, inside],
      ]),
    );
}

function cutFor(kit: FaultKit, cuts: readonly Cut[]): void {
  const { random, world } = kit;
  cutDuring(kit, cuts, random.between(0.2, 2) * world.options.faults.partitionForMs);
}

export function cutDuring(kit: FaultKit, cuts: readonly Cut[], forMs: number): void {
  const { world } = kit;
  kit.trace(`partition ${cuts.map((cut) => cut.join(">")).join(" ")}`);
  for (const [from, to] of cuts) world.network.cut(from, to);
  kit.later(forMs, () => {
    for (const [from, to] of cuts) world.network.mend(from, to);
  });
}

/** A link that goes down and up faster than the nodes can adapt. */
export function flap(kit: FaultKit): void {
  const { world, random } = kit;
  world.count("flapping link");
  const cuts = pairOf(kit, random.chance(0.5));
  const everyMs = random.pick([20, 100, 400]);
  let left = random.integer(4, 16);
  kit.trace(`flap ${cuts.map((cut) => cut.join(">")).join(" ")} ${everyMs} ${left}`);
  const toggle = (): void => {
    const isCut = left-- % 2 === 0;
    for (const [from, to] of cuts) {
      if (isCut) world.network.cut(from, to);
      else world.network.mend(from, to);
    }
    if (left > 0) kit.later(random.between(0.2, 2) * everyMs, toggle);
    else if (isCut) for (const [from, to] of cuts) world.network.mend(from, to);
  };
  // An even count makes it begin with a cut.
  left -= left % 2;
  toggle();
}

/** Multiplies the delay of all messages to and from one node. */
export function slowNode(kit: FaultKit): void {
  const { world, random } = kit;
  const node = random.pick(world.nodes);
  const factor = random.pick([5, 20, 100]);
  world.count("slow node");
  kit.trace(`slow ${node.index} ${factor}`);
  world.network.slow(node.index, factor);
  kit.later(random.integer(500, 3_000), () => world.network.slow(node.index, 1));
}

/** A NAT in front of a node forgets all its connections, or the idle ones. Draws from its own random stream. */
export function natResets(kit: FaultKit): void {
  const { world } = kit;
  const random = streamOf(world.options.seed, "NAT resets");
  const reset = (): void => {
    const { index } = random.pick(world.nodes);
    const which = random.pick(["all", "idle"] as const);
    world.count(`NAT forgot ${which} connections`);
    kit.trace(`NAT of ${index} forgets ${which}`);
    world.network.connections.forget(index, which);
  };
  kit.repeat(world.options.natResetMs ?? 0, reset, random);
}

/** Keeps nodes from passing atomic operations on. Otherwise one owner would write nearly all of them, without rivals. */
export function refusePasses({ world, other }: FaultKit): void {
  const chance = world.options.kinds?.refusePass ?? 0;
  if (chance === 0) return;
  world.network.refuses = ({ path, body }) => {
    const isPass = path === MESSAGES_PATH && decodeRequest(body).flat[0] === MESSAGES.pass.id;
    if (!isPass || !other.chance(chance)) return false;
    world.count("atomic pass refused");
    return true;
  };
}
