/**
 * Reaping relies on old records not being in flight. A node neither forwards nor merges a record that it received long
 * ago, whatever delayed it (a suspended machine, a stopped process).
 */
import { describe, expect, test } from "bun:test";
import { PeerError } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import { Coordinator } from "../../../../src/replication/coordinator.ts";
import { DataGuard } from "../../../../src/replication/data-guard.ts";
import { encodeWrite } from "../../../../src/replication/messages/data-messages.ts";
import { encodeHint } from "../../../../src/replication/messages/hint-messages.ts";
import { PeerService } from "../../../../src/replication/peer-service.ts";
import { dotOf, siblingOf } from "../../../support/arbitraries.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { byName } from "../../../support/peer-messages.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";

const hasher = await createTestHasher();

function recordOf(text: string): CausalRecord {
  const dot = dotOf(9, 1, 1);
  const value = utf8Encode(text);
  const valueHash = hasher.hash64(value);
  const sibling = siblingOf(dot, { value, valueBytes: value.length, valueHash });
  return { context: [dot], siblings: [sibling] };
}

describe("a read repair", () => {
  /** Node 0 is stale, node 1 responds at once and node 2 never, so the repair waits until the read's deadline. */
  async function afterSlowRead(lifeMs: number, sessionLostMs = Number.NEGATIVE_INFINITY) {
    const c = new ReplicationCluster(["eu", "eu", "eu"]);
    const record = recordOf("old");
    c.node(1).store.write(c.key("k"), record, null);
    c.drop = (_from, to, kind) => (to === c.node(2).id && kind === "read" ? "silence" : "deliver");
    const coordinator = new Coordinator({
      ...c.node(0).replication,
      lifeMs,
      sessionLostMs: () => sessionLostMs,
    });
    await c.settle(
      Promise.resolve(
        coordinator.get({
          key: c.key("k"),
          namespace: c.namespace,
          consistency: { level: "all" },
          sloppy: false,
          conflict: "majority",
          timeoutMs: 1_000,
          session: null,
        }),
      ),
    );
    await c.settle(coordinator.idle());
    const { counters } = c.node(0).replication;
    return {
      repaired: c.node(0).store.read(c.key("k")).state === "record",
      dropped: counters.readRepairsDropped,
    };
  }

  test("that had to wait is sent while its data is recent", async () => {
    expect(await afterSlowRead(60_000)).toEqual({ repaired: true, dropped: 0 });
  });

  test("is dropped when its read began more than D ago", async () => {
    expect(await afterSlowRead(500)).toEqual({ repaired: false, dropped: 1 });
  });

  test("is dropped after a session loss, the only sign that a paused machine's clocks stood still", async () => {
    expect(await afterSlowRead(60_000, 500)).toEqual({ repaired: false, dropped: 1 });
  });
});

describe("a record that waited here for a layout", () => {
  for (const kind of ["write", "hint"] as const) {
    test(`is not merged as a ${kind} when its message has expired meanwhile`, async () => {
      const c = new ReplicationCluster(["eu", "eu", "eu", "eu"], 3);
      const layout = c.node(0).replication.membership.layout();
      if (layout === undefined) throw new Error("no layout");
      const owners = layout.owners("default", (c.key("k").hash.hi >>> 28) as never).all;
      const at = c.nodes.find(({ id }) => owners.includes(id) === (kind === "write"));
      if (at === undefined) throw new Error("nobody to ask");
      let newest = layout;
      let waitMs = 0;
      const r = {
        ...at.replication,
        membership: {
          ...at.replication.membership,
          layout: () => newest,
        },
        // The fetch of the newer layout takes a while.
        refreshLayout: () =>
          new Promise<void>((resolve) => {
            c.clock.after(waitMs, () => {
              const { document } = newest;
              newest = compileLayout({ ...document, version: document.version + 1 });
              resolve();
            });
          }),
      };
      const { handlers } = at;
      const service = new PeerService(r, new Coordinator(r), new DataGuard(r, () => null));
      Object.assign(handlers, byName(service.handlers()));
      const send = (text: string) => {
        const key = c.key("k");
        const write = encodeWrite(newest.version + 1, key, recordOf(text));
        const fields = kind === "write" ? write : encodeHint(write, owners[0] as never, 2);
        const diesMs = c.clock.monotonicMs() + 1_000;
        const context = { from: c.node(0).id, timeoutMs: 5_000, diesMs };
        return c.settle(Promise.resolve(handlers[kind]?.(fields, context)));
      };
      waitMs = 1_001;
      const late = await send("late").catch((error: unknown) => error);
      expect(late instanceof PeerError ? [late.outcome, late.code] : late).toEqual([
        "refused",
        "expired",
      ]);
      expect([at.store.rows.size, at.store.sideTableUsage().size]).toEqual([0, 0]);
      waitMs = 900;
      await send("soon");
      expect(at.store.rows.size + at.store.sideTableUsage().size).toBe(1);
    });
  }
});
