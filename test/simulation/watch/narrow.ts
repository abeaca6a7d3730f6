/** Promise 5: a narrow watch starts and goes on while only its node and the owners of its shard are reachable. */
import { utf8Decode } from "../../../src/core/base/bytes.ts";
import { partitionKeyLength } from "../../../src/core/base/partition-key.ts";
import type { KeyState } from "../key-state.ts";
import { streamOf } from "../seeded-random.ts";
import { readersCatchUp } from "./catch-up.ts";
import type { WatchPlan } from "./events.ts";
import { Reader } from "./reader.ts";
import type { WatchBook } from "./watch-book.ts";

const CHECKER = "watch-availability";
/** Longer than a poll, so that the later marks rest on nothing from before the cut. */
const CUT_MS = 1_500;

/** REQUIRES: the owners have converged, and no reader has `number` or the next one. */
export async function narrowWatchStaysAvailable(book: WatchBook, number: number): Promise<void> {
  const { world } = book;
  const random = streamOf(world.options.seed, "a narrow watch");
  const key = random.pick([...world.ledger.keys.values()]);
  const hasSpare = world.present.length > key.owners.length + 1;
  const node = hasSpare ? random.pick(world.present).index : random.pick(key.owners);
  const here = [...new Set([node, ...key.owners])];
  const away = world.present.filter(({ index }) => !here.includes(index));
  // A node that notices its rollback restarts and rebuilds, and the promise excludes that.
  if (away.length === 0 || here.some((index) => world.setBacks.isSetBack(index))) return;
  const open = (offset: number): Reader => {
    const subject = random.pick(narrowSubjectsOf(key));
    const plan = { space: key.space, subject, state: true, values: true, expiries: true };
    const reader = new Reader(book, number + offset, plan);
    reader.connect(node);
    return reader;
  };
  const running = open(0);
  await readersCatchUp(world, [running], CHECKER);
  world.count("watch without the other nodes");
  world.trace.add(world.nowMs, `only ${here.join(" ")} are reachable, for ${key.name}`);
  for (const { index } of away) {
    for (const other of here) {
      world.network.cut(index, other);
      world.network.cut(other, index);
    }
  }
  await world.clock.run(world.nowMs + CUT_MS);
  const readers = [running, open(1)];
  await readersCatchUp(world, readers, CHECKER);
  for (const reader of readers) reader.disconnect();
  world.network.heal();
}

function narrowSubjectsOf({ name, namespace, bytes }: KeyState): WatchPlan["subject"][] {
  const prefix = utf8Decode(bytes.subarray(0, partitionKeyLength(namespace, bytes)));
  return prefix === "" ? [{ key: name }] : [{ key: name }, { prefix }];
}
