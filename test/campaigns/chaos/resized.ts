/** A node leaves the ring and rejoins empty under a new identity. A third node may be killed meanwhile. */
import { until } from "../../support/harness/requests.ts";
import { changeOf, orderRing } from "../../support/harness/ring-orders.ts";
import { NODES } from "./chaos-cluster.ts";
import type { Strike } from "./strike.ts";

/** Allows for a rebalance round and the handover of its orphaned rows. */
const GONE_WITHIN_MS = 300_000;

export async function resized({ cluster, random, note, wait }: Strike): Promise<void> {
  // The first node has no join addresses, so after a wipe it would create a new cluster.
  const leaver = cluster.node(1 + Math.floor(random() * (NODES - 1)));
  const [witness, other] = cluster.nodes.filter((node) => node !== leaver);
  if (witness === undefined || other === undefined) return;
  const id = await cluster.idOf(leaver);
  // An earlier nemesis may have left a supervisor, which would restart it.
  leaver.supervise(false);
  note(`${leaver.number} leaves`);
  await orderRing(witness.url, { leave: [id] });
  if (random() < 0.5) {
    await wait(1_000);
    note(`kill -9 ${other.number} meanwhile`);
    await other.kill();
    await wait(2_000);
    other.start();
    await other.ready();
  }
  await until(
    `node ${leaver.number} to leave`,
    () => (leaver.isRunning ? undefined : true),
    GONE_WITHIN_MS,
  );
  leaver.empty();
  leaver.start();
  note(`${leaver.number} is back, as a new node`);
  await until(`node ${leaver.number} to wait`, async () =>
    (await changeOf(witness.url)).newcomers.length > 0 ? true : undefined,
  );
  await orderRing(witness.url, { join: true });
  await leaver.ready();
}
