/** Schedules about peers that are silent or slow, and about requests that are sent twice. */
import { THIN_LINK_BYTES_PER_MS } from "../../../src/core/base/limits.ts";
import { CALM } from "../draw-ring.ts";
import {
  fallbacksAsked,
  GRAY_FAULTS,
  type GrayFault,
  LatencyTrial,
  type Scene,
  sceneOf,
} from "../gray/latency-trial.ts";
import type { SimOptions } from "../options.ts";
import { defaultTerms } from "../terms.ts";
import { ATOMIC_WORLD, begin, votes } from "./atomic.ts";
import { A, B, C, D, NETWORK, type Schedule, WORKLOAD, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";

/** B is 20 ms from A, and next to Z. Every other round trip takes 60 ms. */
const FAR_MS = [
  [1, 30, 1, 30],
  [30, 1, 10, 30],
  [1, 10, 1, 30],
  [30, 30, 30, 1],
];

const FIVE = [Z, A, B, C, D];
const AROUND_Z_MS = FIVE.map((a) => FIVE.map((b) => (a === Z || b === Z ? 1 : 45)));

const REGIONS = {
  nodes: 4,
  requestTimeoutMs: 5_000,
  outOfReach: 0,
  network: { ...NETWORK, farMs: FAR_MS, jitter: 0.1 },
} as const satisfies Partial<SimOptions>;

const ATOMIC_REGIONS = { ...ATOMIC_WORLD, ...REGIONS };
const FULL_DISKS = { ...ATOMIC_WORLD, faults: { ...CALM, diskFullMs: 1 } };

/** The node sees no difference between a link that is cut outwards and one that is cut both ways. */
const FAULTS = GRAY_FAULTS.filter((fault) => fault !== "link cut outwards");
/** A peer that lags is pinged once a second. */
const RECOVERY_MS = 1_500;

async function beginTrial(stage: Stage, scene: Scene): Promise<LatencyTrial> {
  stage.traffic.liftAll();
  const trial = new LatencyTrial(stage.world, stage.workload, scene);
  await trial.begin();
  return trial;
}

/** Full disks refuse the second copies of a vote. The first copies arrive when there is space again. */
async function fillBetweenCopies(stage: Stage, peers: readonly number[]): Promise<void> {
  const disks = [A, ...peers].map((owner) => stage.world.node(owner).disk);
  await begin(stage);
  let isFirstCopy = true;
  const late = stage.traffic.hold((message) => isFirstCopy && votes(A, ...peers)(message));
  for (const disk of disks) disk.full = true;
  const added = stage.beginAtomic(A, { op: "add", by: 1 });
  await stage.until("the first copies are under way", () => late.met() === peers.length);
  isFirstCopy = false;
  await added();
  for (const disk of disks) disk.full = false;
  late.lift();
  await stage.allow(undefined, 100);
  await stage.beginRead(B)();
}

async function sufferAll(
  stage: Stage,
  scene: Scene,
  faults: readonly GrayFault[] = FAULTS,
): Promise<void> {
  const trial = await beginTrial(stage, scene);
  for (const fault of faults) {
    await trial.suffer(fault);
    if (stage.world.violations.length > 0) return;
    if (fault !== faults.at(-1)) await trial.goOn("peer that is back", RECOVERY_MS);
  }
}

/** The second owner loses the first, which writes the key. */
function besideWriter({ key }: Stage): Scene {
  const [first, second] = key.owners as readonly [number, number];
  return sceneOf(key, second, first);
}

/** Gets and puts at the first owner, while the other two answer only after `forMs`. */
async function whileOwnersAreSlow(stage: Stage, forMs: number): Promise<void> {
  const { key, traffic, workload, world } = stage;
  const node = key.owners[0] as number;
  const slow = traffic.hold(({ from, to }) => from === node && key.owners.includes(to));
  const call = { key, node, terms: defaultTerms(3, false) };
  for (const afterMs of [0, forMs / 2]) {
    world.clock.after(afterMs, () => {
      workload.read(call);
      workload.write({ ...call, kind: "put", known: null });
    });
  }
  await stage.allow(undefined, forMs);
  slow.lift();
  await stage.until("the requests end", () => workload.open === 0);
}

export const GRAY_SCHEDULES = [
  {
    name: "silent-owner",
    owners: [A, B, C],
    world: REGIONS,
    play: (stage) => sufferAll(stage, sceneOf(stage.key, A, B)),
  },
  {
    // A burst has left A with idle connections to the other owners. The NAT forgets those too.
    name: "dead-pool",
    owners: [A, B, C],
    world: REGIONS,
    async play(stage) {
      const { world } = stage;
      const { connections } = world.network;
      const trial = await beginTrial(stage, sceneOf(stage.key, A, B));
      const from = world.node(A).process;
      if (from === null) throw new Error("A is not running");
      const burst = [B, C].flatMap((to) =>
        Array.from({ length: 16 }, () => connections.take(from, to, world.nowMs)),
      );
      for (const connection of burst) connections.release(connection, world.nowMs);
      await trial.suffer("NAT reset");
    },
  },
  {
    // Z is no owner, and B is its nearest one.
    name: "silent-coordinator",
    owners: [A, B, C],
    world: REGIONS,
    play: (stage) => sufferAll(stage, sceneOf(stage.key, Z, B)),
  },
  {
    // No get or list shows Z that B is silent.
    name: "only-forwards",
    owners: [A, B, C],
    world: REGIONS,
    play: (stage) =>
      sufferAll(stage, { key: stage.key, node: Z, peer: B, requests: [["put", Z]] }, ["cut link"]),
  },
  {
    name: "silent-writer",
    owners: [A, B, C],
    world: ATOMIC_REGIONS,
    play: (stage) => sufferAll(stage, besideWriter(stage)),
  },
  {
    // Here the round trips are too short to hide a wait. The writer flaps until its stalls could move the median.
    name: "silent-nearby-writer",
    owners: null,
    world: { ...ATOMIC_REGIONS, nodes: 3, regions: 1, copies: 3 },
    play: (stage) =>
      sufferAll(stage, besideWriter(stage), ["flapping peer", "flapping peer", "cut link"]),
  },
  {
    // A disputed get is the first request that the writer owes. Its round ends just as the writer becomes overdue.
    name: "pass-after-dispute",
    owners: null,
    world: { ...ATOMIC_REGIONS, nodes: 3, regions: 1, copies: 3 },
    play(stage) {
      const scene = besideWriter(stage);
      const third = stage.key.owners[2] as number;
      const adds = Array.from({ length: 4 }, () => ["add", third] as const);
      const requests = [...adds, ["get", scene.node] as const];
      return sufferAll(stage, { ...scene, requests }, ["cut link"]);
    },
  },
  {
    name: "silent-receiver-of-passes",
    owners: [A, B, C],
    world: ATOMIC_REGIONS,
    play: (stage) => sufferAll(stage, sceneOf(stage.key, Z, B)),
  },
  {
    // Z's passes are late for a while, so it makes other owners write. These are 90 ms apart, and all are next to Z.
    name: "forced-writers",
    owners: [A, B, C, D],
    world: { ...ATOMIC_REGIONS, nodes: 5, network: { ...REGIONS.network, farMs: AROUND_Z_MS } },
    async play(stage) {
      const writer = stage.key.owners[0] as number;
      stage.traffic.liftAll();
      const trial = await beginTrial(stage, sceneOf(stage.key, Z, writer));
      let isLate = false;
      stage.traffic.hold(({ kind, from }) => isLate && kind === "pass" && from === Z);
      // Even owners that never give way sometimes stop competing, so one trial shows too little.
      for (let repeat = 0; repeat < 2; repeat++) {
        isLate = true;
        await trial.settle(1_400);
        isLate = false;
        await trial.settle(1_500);
        await trial.goOn("forced writers", 600);
      }
    },
  },
  {
    // Small puts begin in the same moment as one of 100 KB, which takes 800 ms to send.
    name: "thin-link",
    owners: [A, B, C],
    world: { ...REGIONS, workload: { ...WORKLOAD, keys: 2 } },
    async play(stage) {
      const { key, workload, world } = stage;
      const trial = await beginTrial(stage, { key, node: A, peer: B, requests: [["put", A]] });
      world.network.thinLink = { aboveBytes: 16_384, bytesPerMs: THIN_LINK_BYTES_PER_MS };
      const large = { key: world.ledger.key("key-1"), node: A, terms: defaultTerms(3, false) };
      trial.send("put", A);
      workload.write({ ...large, kind: "put", known: null, bytes: 100_000 });
      trial.send("put", A);
      await trial.goOn("thin link", 1_000);
      world.network.thinLink = null;
    },
  },
  {
    // C takes every write, and acknowledges none. A and B are a quorum, so their clients must not notice.
    name: "slow-disk-of-third-owner",
    owners: [A, B, C],
    world: REGIONS,
    async play(stage) {
      const slow = stage.world.node(C);
      const trial = await beginTrial(stage, {
        key: stage.key,
        node: A,
        peer: C,
        requests: [
          ["put", A],
          ["put", B],
        ],
      });
      const fsyncs: (() => void)[] = [];
      slow.heldSyncs = fsyncs;
      await trial.goOn("slow disk of the third owner", 1_000);
      if (fsyncs.length === 0) throw new Error("C has begun no fsync");
      slow.heldSyncs = null;
      for (const end of fsyncs) end();
    },
  },
  {
    // Two owners are overdue, but have been as slow before. So the third waits for them, and asks no fallback.
    name: "slow-owners",
    owners: null,
    world: { regions: 1, copies: 3, requestTimeoutMs: 5_000, outOfReach: 0 },
    async play(stage) {
      const { key, traffic, world } = stage;
      traffic.liftAll();
      await whileOwnersAreSlow(stage, 600);
      await stage.writeInTurn(key.owners[0] as number, 40);
      await stage.allow();
      const before = fallbacksAsked(world, key);
      await whileOwnersAreSlow(stage, 500);
      const asked = fallbacksAsked(world, key) - before;
      if (asked > 0) world.violate("latency", `slow owners caused ${asked} requests to fallbacks`);
    },
  },
  {
    // The other owners once took 4 s to vote. Later the votes of one round never come, and A must soon ask again.
    name: "past-stall",
    owners: [A, B, C],
    world: ATOMIC_WORLD,
    async play(stage) {
      const { traffic, workload } = stage;
      await begin(stage);
      await stage.writeInTurn(A, 20);
      const stall = traffic.hold(votes(A, B, C));
      const stalled = stage.beginWrite([A]);
      await stage.allow(undefined, 4_000);
      stall.lift();
      await stalled();
      // Percentiles are up to 31 samples late.
      await stage.writeInTurn(A, 40);
      let isSilent = true;
      traffic.hold((message) => isSilent && votes(A, B, C)(message));
      stage.beginWrite([A]);
      // Long enough to hold the resent requests too.
      await stage.allow(undefined, 400);
      isSilent = false;
      await stage.expect("A repeats its round", () => workload.open === 0, 2_000);
    },
  },
  {
    // The first owner that D forwards a put to gets it only after a later write.
    name: "late-forward",
    owners: [A, B, C],
    world: { requestTimeoutMs: 5_000, outOfReach: 0 },
    async play(stage) {
      const { traffic } = stage;
      traffic.liftAll();
      let first: number | undefined;
      const late = traffic.hold(({ kind, to }) => {
        if (kind === "forward") first ??= to;
        return kind === "forward" && to === first;
      });
      const answered = stage.beginWrite([D]);
      await stage.allow(undefined, 1_000);
      await stage.write([first === A ? B : A]);
      late.lift();
      await answered();
      await stage.allow();
    },
  },
  {
    // With two owners, an add takes an ordinary round.
    name: "full-between-copies",
    owners: [A, B],
    world: FULL_DISKS,
    play: (stage) => fillBetweenCopies(stage, [B]),
  },
  {
    // With three, it travels in a convoy, whose refusals are part of a successful response.
    name: "full-between-convoys",
    owners: [A, B, C],
    world: FULL_DISKS,
    play: (stage) => fillBetweenCopies(stage, [B, C]),
  },
] as const satisfies readonly Schedule[];
