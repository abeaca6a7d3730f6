import { afterAll, beforeAll, spyOn, test } from "bun:test";
import { createHash } from "node:crypto";
import type { GyreClient } from "../../../src/client/client.ts";
import { worldOf } from "../../../src/client/coordination/algorithm.ts";
import { ClientCluster } from "../../support/client-cluster.ts";

/** Starts three nodes for the calling file. Returns a `test` whose body runs while their virtual time passes. */
export function withCluster() {
  let cluster: ClientCluster;
  let digest: { mockRestore(): void };
  beforeAll(async () => {
    // The real one runs on another thread, and virtual time would not wait for it.
    digest = spyOn(crypto.subtle, "digest").mockImplementation(
      async (name: unknown, data: unknown) =>
        Uint8Array.from(
          createHash(String(name).replace("-", ""))
            .update(data as Uint8Array)
            .digest(),
        ).buffer,
    );
    cluster = await ClientCluster.start();
  });
  afterAll(async () => {
    digest.mockRestore();
    await cluster.stop();
  });
  return (name: string, body: (cluster: ClientCluster) => Promise<void>) =>
    test(name, () => cluster.run(() => body(cluster)));
}

/** Gives a client the nodes' virtual time of day, with which the session store compares a key's expiry. */
export function inTime<Client extends GyreClient>(cluster: ClientCluster, client: Client): Client {
  Object.assign(worldOf(client), { wallMs: () => cluster.nodes.clock.wallMs() });
  return client;
}
