/** Schedules in which a next owner lacks an acknowledged write, and must not be read until it has it. */
import { A, B, C, D, RING, type Schedule, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";

/** Gives the round time to switch reads to this node, its only next owner, and then reads there. */
async function readAfterSwitch(stage: Stage, owner: number): Promise<void> {
  await stage.allow(() => stage.phase !== "copying");
  await stage.read([owner]);
}

/** Wipes the node and blocks its transfers, so that it keeps rebuilding. Returns a function that unblocks them. */
async function markRebuilding(stage: Stage, node: number): Promise<() => void> {
  const blocked = stage.traffic.lose(
    ({ kind, from }) => (kind === "scan" || kind === "unitRows") && from === node,
  );
  stage.loseDatabase(node);
  await stage.until("the layout is found", () => !stage.world.node(node).abstains);
  return blocked.lift;
}

export const COPYING_SCHEDULES = [
  {
    // The one owner that stays has missed a write, and cannot copy.
    name: "stayer-lacks",
    owners: [A, B, C],
    async play(stage) {
      await stage.write([A, B]);
      stage.traffic.lose(({ kind }) => kind === "unitRows");
      await stage.beginRound([C]);
      await readAfterSwitch(stage, C);
    },
  },
  {
    // D has no rows, so the record arrives with the list of the shard. Nothing else may bring it.
    name: "empty-newcomer",
    owners: [A],
    async play(stage) {
      await stage.write([A]);
      stage.traffic.lose(({ kind }) => kind === "treePull" || kind === "manyHeldRows");
      await stage.beginRound([D]);
      await stage.expect("reads switch to D", () => stage.phase !== "copying");
      await stage.read([D]);
    },
  },
  {
    // D reaches C, which has missed a write, and B, which has lost it with its database.
    name: "poor-sources",
    owners: [A, B, C],
    async play(stage) {
      await stage.write([A, B]);
      await markRebuilding(stage, B);
      stage.traffic.lose(({ kind, to }) => kind === "unitRows" && to === A);
      await stage.beginRound([D]);
      await readAfterSwitch(stage, D);
    },
  },
  {
    // The source does not know of the round. It acknowledges a write alone after its rows were requested.
    name: "source-behind",
    owners: [A],
    async play(stage) {
      stage.keepStale(A);
      await stage.beginRound([D]);
      await stage.allow();
      await stage.write([A]);
      await readAfterSwitch(stage, D);
    },
  },
  {
    // D copies in a round that is then aborted. It misses a write, and the same round begins again.
    name: "second-try",
    owners: [A],
    async play(stage) {
      await stage.beginRound([D]);
      const copying = stage.stopSteps();
      await stage.allow();
      await stage.call(Z, (control) => control.abort());
      await stage.write([A]);
      stage.traffic.lose(({ kind }) => kind === "unitRows");
      copying.lift();
      await stage.order({ takeIn: true });
      await stage.reach("copying");
      await readAfterSwitch(stage, D);
    },
  },
  {
    // C has copied, and then becomes unreachable but keeps gossiping. A acknowledges a write alone before C is back.
    name: "deaf-newcomer",
    owners: [A],
    // C is no voter, so it cannot drive the round itself. Only the abort for a lost quorum ends the round in time.
    world: { nodes: 4, ring: { ...RING, founders: 4, awayMs: 600_000 } },
    async play(stage) {
      await stage.write([A]);
      await stage.beginRound([A, C]);
      const copying = stage.stopSteps();
      await stage.allow();
      const closed = stage.traffic.lose(({ to }) => to === C);
      copying.lift();
      await stage.expect("the round is aborted", () => stage.phase === "over");
      await stage.allow();
      await stage.write([A]);
      closed.lift();
      await stage.reach("copying");
      await stage.reach("over");
      await stage.read([C, A]);
    },
  },
  {
    // The only next owner loses its database after reads switch to it. The current owners still have everything.
    name: "loss-after-switch",
    owners: [A, B, C],
    async play(stage) {
      await stage.write([A, B, C]);
      await stage.beginRound([B]);
      await stage.reach("switched");
      const switched = stage.stopSteps();
      await stage.allow();
      stage.traffic.lose(({ kind }) => kind === "manyHeldRows" || kind === "unitRows");
      const allowScans = await markRebuilding(stage, B);
      switched.lift();
      await stage.allow();
      allowScans();
      await stage.until("the rebuild ends", () => !stage.world.node(B).rebuilding);
      await stage.read([B]);
    },
  },
  {
    // The new owner loses its database while another next owner is down. The current owners suffice to rebuild it.
    name: "rebuild-beside-crash",
    owners: [A, B, C],
    async play(stage) {
      await stage.write([A, B]);
      await stage.beginRound([B, C, D]);
      await stage.reach("switched");
      stage.world.crash(C);
      stage.loseDatabase(D);
      await stage.expect("the round ends without C", () => stage.phase === "over");
      await stage.read([D, B]);
    },
  },
] as const satisfies readonly Schedule[];
