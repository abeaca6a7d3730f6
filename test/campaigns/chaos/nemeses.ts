/** The faults injected while the clients run. Each nemesis strikes repeatedly until it is stopped. */
import { RECEIPT_LIFE_MS } from "../../../src/core/base/limits.ts";
import { type ChaosCluster, NODES, REGIONS } from "./chaos-cluster.ts";
import type { ChaosNode } from "./chaos-node.ts";
import { resized } from "./resized.ts";
import { below, between, impair, rest, type Strike, shuffled } from "./strike.ts";
import {
  brieflyAhead,
  restartedWrong,
  strobed,
  wrongBesideDead,
  wrongWithOnePeer,
} from "./wrong-clocks.ts";

export interface Nemesis {
  readonly name: string;
  readonly what: string;
  /** It loses or damages a disk, so writes that only one replica acknowledged may be lost. */
  readonly losesDisk?: boolean;
  /** The end of a run cuts a fault short, so a run with this nemesis lasts at least this long. */
  readonly secondsMin?: number;
  /** Injects one fault. The cluster may stay broken afterwards, but must be healed before the next strike. */
  readonly strike: (strike: Strike) => Promise<void>;
}

/** The requests that reach the node in the first 15 s wait for longer than a receipt lives. */
const LONG_PAUSE_MS = RECEIPT_LIFE_MS + 15_000;

function anyNode(strike: Strike): ChaosNode {
  return strike.cluster.node(below(strike, NODES));
}

function regionNodes(region: string, cluster: ChaosCluster): number[] {
  return cluster.nodes.filter((node) => node.region === region).map((node) => node.number);
}

async function parted(strike: Strike, group: readonly number[]): Promise<void> {
  await impair(strike, group);
  strike.note(`cut off ${group.join()}`);
  strike.cluster.network.partition([group, rest(group)]);
  await strike.wait(between(strike, 2_000, 8_000));
  strike.cluster.network.heal();
  await strike.wait(between(strike, 500, 3_000));
}

async function restarted(strike: Strike, nodes: readonly ChaosNode[]): Promise<void> {
  await impair(
    strike,
    nodes.map((node) => node.number),
  );
  strike.note(`kill -9 ${nodes.map((node) => node.number).join()}`);
  await Promise.all(nodes.map((node) => node.kill()));
  await strike.wait(between(strike, 200, 5_000));
  for (const node of nodes) node.start();
  await Promise.all(nodes.map((node) => node.ready()));
  await strike.wait(between(strike, 200, 3_000));
}

async function oneWay(strike: Strike): Promise<void> {
  const order = shuffled(strike);
  const from = order.slice(0, 1 + below(strike, 3));
  strike.note(`nothing leaves ${from.join()} for the others, all reaches it`);
  for (const source of from)
    for (const target of rest(from)) strike.cluster.network.cut(source, target);
  await strike.wait(between(strike, 2_000, 8_000));
  strike.cluster.network.heal();
  await strike.wait(between(strike, 500, 2_000));
}

/** Two halves that are connected through only one node (Jepsen's "bridge"). */
async function bridged(strike: Strike): Promise<void> {
  const [bridge = 0, ...others] = shuffled(strike);
  const left = others.slice(0, 3);
  strike.note(`${left.join()} cut off from ${others.slice(3).join()}, but for ${bridge}`);
  for (const one of left) {
    for (const other of others.slice(3)) {
      strike.cluster.network.cut(one, other);
      strike.cluster.network.cut(other, one);
    }
  }
  await strike.wait(between(strike, 2_000, 8_000));
  strike.cluster.network.heal();
  await strike.wait(between(strike, 500, 2_000));
}

async function flapping(strike: Strike): Promise<void> {
  const { number } = anyNode(strike);
  await impair(strike, [number]);
  strike.note(`the link of ${number} flaps`);
  for (let flap = 0; flap < 8; flap++) {
    strike.cluster.network.setLink(number, false);
    await strike.wait(between(strike, 100, 1_500));
    strike.cluster.network.setLink(number, true);
    if (!(await strike.wait(between(strike, 100, 1_500)))) break;
  }
}

async function paused(strike: Strike, pauseMs = between(strike, 500, 8_000)): Promise<void> {
  const node = anyNode(strike);
  await impair(strike, [node.number]);
  strike.note(`SIGSTOP ${node.number} for ${Math.round(pauseMs)} ms`);
  node.pause();
  await strike.wait(pauseMs);
  node.resume();
  await strike.wait(between(strike, 500, 3_000));
}

async function rolling(strike: Strike): Promise<void> {
  for (const node of strike.cluster.nodes) {
    strike.note(`restart ${node.number}`);
    await node.stop();
    node.start();
    await node.ready();
    if (!(await strike.wait(500))) return;
  }
}

/** Shifts a clock by up to five minutes either way, as Jepsen does. Sometimes it strobes between two times. */
async function skewed(strike: Strike): Promise<void> {
  const node = anyNode(strike);
  const skewMs = Math.round(between(strike, -288_000, 288_000));
  const strobes = strike.random() < 0.3 ? 20 : 1;
  strike.note(`clock of ${node.number} off by ${skewMs} ms${strobes > 1 ? ", strobing" : ""}`);
  for (let strobe = 0; strobe < strobes; strobe++) {
    node.control({ skewMs: strobe % 2 === 0 ? skewMs : 0 });
    if (!(await strike.wait(strobes > 1 ? 200 : between(strike, 1_000, 6_000)))) return;
  }
  // Half of the shifts persist, so that several clocks are wrong at once.
  if (strike.random() < 0.5) node.control({});
}

async function fullDisk(strike: Strike): Promise<void> {
  const node = anyNode(strike);
  await impair(strike, [node.number]);
  strike.note(`disk of ${node.number} full`);
  node.fillDisk();
  await strike.wait(between(strike, 2_000, 6_000));
  if (strike.random() < 0.3) {
    await node.kill();
    node.freeDisk();
    node.start();
    await node.ready();
  }
  node.freeDisk();
  await strike.wait(between(strike, 500, 3_000));
}

/** Always the same node: only W - 1 disks may be lost, and a second one only after the first has been rebuilt. */
async function damaged(strike: Strike, harm: (node: ChaosNode) => string): Promise<void> {
  const node = strike.cluster.node(NODES - 1);
  await impair(strike, [node.number]);
  if (strike.random() < 0.5) await node.kill();
  else await node.stop();
  strike.note(`node ${node.number}: ${harm(node)}`);
  // One start may detect damage that the next start repairs.
  node.supervise();
  node.start();
  await node.ready();
  await strike.wait(between(strike, 5_000, 8_000));
}

async function stalled(strike: Strike): Promise<void> {
  const node = anyNode(strike);
  await impair(strike, [node.number]);
  strike.note(`event loop of ${node.number} stalls 2 s again and again`);
  node.control({ stallMs: 2_000, stallEveryMs: 1_000 });
  await strike.wait(between(strike, 5_000, 10_000));
  node.control({});
  await strike.wait(between(strike, 500, 3_000));
}

function twoRegions(strike: Strike): ChaosNode[] {
  const [first = "", second = ""] = [...REGIONS].sort(() => strike.random() - 0.5);
  return [first, second].map((region) => {
    const nodes = regionNodes(region, strike.cluster);
    return strike.cluster.node(nodes[below(strike, nodes.length)] ?? 0);
  });
}

const MIXED = [
  (strike: Strike) => parted(strike, shuffled(strike).slice(0, 1 + below(strike, 3))),
  oneWay,
  bridged,
  flapping,
  paused,
  skewed,
  fullDisk,
  stalled,
  (strike: Strike) => restarted(strike, [anyNode(strike)]),
  (strike: Strike) => restarted(strike, twoRegions(strike)),
];

/** Runs two nemeses at once, each at its own pace. */
async function mixed(strike: Strike): Promise<void> {
  const blow = async (): Promise<void> => {
    await MIXED[below(strike, MIXED.length)]?.(strike);
  };
  await Promise.all([blow(), blow()]);
  strike.cluster.network.heal();
}

export const NEMESES: readonly Nemesis[] = [
  { name: "none", what: "nothing happens", strike: async ({ wait }) => void (await wait(1_000)) },
  {
    name: "halves",
    what: "three nodes cut off from three",
    strike: (strike) => parted(strike, shuffled(strike).slice(0, 3)),
  },
  {
    name: "isolate",
    what: "one node cut off from all",
    strike: (strike) => parted(strike, [below(strike, NODES)]),
  },
  {
    name: "region",
    what: "a region cut off from the others",
    strike: (strike) =>
      parted(strike, regionNodes(REGIONS[below(strike, REGIONS.length)] ?? "", strike.cluster)),
  },
  {
    name: "one-way",
    what: "outgoing packets of some nodes are dropped, incoming ones arrive",
    strike: oneWay,
  },
  {
    name: "bridge",
    what: "two halves connected only through one node",
    strike: bridged,
  },
  { name: "flapping", what: "a node's link goes down and up", strike: flapping },
  {
    name: "kill",
    what: "kill -9 and restart of a node",
    strike: (strike) => restarted(strike, [anyNode(strike)]),
  },
  {
    name: "kill-two",
    what: "kill -9 of two nodes of different regions at once",
    strike: (strike) => restarted(strike, twoRegions(strike)),
  },
  {
    name: "kill-all",
    what: "kill -9 of all nodes at once",
    strike: async (strike) => {
      await restarted(strike, strike.cluster.nodes);
      // Six nodes that start at once are slow for a while, and a run needs enough operations to count.
      await strike.wait(between(strike, 6_000, 12_000));
    },
  },
  { name: "pause", what: "SIGSTOP and SIGCONT of a node", strike: paused },
  {
    name: "long-pause",
    what: "a node is paused for 135 s, while requests wait for it",
    secondsMin: LONG_PAUSE_MS / 1_000 + 10,
    strike: (strike) => paused(strike, LONG_PAUSE_MS),
  },
  { name: "restarts", what: "all nodes stopped and started in turn", strike: rolling },
  { name: "skew", what: "wall clocks off by up to 288 s, jumping and strobing", strike: skewed },
  { name: "clock-restart", what: "a node restarts with a wrong clock", strike: restartedWrong },
  { name: "clock-dead-peer", what: "the same while another node is down", strike: wrongBesideDead },
  {
    name: "clock-one-peer",
    what: "a node restarts hours ahead, and reaches only one peer",
    strike: wrongWithOnePeer,
  },
  {
    name: "clock-strobe",
    what: "a clock jumps to the same wrong time repeatedly",
    strike: strobed,
  },
  { name: "clock-ahead", what: "a clock is ahead for a moment", strike: brieflyAhead },
  { name: "disk-full", what: "a node's disk is full for some seconds", strike: fullDisk },
  {
    name: "bit-flip",
    what: "a stopped node's database or log has one bit flipped",
    losesDisk: true,
    strike: (strike) => damaged(strike, (node) => node.flipBit(strike.random())),
  },
  {
    name: "disk-lost",
    what: "a stopped node's directory is emptied except for its identity",
    losesDisk: true,
    strike: (strike) =>
      damaged(strike, (node) => {
        node.loseDatabase();
        return "database lost";
      }),
  },
  {
    name: "stalls",
    what: "a node's event loop repeatedly stalls for 2 s",
    strike: stalled,
  },
  {
    name: "resize",
    what: "a node leaves the ring, and comes back empty as a new one",
    strike: resized,
  },
  {
    name: "mixed",
    what: "two of the above at a time, except lost and damaged disks",
    strike: mixed,
  },
];

/** Returns how many strikes injected a fault. Each fault is noted, so a strike without a note has only waited. */
export async function strikeWhile(
  nemesis: Nemesis,
  strike: Strike,
  goesOn: () => boolean,
): Promise<number> {
  let faults = 0;
  while (goesOn()) {
    let isNoted = false;
    const note = (text: string): void => {
      isNoted = true;
      strike.note(text);
    };
    await nemesis.strike({ ...strike, note });
    if (isNoted) faults++;
  }
  return faults;
}
