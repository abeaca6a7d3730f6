import { expect, test } from "bun:test";
import type { ActorId, NodeId } from "../../../src/core/base/ids.ts";
import type { Dispatcher } from "../../../src/replication/watch/dispatcher.ts";
import { type Dependant, Follower } from "../../../src/replication/watch/follower.ts";
import { type HubParts, WATCH_LIMITS } from "../../../src/replication/watch/hub-parts.ts";
import { Subscriptions } from "../../../src/replication/watch/subscriptions.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";

test("a follower that is stopped between the pages of a round keeps its position", async () => {
  const clock = new VirtualClock();
  const database = "database" as ActorId;
  const key = { id: "1/a", namespace: 1, bytes: new Uint8Array([97]) };
  const page = { database, waitedMs: 0, nextExpiryMs: Number.POSITIVE_INFINITY };
  const pages = [
    { ...page, sequence: 1, rows: [], last: null },
    { ...page, sequence: 3, rows: [{ key, head: null }], last: key },
  ];
  const hub = {
    clock,
    idLifeMs: 60_000,
    limits: WATCH_LIMITS,
    owners: () => ({ layout: { version: 1 }, step: 0 }),
    sources: { changes: async () => pages.shift() ?? null },
  } as unknown as HubParts;
  const dispatcher = {
    polledRows: { start: () => null },
    dispatch: async () => {
      follower.stop();
      return true;
    },
  } as unknown as Dispatcher;
  const source = "ab".repeat(16) as NodeId;
  const subscriptions = new Subscriptions<Dependant>(1);
  const follower: Follower = new Follower({ ...hub, subscriptions, dispatcher }, source);
  await clock.run(1_000);
  expect(pages).toEqual([]);
  expect(follower.position).toEqual({ database, sequence: 1 });
});
