import { afterAll, beforeAll, test } from "bun:test";
import { ClientCluster } from "../support/client-cluster.ts";

/** Starts three nodes for the calling file. Returns a `test` whose body runs while their virtual time passes. */
export function withCluster() {
  let cluster: ClientCluster;
  beforeAll(async () => {
    cluster = await ClientCluster.start();
  });
  afterAll(() => cluster.stop());
  return (name: string, body: (cluster: ClientCluster) => Promise<void>) =>
    test(name, () => cluster.run(() => body(cluster)));
}
