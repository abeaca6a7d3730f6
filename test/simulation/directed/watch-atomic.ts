/** Schedules about the watch of atomic keys (docs/internals/watch.md, "The confirmed read"). */
import type { KeyRequest } from "../../support/linearizability.ts";
import { ATOMIC_WORLD, begin, beginAhead, responses, votes } from "./atomic.ts";
import { A, B, C, type Schedule, Z } from "./schedule.ts";
import { confirms, OWNERS, watchWorld, withReaders } from "./watch-stage.ts";

const WORLD = { ...watchWorld(), ...ATOMIC_WORLD };

export const WATCH_ATOMIC_SCHEDULES = [
  {
    // A write of A reaches C after C has promised a term to B. Two owners hold it, and yet it has lost.
    name: "watch-lost-ballot",
    owners: OWNERS,
    world: WORLD,
    play: withReaders(async (stage, watch) => {
      const { traffic, world } = stage;
      await begin(stage);
      traffic.hold(votes(A, B));
      const write = traffic.hold(votes(A, C));
      stage.beginWrite([A]);
      await watch.moment();
      world.crash(A);
      world.boot(A);
      traffic.lose(votes(B, A));
      const promise = traffic.hold(responses(B, C));
      const added = stage.beginAtomic(B, { op: "add", by: 1 });
      await stage.until("C has promised", () => promise.met() > 0);
      write.lift();
      traffic.lose(confirms(B));
      await watch.open({}, C);
      promise.lift();
      await added();
      await watch.marks();
    }),
  },
  {
    // A names a write that loses, and retries it. The key's revision is ahead of all clocks, so both get the next one.
    name: "watch-retried-write",
    owners: OWNERS,
    world: WORLD,
    play: withReaders(async (stage, watch) => {
      const { traffic } = stage;
      await beginAhead(stage);
      await watch.open({}, C);
      watch.silence(B);
      const apart = [votes(A, C), votes(C, A)].map((match) => traffic.lose(match));
      const slow = traffic.hold(votes(A, B));
      const written = stage.beginWrite([A]);
      await watch.moment();
      slow.lift();
      await written();
      await stage.allow();
      for (const rule of apart) rule.lift();
      await watch.marks();
    }),
  },
  {
    // A names a write and crashes. No one else will finish its round, and marks need A.
    name: "watch-abandoned-write",
    owners: OWNERS,
    world: WORLD,
    play: withReaders(async (stage, watch) => {
      const { traffic, world } = stage;
      await begin(stage);
      const alone = traffic.lose(votes(A, B, C));
      stage.beginWrite([A]);
      await watch.moment();
      world.crash(A);
      world.boot(A);
      alone.lift();
      watch.silence(B);
      traffic.lose(responses(C, A));
      await watch.open({}, C);
    }),
  },
  {
    // Refused writes leave promises, ballots and receipts, both before and after the key has a value.
    name: "watch-refused-writes",
    owners: OWNERS,
    world: WORLD,
    play: withReaders(async (stage, watch) => {
      const reader = await watch.open();
      const refuse = async (request: KeyRequest): Promise<void> => {
        reader.onEvent = ({ name }) => {
          if (name !== "sync")
            stage.world.violate("watch-events", `a refused write causes a ${name}`);
        };
        for (const owner of OWNERS) await stage.writeRepeatably(owner, request);
        await watch.marks();
        reader.onEvent = () => undefined;
      };
      await refuse({ op: "take" });
      await begin(stage);
      await watch.marks();
      // Another node has not told the key yet, so it cannot take an event for a repeat.
      reader.connect(Z);
      await watch.marks();
      await refuse({ op: "put", value: "lock", condition: "absent" });
    }),
  },
] as const satisfies readonly Schedule[];
