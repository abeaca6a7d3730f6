/** `If-Match: "missing"`, the condition by which a cache notices a delete during its load. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { MISSING_ETAG } from "../../../../src/core/records/still-missing.ts";
import { ClientCluster } from "../../../support/client-cluster.ts";
import { reasonOf } from "../../../support/client-world.ts";

for (const holdsClusterVersion of [false, true]) {
  describe(holdsClusterVersion ? "before cluster version 9" : "from cluster version 9", () => {
    let cluster: ClientCluster;
    beforeAll(async () => {
      cluster = await ClientCluster.start({ holdsClusterVersion });
    });
    afterAll(() => cluster.stop());

    for (const namespace of ["default", "atomic"]) {
      const taken = holdsClusterVersion && namespace === "default" ? "exists" : "changed";

      test(`a batch at any node judges it in ${namespace}`, () =>
        cluster.run(async () => {
          const other = cluster.client(0, { namespace });
          for (const node of [0, 1, 2]) {
            const client = cluster.client(node, { namespace });
            const key = `k${node}`;
            const outcomeAfter = async (act: () => unknown): Promise<unknown> => {
              const { context } = await client.get(key);
              await act();
              const put = { op: "put", key, text: "1", ifMatch: MISSING_ETAG, context } as const;
              const [result] = await client.batch([put]);
              await other.delete(key);
              return result?.error?.["reason"] ?? result?.status;
            };
            expect([
              await outcomeAfter(() => other.delete(key)),
              await outcomeAfter(() => other.put(key, "2")),
              await outcomeAfter(() => undefined),
            ]).toEqual([holdsClusterVersion ? 204 : "changed", taken, 204]);
          }
        }));

      test(`it needs a context in ${namespace}`, () =>
        cluster.run(async () => {
          const put = cluster.client(0, { namespace }).put("k", "1", { ifMatch: MISSING_ETAG });
          expect(await reasonOf(put)).toMatchObject({ code: "bad_request" });
        }));
    }
  });
}
