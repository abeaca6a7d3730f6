/** A node whose data directory was rolled back to an older copy detects that before it reuses a dot. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { cpSync, renameSync } from "node:fs";
import { ask, parallel, until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

const SET_BACK = 2;
const KEYS = Array.from({ length: 40 }, (_, index) => `key-${index}`);

const cluster = new ServeCluster({ nodes: 3, regions: ["eu"] });
beforeAll(() => cluster.start());
afterAll(() => cluster.close());

/** Every eighth value is large enough to be stored in a file. */
function textOf(value: string, key: string): string {
  return `${value} of ${key} `.repeat(Number(key.slice(4)) % 8 === 0 ? 50_000 : 1);
}

function putAll(value: string): Promise<void> {
  return parallel(KEYS, 8, async (key) => {
    const url = `${cluster.node(SET_BACK).url}/v1/kv/default/${key}?consistency=all`;
    const { status } = await ask(url, { method: "PUT", body: textOf(value, key) });
    expect(status).toBe(204);
  });
}

function expectAll(value: string): Promise<void> {
  return parallel(KEYS, 8, async (key) => {
    const url = `${cluster.node(SET_BACK).url}/v1/kv/default/${key}?consistency=all`;
    // Compare outside `expect`: printing a diff of a MiB is slow.
    expect((await ask(url)).body.toString() === textOf(value, key)).toBe(true);
  });
}

test("a node on an older copy of its directory exits, starts under a new actor id and loses nothing", async () => {
  const directory = cluster.dataOf(SET_BACK);
  await putAll("first");
  await cluster.node(SET_BACK).stop();
  cpSync(directory, `${directory}-copy`, { recursive: true });
  await cluster.restart(SET_BACK);
  await cluster.untilAllUp();
  await putAll("second");
  await cluster.node(SET_BACK).stop();
  renameSync(directory, `${directory}-newer`);
  renameSync(`${directory}-copy`, directory);

  const copy = await cluster.restartFor(SET_BACK, 0);
  // Its rows may predate a reap, so it exits. The next start moves them to a side table.
  await copy.ended;
  expect(copy.output).toContain("database-is-a-copy");
  await cluster.restart(SET_BACK);
  await cluster.untilAllUp();
  await until("the rebuild to end", async () =>
    cluster.node(SET_BACK).output.includes("doubt-ended") ? true : undefined,
  );
  await expectAll("second");
  await putAll("third");
  await expectAll("third");
});
