import { expect, test } from "bun:test";
import type { ActorId, NodeId } from "../../../../src/core/base/ids.ts";
import type { ChangesQuestion } from "../../../../src/replication/watch/changes-message.ts";
import type { Dispatcher } from "../../../../src/replication/watch/dispatcher.ts";
import { type Dependant, Follower } from "../../../../src/replication/watch/follower.ts";
import { type HubParts, WATCH_LIMITS } from "../../../../src/replication/watch/hub-parts.ts";
import { Subscriptions } from "../../../../src/replication/watch/subscriptions.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";

const database = "database" as ActorId;
const key = { id: "1/a", namespace: 1, bytes: new Uint8Array([97]) };
const page = { database, waitedMs: 0, nextExpiryMs: Number.POSITIVE_INFINITY };
const FIRST_PAGES = [
  { ...page, sequence: 1, rows: [], last: null },
  { ...page, sequence: 3, rows: [{ key, head: null }], last: key },
];

/** The source sends these pages, with null for a failure, and is silent afterwards. */
function start(pages: (object | null)[], onKey: (follower: Follower) => void = () => undefined) {
  const clock = new VirtualClock();
  const asked: ChangesQuestion[] = [];
  const changes = async (_: NodeId, question: ChangesQuestion): Promise<object | null> => {
    asked.push(question);
    return pages.shift() ?? null;
  };
  const hub = {
    clock,
    idLifeMs: 60_000,
    limits: WATCH_LIMITS,
    owners: () => ({ layout: { version: 1 }, step: 0 }),
    sources: { changes },
  } as unknown as HubParts;
  const dispatcher = {
    polledRows: { start: () => null },
    dispatch: async () => {
      onKey(follower);
      return true;
    },
  } as unknown as Dispatcher;
  const source = "ab".repeat(16) as NodeId;
  const subscriptions = new Subscriptions<Dependant>(1);
  const follower: Follower = new Follower({ ...hub, subscriptions, dispatcher }, source);
  return { clock, follower, asked };
}

test("a follower that is stopped between the pages of a round keeps its position", async () => {
  const pages = [...FIRST_PAGES];
  const { clock, follower } = start(pages, (one) => one.stop());
  await clock.run(1_000);
  expect(pages).toEqual([]);
  expect(follower.position).toEqual({ database, sequence: 1 });
});

test("a follower repeats a later page that has failed, not the whole round", async () => {
  const last = { ...page, sequence: 4, rows: [], last: null };
  const { clock, follower, asked } = start([...FIRST_PAGES, null, null, last]);
  await clock.run(1_000);
  expect(asked.slice(2, 5).map(({ afterKey }) => afterKey)).toEqual([key, key, key]);
  expect(follower.position).toEqual({ database, sequence: 3 });
});

test("a follower gives a round up after 10 s at one page, and keeps its position", async () => {
  const { clock, follower } = start([...FIRST_PAGES]);
  await clock.run(9_900);
  expect(follower.state).toBe("responding");
  await clock.run(10_300);
  expect([follower.state, follower.position]).toEqual(["silent", { database, sequence: 1 }]);
});
