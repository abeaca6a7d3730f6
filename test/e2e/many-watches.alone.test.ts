/** Bun limits the requests of a process, and each watch holds one. On a real node. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { createClient } from "../../src/client/client.ts";
import { commandOf } from "../support/harness/dev-cluster.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import type { WatchesReport } from "./support/many-watches-child.ts";

const CHILD = `${import.meta.dirname}/support/many-watches-child.ts`;
const VARIABLE = "BUN_CONFIG_MAX_HTTP_REQUESTS";
const CHILD_TIMEOUT_MS = 150_000;

let cluster: ServeCluster;

beforeAll(async () => {
  cluster = new ServeCluster({ nodes: 1, regions: ["eu"], flags: ["--durability", "process"] });
  await cluster.start();
  await createClient({ endpoints: cluster.node(0).url }).createNamespace("atomic", {
    kind: "atomic",
  });
});
afterAll(() => cluster.close());

test.each([
  [240, "by default", undefined],
  [304, "with a limit of 320", "320"],
] as const)(
  "Bun takes %d watches %s, which block no call and cost no lock, and refuses the next",
  async (opened, _how, limit) => {
    const [program, ...args] = commandOf("bun", CHILD);
    const { stdout } = await promisify(execFile)(program, [...args, cluster.node(0).url], {
      env: { ...process.env, DO_NOT_TRACK: "1", [VARIABLE]: limit },
      timeout: CHILD_TIMEOUT_MS,
    });
    const { refusals, ...report }: WatchesReport = JSON.parse(stdout);
    expect(report).toEqual({
      opened,
      served: 1_000,
      wasLockHeld: true,
      reopened: { nothing: 0, return: 1, refusedKeys: 2, mirror: 2, keys: 2, abort: 1 },
    });
    expect(refusals).toHaveLength(4);
    for (const refusal of refusals)
      expect(refusal).toMatch(new RegExp(`^RangeError: .*${VARIABLE}`));
  },
);
