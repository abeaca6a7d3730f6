/** Schedules about watches of a single shard (rules 8, 21 and 22 of docs/internals/watch.md). */
import { STRICT_READ } from "../terms.ts";
import { A, B, C, D, type Schedule, Z } from "./schedule.ts";
import { OWNERS, watchWorld, withReaders } from "./watch-stage.ts";

const ONE_KEY = { subject: { key: "key-0" } };

export const WATCH_NARROW_SCHEDULES = [
  {
    // Only two owners of the key are reachable, so most other shards have no majority.
    name: "watch-narrow",
    owners: null,
    world: { ...watchWorld(), copies: 3 },
    play: withReaders(async (stage, watch) => {
      const [first, second] = stage.key.owners as [number, number];
      await watch.open(ONE_KEY, first);
      for (const node of [Z, A, B, C, D]) if (node !== first && node !== second) stage.cutOff(node);
      await watch.open(ONE_KEY, second);
      await stage.write([first, second]);
      await watch.marks();
    }),
  },
  {
    // One owner moves while a reader stays and another is away. The new owner is needed, and the former one is not.
    name: "watch-narrow-move",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.open(ONE_KEY);
      const absent = await watch.absentReader(ONE_KEY);
      await stage.move([A, B, Z]);
      watch.silence(A);
      await stage.write([A, Z]);
      absent.connect(D);
      await watch.marks();
      await stage.allow(undefined, 1_300);
      const polls = watch.silence(C);
      await stage.allow(undefined, 1_300);
      if (polls.met() > 0) stage.world.violate("watch-polls", "a former owner is still polled");
    }),
  },
  {
    // All owners move. The reader that was away makes a second pass at B, for an expiry, before it hears C.
    name: "watch-narrow-unknown-owners",
    owners: [A],
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.open(ONE_KEY);
      const absent = await watch.absentReader(ONE_KEY);
      await stage.move([B, C]);
      await stage.write([B, C], STRICT_READ, "put", { ttlSeconds: 2 });
      const silent = watch.silence(C);
      absent.connect(D);
      await stage.allow();
      silent.lift();
      await watch.marks();
    }),
  },
] as const satisfies readonly Schedule[];
