/**
 * A put is not started after its deadline. Its client has given up, and the write would get the newest stamp and hide
 * what was acknowledged since.
 */
import { describe, expect, test } from "bun:test";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import type { Clock } from "../../../../src/env/clock.ts";
import { Coordinator } from "../../../../src/replication/coordinator.ts";
import { DataGuard } from "../../../../src/replication/data-guard.ts";
import { encodeForward } from "../../../../src/replication/messages/forward-message.ts";
import { PeerService } from "../../../../src/replication/peer-service.ts";
import { byName } from "../../../support/peer-messages.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";

const ID = { idempotencyKey: "0123456789abcdef", bodyDigest: "fedcba9876543210" };

/** Node 0 is stopped for an hour while its first message is under way. */
function stoppedWhileItAsks(fate: "deliver" | "refuse"): ReplicationCluster {
  const c = new ReplicationCluster(["eu", "eu", "eu"]);
  const { clock } = c;
  let stoppedMs = 0;
  const woken: Clock = {
    wallMs: () => clock.wallMs() + stoppedMs,
    monotonicMs: () => clock.monotonicMs() + stoppedMs,
    after: clock.after.bind(clock),
    endOfTurn: clock.endOfTurn.bind(clock),
  };
  Object.assign(c.node(0).replication.env, { clock: woken });
  c.drop = () => {
    stoppedMs = 3_600_000;
    return fate;
  };
  return c;
}

describe("a process that is stopped while it asks others about a put does not carry it out when it wakes", () => {
  const puts = {
    "an Idempotency-Key": ID,
    "a condition": { ifNoneMatch: { any: true } } as const,
  };
  for (const [name, options] of Object.entries(puts)) {
    test(`one with ${name}`, async () => {
      const c = stoppedWhileItAsks("deliver");
      const put = c
        .node(0)
        .coordinator.coordinateForwarded(c.putRequest("k", "late", options), false);
      expect(await c.settle(put)).toMatchObject({ status: "quorum-not-reached", needed: 2 });
      expect(c.nodes.map(({ store }) => store.rows.size)).toEqual([0, 0, 0]);
    });
  }

  test("one that it would have left to another owner", async () => {
    const c = stoppedWhileItAsks("refuse");
    c.clocksOff.add(c.node(0).id);
    expect(await c.put(0, "k", "late")).toMatchObject({ indeterminate: false });
    expect(c.nodes.map(({ store }) => store.rows.size)).toEqual([0, 0, 0]);
  });
});

test("a forwarded put that waits for a layout until its deadline is not started", async () => {
  const c = new ReplicationCluster(["eu", "eu", "eu"]);
  const { id, store, replication } = c.node(1);
  let newest = replication.membership.layout();
  if (newest === undefined) throw new Error("no layout");
  const { document } = newest;
  const next = compileLayout({ ...document, version: document.version + 1 });
  const r = {
    ...replication,
    membership: { ...replication.membership, layout: () => newest },
    refreshLayout: () =>
      new Promise<void>((resolve) => {
        c.clock.after(600, () => {
          newest = next;
          resolve();
        });
      }),
  };
  const { forward } = byName(
    new PeerService(r, new Coordinator(r), new DataGuard(r, () => null)).handlers(),
  );
  const fields = encodeForward(new Uint8Array(16), next.version, c.putRequest("k", "v"), false);
  const context = { from: id, timeoutMs: 500, diesMs: Number.POSITIVE_INFINITY };
  const refusal = await c.failure(forward?.(fields, context));
  expect(refusal).toMatchObject({ outcome: "refused", code: "expired" });
  expect(store.rows.size).toBe(0);
});

test("a put forwarded to a stopped process is not started when it resumes", async () => {
  const c = new ReplicationCluster(["eu", "eu", "eu"]);
  const { id, store, handlers, replication } = c.node(1);
  const layoutVersion = replication.membership.layout()?.version ?? 0;
  const forward = async (ageMs: number): Promise<unknown> => {
    const requestId = new Uint8Array(16).fill(ageMs % 256);
    const fields = encodeForward(requestId, layoutVersion, c.putRequest("k", "v"), false);
    const diesMs = c.clock.monotonicMs() - ageMs + replication.lifeMs;
    return handlers.forward?.(fields, { from: id, timeoutMs: 5_000, diesMs });
  };
  expect(await c.failure(forward(20_000))).toMatchObject({ code: "expired" });
  expect(store.rows.size).toBe(0);
  await c.settle(forward(100));
  expect(store.rows.size).toBe(1);
});
