import { describe, expect } from "bun:test";
import { createSecondaryStorage } from "../../src/adapters/better-auth.ts";
import { withCluster } from "./cluster.ts";

const claim = withCluster();

describe("better-auth's storage", () => {
  claim("gives a one-time token to one caller", async (cluster) => {
    const on = (node: number) => createSecondaryStorage({ client: cluster.client(node) });
    await on(0).set("token", "secret", 60);
    const got = await Promise.all([0, 1, 2].map((node) => on(node).getAndDelete("token")));
    expect(got.sort()).toEqual([null, null, "secret"]);
  });

  claim("does not extend a counter's window", async (cluster) => {
    const storage = createSecondaryStorage({ client: cluster.client() });
    for (const count of [1, 2, 1]) {
      expect(await storage.increment("hits", 3)).toBe(count);
      await cluster.sleep(2_000);
    }
  });
});
