/** Schedules in which gets and puts race with the steps of a rebalance round, or with each other. */
import { QUOTA_POLL_MS } from "../../../src/core/base/limits.ts";
import { setQuotas } from "../quotas.ts";
import { STRICT_READ } from "../terms.ts";
import { A, B, C, D, type Schedule, Z } from "./schedule.ts";
import { isShardCopy } from "./traffic.ts";

export const REQUEST_SCHEDULES = [
  {
    // A is two steps behind and B one. Both have missed a write, and both layouts name the same two owner sets.
    name: "two-behind",
    owners: [A, B, C],
    async play(stage) {
      await stage.beginRound([B, C, D]);
      stage.keepStale(A);
      await stage.reach("switched");
      stage.keepStale(B);
      await stage.reach("over");
      await stage.write([C, D]);
      await stage.read([A, B]);
    },
  },
  {
    // A get outlives two rounds. B responds before the shard returns to it. C, which missed everything, responds after.
    name: "there-and-back",
    owners: [A, B, C],
    // Longer than the rounds take, and shorter than the 20 s that healing waits for a response.
    world: { requestTimeoutMs: 18_000 },
    async play(stage) {
      const { traffic, world } = stage;
      traffic.lose(({ kind }) => kind === "manyHeldRows");
      const behind = stage.keepStale(B);
      await stage.move([A, C, D]);
      await stage.write([A, D]);
      traffic.hold(({ kind, to }) => kind === "read" && to === A);
      const slow = traffic.hold(({ kind, to }) => kind === "read" && to === C);
      const answered = stage.beginRead(B);
      await stage.until("B asks C", () => slow.met() > 0);
      const away = stage.cutOff(C);
      behind.lift();
      await stage.move([A, B, C]);
      away.lift();
      await stage.until("C knows", () => world.ring?.versionOf(C) === stage.layout.version);
      slow.lift();
      if (!(await answered())) throw new Error("The get did not outlive the rounds");
    },
  },
  {
    // In each step a put reaches a majority of one set only, and a get asks a majority of the other.
    name: "one-set-only",
    owners: [A, B, C],
    async play(stage) {
      await stage.beginRound([B, C, D]);
      const copying = stage.stopSteps();
      await stage.allow();
      await stage.tryWrite([C, D]);
      await stage.read([A, B]);
      await stage.tryWrite([A, B]);
      stage.keepStale(A);
      stage.keepStale(B);
      copying.lift();
      await stage.reach("switched");
      await stage.read([C, D]);
      await stage.allow(() => stage.phase === "over");
      await stage.tryWrite([C, D]);
      await stage.read([A, B]);
    },
  },
  {
    // From one copy to three: A alone is a majority of the current owners, but not of the next ones.
    name: "more-copies",
    owners: [A],
    async play(stage) {
      await stage.beginRound([A, B, C]);
      const copying = stage.stopSteps();
      await stage.allow();
      await stage.tryWrite([A]);
      copying.lift();
      await stage.reach("switched");
      await stage.read([B, C]);
    },
  },
  {
    // B acknowledges, loses its database, and rebuilds from owners that lack the write. Only then does a third ack
    // arrive.
    name: "late-ack",
    owners: [Z, A, B, C, D],
    world: { requestTimeoutMs: 18_000 },
    async play(stage) {
      const slow = stage.traffic.hold(({ kind, to }) => kind === "write" && to === C);
      const answered = stage.beginWrite([A, B, C]);
      await stage.until("B has the write", () => stage.hasRow(B));
      stage.traffic.lose(({ kind, to }) => (kind === "scan" || isShardCopy(kind)) && to === A);
      stage.loseDatabase(B);
      await stage.until("the rebuild ends", () => !stage.world.node(B).rebuilding);
      slow.lift();
      await answered();
      await stage.read([B, D, Z]);
    },
  },
  {
    // The operator aborts a rebalance after reads have switched, and the new owner does not learn of it.
    name: "late-abort",
    owners: [A],
    async play(stage) {
      await stage.beginRound([D]);
      await stage.reach("switched");
      stage.stopSteps();
      stage.keepStale(D);
      await stage.call(Z, (control) => control.abort());
      await stage.tryWrite([A]);
      await stage.read([D]);
    },
  },
  {
    // Z is forced to continue alone. The others are alive after all, and A sends it a request under the old layout.
    name: "forced",
    owners: [Z, A, B],
    world: { nodes: 3 },
    async play(stage) {
      stage.keepStale(A);
      const alone = stage.cutOff(Z);
      await stage.call(Z, (control) => control.force([]));
      await stage.until("the layout is forced", () => stage.layout.generation > 0);
      alone.lift();
      await stage.tryWrite([A, Z]);
    },
  },
  {
    // An owner and its whole region are unreachable. Nodes in other regions could accept its hint.
    name: "region-away",
    owners: [A, B, C],
    async play(stage) {
      await stage.tryWrite([A, B], "w=3&sloppy=true");
    },
  },
  {
    // Above a quota, a put misses its quorum, and a shorter value replaces it before its retry.
    name: "retry-above-quota",
    owners: [A, B, C],
    async play(stage) {
      await stage.write([A, B, C], STRICT_READ, "put", { bytes: 200 });
      await setQuotas(stage.world, 1);
      await stage.allow(undefined, 5 * QUOTA_POLL_MS);
      const retried = stage.beginWrite([A, B], "w=3&sloppy=false", "put", {
        bytes: 200,
        repeats: true,
      });
      await stage.until("the put is stored", () => stage.key.mintsOf.size === 2);
      await stage.write([A, B], STRICT_READ, "put", { bytes: 100 });
      await retried();
      await setQuotas(stage.world, null);
    },
  },
] as const satisfies readonly Schedule[];
