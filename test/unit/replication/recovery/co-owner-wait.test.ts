/** The copy check of a node that has restarted with `--wait-for-co-owners`. */
import { expect, test } from "bun:test";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import { CO_OWNER_WAIT_LOG_MS, COPY_CHECK_WAIT_MS } from "../../../../src/core/base/limits.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import type { LayoutDocument } from "../../../../src/core/layout/layout.ts";
import type { LogFields } from "../../../../src/env/logger.ts";
import { ActorsSeen } from "../../../../src/replication/recovery/actors-seen.ts";
import { CopyCheck } from "../../../../src/replication/recovery/copy-check.ts";
import { byName } from "../../../support/peer-messages.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";

/** Node 0 of three has restarted, and node 2 is silent. */
function restarted({ copies = 3, waits = true } = {}) {
  const c = new ReplicationCluster(["eu", "eu", "eu"], copies);
  for (const { handlers, store } of c.nodes) {
    Object.assign(handlers, byName(new ActorsSeen(store, c.clock).handlers()));
  }
  const silent: NodeId = c.node(2).id;
  c.drop = (_from, to) => (to === silent ? "refuse" : "deliver");
  const { replication } = c.node(0);
  const logged: [event: string, nodes: unknown][] = [];
  const log = (event: string, fields?: LogFields) => void logged.push([event, fields?.["nodes"]]);
  let layout = replication.membership.layout();
  const r = {
    ...replication,
    env: { ...replication.env, logger: { debug: log, info: log, warn: log, error: log } },
    membership: { ...replication.membership, layout: () => layout },
  };
  const check = new CopyCheck(r, () => undefined, c.clock, waits);
  const stepAfter = async (ms: number): Promise<void> => {
    await c.clock.run(c.clock.monotonicMs() + ms);
    await c.settle(check.step());
  };
  const declareLeaving = (isLost: boolean): void => {
    const leaving = [{ id: silent, successor: null, isLost }];
    const change = { moved: 1, leaving, isPaused: false, round: null };
    layout = compileLayout({ ...(layout?.document as LayoutDocument), change });
  };
  const state = () => [check.isPending, check.blocksWrites, check.awaited];
  return { c, silent, logged, stepAfter, declareLeaving, state };
}

test("a restarted node waits for a silent co-owner without a time limit, until it responds", async () => {
  const { c, silent, stepAfter, state } = restarted();
  expect(state()).toEqual([true, true, null]);
  await stepAfter(3_600_000);
  expect(state()).toEqual([true, true, silent]);
  c.drop = () => "deliver";
  await stepAfter(0);
  expect(state()).toEqual([false, false, null]);
});

test("without the option it acknowledges writes at once, and stops waiting", async () => {
  const { stepAfter, state } = restarted({ waits: false });
  expect(state()).toEqual([true, false, null]);
  await stepAfter(COPY_CHECK_WAIT_MS);
  expect(state()).toEqual([false, false, null]);
});

test("a silent member that shares no shard with it gets only the default time", async () => {
  const { stepAfter, state } = restarted({ copies: 1 });
  await stepAfter(0);
  expect(state()).toEqual([true, true, null]);
  await stepAfter(COPY_CHECK_WAIT_MS);
  expect(state()).toEqual([false, false, null]);
});

test("it waits for a co-owner that is leaving, but not for one that is declared lost", async () => {
  const { silent, stepAfter, declareLeaving, state } = restarted();
  declareLeaving(false);
  await stepAfter(COPY_CHECK_WAIT_MS);
  expect(state()).toEqual([true, true, silent]);
  declareLeaving(true);
  await stepAfter(0);
  expect(state()).toEqual([false, false, null]);
});

test("it logs whom it waits for after the default time, then once a minute, and the end", async () => {
  const { c, silent, logged, stepAfter } = restarted();
  const waiting: (typeof logged)[number] = ["waiting-for-co-owners", silent];
  await stepAfter(0);
  expect(logged).toEqual([]);
  await stepAfter(COPY_CHECK_WAIT_MS);
  await stepAfter(1_000);
  expect(logged).toEqual([waiting]);
  await stepAfter(CO_OWNER_WAIT_LOG_MS);
  c.drop = () => "deliver";
  await stepAfter(0);
  await stepAfter(0);
  expect(logged).toEqual([waiting, waiting, ["co-owner-wait-ended", undefined]]);
});
