/** Schedules about orphaned rows and leaving nodes. */
import { decodeLayout } from "../../../src/cluster/layout/layout-codec.ts";
import { A, B, C, D, type Schedule, Z } from "./schedule.ts";
import { ownedBy, type Stage } from "./stage.ts";
import { isShardCopy, type Rule } from "./traffic.ts";

const ALONE = "w=1&sloppy=false";
const REAPING = { messageLifeMs: 2_000, graceMs: 4_000, contextEntriesMax: 64 };

/** Delays the layout that removes a leaving node: it is proposed, but the other voters do not accept it yet. */
function holdRemoval(stage: Stage): Rule {
  return stage.traffic.hold(
    ({ kind, fields }) =>
      kind === "accept" && decodeLayout(fields[4] as Uint8Array).removed.length > 0,
  );
}

export const LEAVING_SCHEDULES = [
  {
    // A leaving node has the only copy of a write. No node copies from it, and for a while it cannot hand over.
    name: "only-copy",
    owners: [A, B, C],
    async play(stage) {
      await stage.write([A], ALONE);
      stage.traffic.lose(
        ({ kind, to }) => kind === "manyHeldRows" || (isShardCopy(kind) && to === A),
      );
      await stage.order({ ...ownedBy([B, C, D]), leave: [stage.world.node(A).id] });
      await stage.reach("copying");
      await stage.reach("over");
      await stage.allow();
    },
  },
  {
    // D hands over rows copied in an aborted round. The response arrives after D has become the owner after all.
    name: "shard-returns",
    owners: [A],
    async play(stage) {
      await stage.write([A]);
      await stage.beginRound([D]);
      const copying = stage.stopSteps();
      await stage.until("D has copied", () => stage.hasRow(D));
      const late = stage.traffic.hold(
        ({ kind, response }) => kind === "manyHeldRows" && response !== null,
      );
      await stage.call(Z, (control) => control.abort());
      await stage.until("A says that it holds the row", () => late.met() > 0);
      copying.lift();
      await stage.order({ takeIn: true });
      await stage.reach("switched");
      late.lift();
      await stage.allow(undefined, 0);
      await stage.read([D]);
    },
  },
  {
    // A reports that it is empty, under a layout in which it is still an owner. Then it accepts a write.
    name: "leaver-behind",
    owners: [A, B, C],
    async play(stage) {
      stage.keepStale(A);
      const removal = holdRemoval(stage);
      await stage.order({ ...ownedBy([B, C, D]), leave: [stage.world.node(A).id] });
      await stage.reach("copying");
      await stage.reach("over");
      await stage.allow(() => removal.met() > 0);
      await stage.write([A], ALONE);
      removal.lift();
      await stage.allow();
    },
  },
  {
    // A put needs a fallback, and the only node that is not an owner has just reported that it is empty.
    name: "parting-hint",
    owners: null,
    world: { nodes: 4, regions: 1, copies: 3 },
    async play(stage) {
      const removal = holdRemoval(stage);
      await stage.order({ leave: [stage.world.node(C).id] });
      await stage.until("C may go", () => removal.met() > 0);
      await stage.tryWrite([A], "w=2&sloppy=true");
      removal.lift();
      await stage.allow();
    },
  },
  {
    // The new owners try to reap a tombstone while the old owner still has the value.
    name: "orphaned-value",
    owners: [A],
    world: { nodes: 3, reaping: REAPING },
    async play(stage) {
      await stage.write([A]);
      const kept = stage.traffic.lose(({ kind }) => kind === "manyHeldRows");
      await stage.move([Z, B]);
      await stage.write([B, Z], "w=2&sloppy=false", "delete");
      await stage.allow(undefined, REAPING.graceMs + 8 * REAPING.messageLifeMs);
      kept.lift();
      await stage.expect("the tombstone is reaped", () => !stage.hasRow(B));
    },
  },
] as const satisfies readonly Schedule[];
