/** Schedules in which a next owner lacks an acknowledged write, and must not be read until it has it. */
import { ROW_RUN } from "../../../src/replication/transfer/row-run.ts";
import { STRICT_READ } from "../terms.ts";
import { A, B, C, D, RING, type Schedule, WORKLOAD, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";
import { isShardCopy, type Message } from "./traffic.ts";

/** Gives the round time to switch reads to this node, its only next owner, and then reads there. */
async function readAfterSwitch(stage: Stage, owner: number): Promise<void> {
  await stage.allow(() => stage.phase !== "copying");
  await stage.read([owner]);
}

/** Wipes the node and blocks its transfers, so that it keeps rebuilding. Returns a function that unblocks them. */
async function markRebuilding(stage: Stage, node: number): Promise<() => void> {
  const blocked = stage.traffic.lose(
    ({ kind, from }) => (kind === "scan" || isShardCopy(kind)) && from === node,
  );
  stage.loseDatabase(node);
  await stage.until("the layout is found", () => !stage.world.node(node).abstains);
  return blocked.lift;
}

/** Enough keys for a pass of several pages. */
const MANY_KEYS = { workload: { ...WORKLOAD, keys: 16 } };

async function writeAll(
  stage: Stage,
  nodes: readonly [number, ...number[]],
  kind: "put" | "delete" = "put",
): Promise<void> {
  for (const key of stage.world.ledger.keys.values())
    await stage.write(nodes, STRICT_READ, kind, { key });
}

function rowsAt({ world }: Stage, node: number): number {
  return [...world.ledger.keys.values()].filter((key) => world.node(node).rowOf(key)).length;
}

/** A request for any page of a pass but the first, or its response. */
function isLaterPage({ kind, fields }: Message): boolean {
  return (
    kind === "rowRun" &&
    ROW_RUN.request.decode(fields, null as never, null as never).start.namespace > 0
  );
}

export const COPYING_SCHEDULES = [
  {
    // The connection breaks in the middle of a pass.
    name: "broken-pass",
    owners: [A],
    world: MANY_KEYS,
    async play(stage) {
      await writeAll(stage, [A]);
      const broken = stage.traffic.lose((one) => isLaterPage(one) && one.response !== null);
      await stage.beginRound([D]);
      await stage.until("a page is lost", () => broken.met() > 0);
      broken.lift();
      await stage.expect("the round ends", () => stage.phase === "over");
    },
  },
  {
    // B loses its database in the middle of D's pass. The only other source that D reaches has missed all writes.
    name: "loss-in-mid-pass",
    owners: [A, B, C],
    world: MANY_KEYS,
    async play(stage) {
      await writeAll(stage, [A, B]);
      stage.traffic.lose(({ kind, to }) => isShardCopy(kind) && to === A);
      const broken = stage.traffic.lose(isLaterPage);
      const unlisted = stage.traffic.lose(({ kind }) => kind === "unitRows");
      await stage.beginRound([D]);
      await stage.until("the pass has begun", () => broken.met() > 0);
      await markRebuilding(stage, B);
      broken.lift();
      unlisted.lift();
      await readAfterSwitch(stage, D);
    },
  },
  {
    // C catches up. Pages wait there for its rate limit, while their keys are deleted and reaped.
    name: "late-page",
    owners: [A, B, C],
    world: {
      ...MANY_KEYS,
      repairBytesPerSecond: 4_000,
      requestTimeoutMs: 400,
      reaping: { messageLifeMs: 500, graceMs: 500, contextEntriesMax: 64 },
    },
    async play(stage) {
      for (const key of stage.world.ledger.keys.values())
        await stage.write([A, B], STRICT_READ, "put", { key, bytes: 8_000 });
      const late = stage.traffic.hold((one) => isLaterPage(one) && one.response !== null);
      stage.traffic.lose(({ kind, from }) => kind === "treeRoots" && from !== C);
      stage.noAntiEntropy.lift();
      await stage.until("pages are under way", () => late.met() > 0);
      late.lift();
      await writeAll(stage, [A, B, C], "delete");
      await stage.until("the tombstones are reaped", () => rowsAt(stage, C) === 0);
      await stage.allow();
    },
  },
  {
    // The one owner that stays has missed a write, and cannot copy.
    name: "stayer-lacks",
    owners: [A, B, C],
    async play(stage) {
      await stage.write([A, B]);
      stage.traffic.lose(({ kind }) => isShardCopy(kind));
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
      stage.traffic.lose(({ kind, to }) => isShardCopy(kind) && to === A);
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
      stage.traffic.lose(({ kind }) => isShardCopy(kind));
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
      stage.traffic.lose(({ kind }) => kind === "manyHeldRows");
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
