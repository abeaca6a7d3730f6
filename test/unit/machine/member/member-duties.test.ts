import { expect, test } from "bun:test";
import { type DutyParts, startDuties } from "../../../../src/machine/member/member-duties.ts";
import type { MemberReport } from "../../../../src/program/platform/supervision.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";

const SURPLUS = { index: 1, cores: 1, isLeaving: true };
const REFUSED = { status: "refused", reason: "no room" } as const;

function start(place: DutyParts["place"], given: Partial<DutyParts["node"]["supervised"]>) {
  const clock = new VirtualClock();
  const reports: MemberReport[] = [];
  const logged: string[] = [];
  const log = (event: string): void => void logged.push(event);
  const tooOld = Promise.withResolvers<string>();
  const removal = Promise.withResolvers<void>();
  const supervised: DutyParts["node"]["supervised"] = {
    whyNotAddMembers: () => null,
    orderLeave: () => Promise.reject(new Error("Only a surplus member may order its leave")),
    labelInLayout: () => undefined,
    isStaying: () => false,
    isDrained: () => true,
    ...given,
  };
  startDuties({
    node: { supervised, removed: removal.promise, clusterTooOld: tooOld.promise },
    place,
    clock,
    logger: { debug: log, info: log, warn: log, error: log },
    report: (report) => void reports.push(report),
  });
  return { clock, reports, logged, remove: removal.resolve };
}

test("new members are allowed once the node has found its cluster, and a long wait is logged once", async () => {
  const { clock, reports, logged } = start(
    { index: 0, cores: 2, isLeaving: false },
    { whyNotAddMembers: () => (clock.monotonicMs() >= 40_000 ? null : "no cluster") },
  );
  await clock.run(39_000);
  expect(reports).toEqual([]);
  await clock.run(60_000);
  expect(reports).toEqual([{ kind: "stripes-allowed" }]);
  expect(logged).toEqual(["cores-waiting"]);
});

test("a leave that is refused at once is reported", async () => {
  const { clock, reports } = start(SURPLUS, { orderLeave: () => Promise.resolve(REFUSED) });
  await clock.run(60_000);
  expect(reports).toEqual([{ kind: "leave-refused", reason: "no room" }]);
});

test("a leave that was ordered outlasts a later refusal, and tells whether it has drained", async () => {
  let orders = 0;
  const { clock, reports, remove } = start(SURPLUS, {
    orderLeave: () => Promise.resolve(orders++ === 0 ? { status: "ordered" } : REFUSED),
    isDrained: () => false,
  });
  await clock.run(10_000);
  remove();
  await clock.run(10_001);
  expect(reports).toEqual([{ kind: "removed", isDrained: false }]);
});

test.each([true, false])("a member that is wanted again stays: %p", async (isStaying) => {
  const { clock, reports, logged } = start(
    { ...SURPLUS, cores: 2 },
    { isStaying: () => isStaying },
  );
  await clock.run(60_000);
  expect([reports.some(({ kind }) => kind === "stays"), logged]).toEqual([isStaying, []]);
});

test("a member tells its supervisor the label that the layout has for it", async () => {
  const place = { index: 0, cores: 2, isLeaving: false };
  const { clock, reports } = start(place, { labelInLayout: () => "db1" });
  await clock.run(100);
  expect(reports).toEqual([{ kind: "stripes-allowed", label: "db1" }]);
});
