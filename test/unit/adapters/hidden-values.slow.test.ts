/** A value beside a newer tombstone reads as deleted and is not listed. Deleting its range must still remove it. */
import { expect } from "bun:test";
import { Keyspace } from "../../../src/adapters/keyspace/keyspace.ts";
import type { GyreClient } from "../../../src/client/client.ts";
import { withCluster } from "./cluster.ts";

const claim = withCluster();

const WAYS: Record<string, (client: GyreClient, prefix: string) => Promise<unknown>> = {
  deleteAll: (client, prefix) => client.deleteAll({ prefix }),
  clear: (client, defaultPrefix) =>
    new Keyspace({ client, namespace: "default" }, { entryPoint: "test", defaultPrefix }).clear(),
};

for (const [name, deleteRange] of Object.entries(WAYS)) {
  claim(`${name} removes a value that a tombstone hides`, async (cluster) => {
    const client = cluster.client(0, { namespace: "default" });
    const prefix = `${name}:`;
    const { context } = await client.put(`${prefix}k`, "seen");
    await client.put(`${prefix}k`, "unseen");
    await client.delete(`${prefix}k`, { context });
    const listed = async (conflict: "latest" | "siblings"): Promise<number> =>
      (await client.listPage({ prefix, conflict })).keys.length;
    expect([await listed("latest"), await listed("siblings")]).toEqual([0, 1]);
    await deleteRange(client, prefix);
    expect(await listed("siblings")).toBe(0);
  });
}
