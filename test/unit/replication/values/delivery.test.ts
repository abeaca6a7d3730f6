/** An upload waits for links and disks before its put's deadline begins, and only while they make progress. */
import { expect, test } from "bun:test";
import {
  PIECE_BYTES,
  PIECES_AHEAD_MAX,
  PIECES_FROM_PEER_MAX,
} from "../../../../src/core/base/limits.ts";
import { sleep } from "../../../../src/env/worker.ts";
import { askPiece } from "../../../../src/replication/values/piece-messages.ts";
import { done } from "../../../support/hint-cluster.ts";
import { LargeCluster, largeBytes, sweep } from "../../../support/large-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const VALUE = largeBytes(1);
const ALL = { consistency: { level: "all" } } as const;
const ENTRIES = ["owners", "others"] as const;
/** With the round trip between regions, in ms. */
const LINKS = ENTRIES.flatMap((at) => [2, 50].map((ms): [typeof at, number] => [at, ms]));
const HOUR_MS = 3_600_000;

/** The entry, and two owners that it does not forward to. */
function scene(at: (typeof ENTRIES)[number], roundTripMs = 2) {
  const world = new LargeCluster();
  world.separateRegions(roundTripMs);
  const positions = world.positions("k");
  const entry = positions[at][0] as FakeNode;
  const { region } = entry.replication;
  const far = positions.owners.filter((owner) => owner.replication.region !== region);
  return { world, entry, far: far as [FakeNode, FakeNode] };
}

/** Each piece waits this long for the node's disk: in a moving queue, unless it has stalled. */
function slowDisk(world: LargeCluster, node: FakeNode, pieceMs: number, hasStalled = false): void {
  const { values } = node.store;
  const begin = values.begin.bind(values);
  values.begin = () => {
    const writer = begin();
    const beganMs = world.clock.monotonicMs();
    return {
      ...writer,
      write: (bytes) => sleep(world.clock, pieceMs).then(() => writer.write(bytes)),
      stalledMs: () => (hasStalled ? world.clock.monotonicMs() - beganMs : 0),
    };
  };
}

/** @throws Error unless the work ends within this much simulated time. */
async function endsIn<T>({ clock }: LargeCluster, ms: number, work: Promise<T>): Promise<T> {
  await clock.run(clock.monotonicMs() + ms);
  return Promise.race([work, Promise.reject(new Error(`It did not end within ${ms} ms`))]);
}

test.each(LINKS)(
  "a burst at one of the %s (%i ms) outlasts its timeout on a thin link",
  async (at, ms) => {
    const { world, entry } = scene(at, ms);
    world.separateRegions(ms, 200);
    const keys = Array.from({ length: 60 }, (_, i) => `k${i}`)
      .filter((key) => world.positions(key)[at].includes(entry))
      .slice(0, 8);
    expect(keys).toHaveLength(8);
    const uploads = keys.map((key) => world.upload(entry, key, VALUE, { sloppy: false }));
    for (const outcome of await endsIn(world, 40_000, Promise.all(uploads))) done(outcome);
  },
);

test.each(LINKS)(
  "an upload at one of the %s (%i ms) waits for its own quorum, and no more",
  async (at, ms) => {
    const { world, entry, far } = scene(at, ms);
    slowDisk(world, far[0], 20_000);
    // The other copies would expire meanwhile, and one could not be fetched again in time.
    slowDisk(world, far[1], 2_000);
    done(await endsIn(world, 130_000, world.upload(entry, "k", VALUE, ALL)));
    done(await endsIn(world, 15_000, world.upload(entry, "k", VALUE)));
    const one = { consistency: { level: "one" } } as const;
    done(await endsIn(world, 1_000, world.upload(entry, "k", VALUE, one)));
  },
);

test.each(LINKS)(
  "an upload at one of the %s (%i ms) ends if a needed owner stalls",
  async (at, ms) => {
    for (const fault of ["disk", "link"]) {
      const { world, entry, far } = scene(at, ms);
      if (fault === "disk") slowDisk(world, far[0], HOUR_MS, true);
      else world.also = (_from, to) => (to === far[0].id ? "silence" : "deliver");
      const put = world.upload(entry, "k", VALUE, { ...ALL, sloppy: false });
      // The wider window of a long link gives each piece more time.
      expect((await endsIn(world, ms === 2 ? 20_000 : 25_000, put)).status).toBe(
        "quorum-not-reached",
      );
    }
  },
);

test.each(LINKS)(
  "an upload that is given up while it waits at one of the %s (%i ms) leaves nothing",
  async (at, ms) => {
    const { world, entry, far } = scene(at, ms);
    for (const owner of far) slowDisk(world, owner, 5_000);
    const writer = entry.coordinator.beginValue(world.key("k"));
    await writer.write(VALUE);
    world.clock.after(8_000, (await writer.end()).release);
    await endsIn(world, 15_000, writer.deliver(ALL.consistency));
    for (const node of world.nodes) {
      sweep(node);
      expect(node.store.values.files.size).toBe(0);
      expect(node.replication.underWay.budget.free).toBe(PIECES_AHEAD_MAX);
    }
  },
);

test("an upload ends if its own node cannot read it back", async () => {
  const { world, entry } = scene("owners");
  entry.store.values.read = () => new Promise(() => undefined);
  const put = world.upload(entry, "k", VALUE);
  expect((await endsIn(world, 45_000, put)).status).toBe("quorum-not-reached");
});

test("a put is forwarded to the owner that has its value, although another has become nearer", async () => {
  const { world, entry, far } = scene("others");
  slowDisk(world, far[0], 20_000);
  const writer = entry.coordinator.beginValue(world.key("k"));
  Object.assign(entry.replication, { region: far[0].replication.region });
  entry.replication.membership.roundTripMs = (to) => (to === far[0].id ? 1 : 100);
  done(await endsIn(world, 1_000, world.upload(entry, "k", VALUE, {}, writer)));
});

test.each(LINKS)(
  "nodes that refuse pushes get an upload at one of the %s (%i ms) with its record",
  async (at, ms) => {
    const { world, entry } = scene(at, ms);
    world.also = (_from, _to, kind) =>
      kind === "push" || kind === "pushEnd" ? "refuse" : "deliver";
    const value = VALUE.subarray(0, 2 * PIECE_BYTES);
    done(await endsIn(world, 1_000, world.upload(entry, "k", value, ALL)));
  },
);

test("an upload does not wait for an owner that is known to be silent", async () => {
  const { world, entry, far } = scene("owners");
  world.also = (_from, to) => (to === far[0].id ? "silence" : "deliver");
  Object.assign(entry.replication.peerTimes, { isSilent: (node: string) => node === far[0].id });
  done(await endsIn(world, 3_000, world.upload(entry, "k", VALUE, { consistency: { count: 3 } })));
});

test("an upload goes on waiting after a lost poll", async () => {
  const { world, entry, far } = scene("owners");
  slowDisk(world, far[0], 10_000);
  let polls = 0;
  world.also = (_from, to, kind) =>
    kind === "pushEnd" && to === far[0].id && ++polls % 3 === 0 ? "silence" : "deliver";
  done(await endsIn(world, 80_000, world.upload(entry, "k", VALUE, ALL)));
});

test("an upload's pushes are remembered until it ends, although a fetch's pin expires", () => {
  const { entry, far } = scene("owners");
  const { underWay } = entry.replication;
  const { value } = entry.store.values.put(VALUE);
  const pushed = underWay.beginPush(value, far[0].id);
  underWay.noteFetch(far[0].id, value, 0, 1, true);
  underWay.tick(2);
  expect(underWay.pushedTo(far[0].id, value)).toBe(pushed);
  underWay.endPush(value);
  expect(underWay.pushedTo(far[0].id, value)).toBeUndefined();
});

test("an upload's piece gets the link before a background piece", async () => {
  const { world, entry, far } = scene("owners");
  const r = entry.replication;
  const { value } = far[0].store.values.put(VALUE);
  const piece = { node: far[0].id, value, at: 0, length: 1, keepMs: 0 };
  for (let i = 1; i <= PIECES_FROM_PEER_MAX; i++)
    void r.underWay.linkTo(piece.node).pieces.take(() => sleep(world.clock, 10 * i));
  const first = Promise.race([
    askPiece(r, { ...piece, isBackground: true }, Number.POSITIVE_INFINITY).then(
      () => "background",
    ),
    askPiece(r, { ...piece, rank: 30_000 }, Number.POSITIVE_INFINITY).then(() => "upload"),
  ]);
  expect(await endsIn(world, 1_000, first)).toBe("upload");
});
