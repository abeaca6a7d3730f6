/** Sliding limiters of 0.5.0 and of today share a key, before, during and after an upgrade of the nodes. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type { GyreError } from "../../src/client/client.ts";
import {
  type Library,
  releasedLibrary,
  TODAYS_LIBRARY,
} from "../campaigns/chaos/atomic/library.ts";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { RELEASE_0_5, takeReleased } from "../support/harness/released-program.ts";
import { until } from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";

const released = takeReleased(RELEASE_0_5);
afterAll(() => released?.remove());

const LIMIT = 6;
const EXACT = Array.from({ length: LIMIT }, (_, i) => i);

describe.skipIf(released === null)("sliding limiters of 0.5.0 and of today share a limit", () => {
  let cluster: ServeCluster;
  let old: Library;
  let upgraded = 0;
  const clientOf = ({ createClient }: Library, node: number) =>
    createClient({ endpoints: cluster.node(node).url, namespace: "exact", timeoutMs: 50_000 });

  /** What remained after each allowed call. Each library calls through each node. */
  async function burst(key: string): Promise<number[]> {
    const calls = Array.from({ length: LIMIT + 2 }, (_, i) => {
      const library = i % 4 < 2 ? old : TODAYS_LIBRARY;
      const options = { algorithm: "sliding", limit: LIMIT, windowSeconds: 3600 } as const;
      return library.createRateLimiter(clientOf(library, i % 2), options).limit(key);
    });
    const allowed = (await Promise.all(calls)).filter((result) => result.allowed);
    return allowed.map(({ remaining }) => remaining).sort((a, b) => a - b);
  }

  function addAt(node: number): Promise<string> {
    const added = clientOf(TODAYS_LIBRARY, node).add("probe", 1, { windowMs: 1_000 });
    return added.then(
      () => "added",
      (error: GyreError) => error.code,
    );
  }

  async function upgradeNext(): Promise<void> {
    await cluster.node(upgraded).stop();
    await cluster.restart(upgraded++);
    await cluster.untilAllUp();
  }

  beforeAll(async () => {
    old = releasedLibrary(released?.root ?? "");
    cluster = new ServeCluster({
      nodes: 2,
      regions: ["eu"],
      flags: ["--durability", "process"],
      program: (index) =>
        index < upgraded ? gyreCommand(E2E_RUNTIME) : (released?.command(E2E_RUNTIME) ?? []),
    });
    await cluster.start();
    await clientOf(old, 0).ensureNamespace("exact", { kind: "atomic" });
  });
  afterAll(() => cluster.close());

  test("on nodes of 0.5.0", async () => {
    expect(await burst("before")).toEqual(EXACT);
  });

  test("while one of two nodes is upgraded", async () => {
    await upgradeNext();
    expect([await addAt(0), await addAt(1)]).toEqual(["members_too_old", "bad_request"]);
    expect(await burst("during")).toEqual(EXACT);
  });

  test("once both are upgraded", async () => {
    await upgradeNext();
    for (const node of [0, 1])
      await until("an add", async () => (await addAt(node)) === "added" || undefined);
    expect(await burst("after")).toEqual(EXACT);
    expect(await burst("during")).toEqual([]);
  });
});
