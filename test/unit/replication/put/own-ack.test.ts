/** A coordinator counts itself only if it still holds the write at that moment. */
import { describe, expect, test } from "bun:test";
import { type MessageHandler, PeerError } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { recoveryWorker } from "../../../../src/replication/recovery/recovery.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";

const STRICT = { sloppy: false } as const;

describe("a put that is sent again under a newer layout", () => {
  // Five copies, W = 3. The coordinator's row is corrupted before the others get the write, so its rebuild ends without
  // it. Then a namespace is created and two of them take the write. The lost row must not count as the third copy.
  test("counts its coordinator only if that still holds it", async () => {
    const cluster = new ReplicationCluster(["r1", "r2", "r3", "r4", "r5"], 5);
    const [a, b, e] = [cluster.node(0), cluster.node(1), cluster.node(4)];
    let refuse = (): void => undefined;
    const refused = new Promise<void>((resolve) => {
      refuse = resolve;
    });
    let isFirst = true;
    const write = e.handlers.write as MessageHandler;
    Object.assign(e.handlers, {
      write: async (...args: Parameters<MessageHandler>) => {
        if (!isFirst) return write(...args);
        isFirst = false;
        await refused;
        throw new PeerError("refused", "stale_layout", "a namespace was created");
      },
    });
    const reached = new Set([e.id]);
    cluster.drop = (_from, to, kind) =>
      kind === "write" && !reached.has(to) ? "silence" : "deliver";
    const put = a.coordinator.put(cluster.putRequest("k", "v", STRICT));
    await cluster.clock.runUntil(() => !isFirst, 1_000, "the write on its way");

    a.store.unreadable.add(cluster.key("k").id);
    a.replication.rebuild.noteUnreadable(cluster.key("k"));
    await cluster.settle(recoveryWorker(a.replication).step());
    expect(a.replication.rebuild.anyRow).toBe(false);
    expect(a.store.rows.size).toBe(0);

    reached.add(b.id);
    refuse();
    expect(await cluster.settle(put)).toMatchObject({ status: "ok", acks: { primary: 3 } });
    cluster.drop = (_from, to) => (reached.has(to) ? "refuse" : "deliver");
    const found = await cluster.get(0, "k", STRICT);
    expect(found.status === "ok" && found.chosen).toHaveLength(1);
  });
});
