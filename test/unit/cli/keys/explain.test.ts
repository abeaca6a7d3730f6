import { expect, test } from "bun:test";
import { createFakePlatform } from "../../../support/cli-platform.ts";
import { ORIGIN } from "../../../support/http-world.ts";

const WRITTEN = 1_767_225_600_000_000;
const VALUE = { dot: "a:1:1", stamp: WRITTEN, bytes: 5, deleted: false };
const OTHER = { ...VALUE, dot: "b:1:1" };
const TOMBSTONE = { ...VALUE, dot: "a:1:2", bytes: 0, deleted: true };

async function explained(...held: (readonly object[] | null)[]): Promise<readonly string[]> {
  const platform = createFakePlatform();
  const owners = held.map((siblings, at) => ({
    id: String(at).repeat(32),
    region: "eu",
    state: siblings === null ? "down" : "up",
    siblings,
    ...(siblings === null ? { error: "connect ECONNREFUSED" } : {}),
  }));
  platform.servers.set(ORIGIN, () =>
    Promise.resolve(Response.json({ partition: 7, owners, fallbacks: [], hints: [] })),
  );
  expect(await platform.run("explain", "k")).toBe(0);
  return platform.outText().split("\n");
}

test.each([
  ["one value; 2 of 2 replicas responded and agree", [[VALUE], [VALUE]]],
  ["2 concurrent values; 1 of 1 replica responded and agree", [[VALUE, OTHER]]],
  ["deleted; 1 of 1 replica responded and agree", [[TOMBSTONE]]],
  ["no such key; 2 of 2 replicas responded and agree", [[], []]],
  ["2 of 2 replicas responded and differ: the next read repairs them", [[VALUE], []]],
  ["one value; 1 of 2 replicas responded and agree", [[VALUE], null]],
  ["0 of 1 replica responded", [null]],
])("explain starts with a summary: %s", async (verdict, held) => {
  const [first] = await explained(...held);
  expect(first).toBe(`"k" of namespace default: ${verdict} (partition 7)`);
});

test("the reason why a replica did not respond is below the table, not in it", async () => {
  const lines = await explained([VALUE], null, [TOMBSTONE]);
  expect(lines.slice(2, 8)).toEqual([
    "REPLICA   REGION  STATE  HOLDS    BYTES  WRITTEN               DOT",
    "00000000  eu      up     value    5 B    2026-01-01T00:00:00Z  a:1:1",
    "11111111  eu      down   ?",
    "22222222  eu      up     deleted         2026-01-01T00:00:00Z  a:1:2",
    "",
    expect.stringMatching(/^11111111 .*: connect ECONNREFUSED$/),
  ]);
});

test("an atomic key is shown with each replica's revision, ballot, promise and receipts", async () => {
  const platform = createFakePlatform();
  const accepted = { promise: 1_767_225_600_000, ballot: WRITTEN + 7, revision: WRITTEN + 3 };
  const promised = { promise: 1_767_225_600_009, ballot: 0, revision: 0 };
  const owners = [
    { siblings: [VALUE], atomic: { ...accepted, receipts: 2 } },
    { siblings: [], atomic: { ...promised, receipts: 0 } },
    { siblings: [], atomic: { ...promised, promise: 0, receipts: 0 } },
  ].map((held, at) => ({ id: String(at).repeat(32), region: "eu", state: "up", ...held }));
  platform.servers.set(ORIGIN, () =>
    Promise.resolve(Response.json({ partition: 7, owners, fallbacks: ["f"], hints: [] })),
  );
  expect(await platform.run("explain", "k")).toBe(0);
  expect(platform.outText().split("\n").slice(2, 8)).toEqual([
    "REPLICA   REGION  STATE  HOLDS    BYTES  REVISION          BALLOT           PROMISE        RECEIPTS",
    "00000000  eu      up     value    5 B    1767225600000003  1767225600000.7  1767225600000  2",
    "11111111  eu      up     nothing                                            1767225600009",
    "22222222  eu      up     nothing",
    "",
    "Fallbacks: none, only its replicas vote on an atomic key",
  ]);
});

test.each([
  ["u:\u009b:", '"u:\\u009b:"'],
  [null, "none, the key has too few delimiters and is hashed whole"],
])("the partition key, or its absence, is shown below the summary (%#)", async (prefix, text) => {
  const platform = createFakePlatform();
  const partitionKey = { delimiter: ":", depth: 2, prefix };
  platform.servers.set(ORIGIN, () =>
    Promise.resolve(
      Response.json({ partition: 7, partitionKey, owners: [], fallbacks: [], hints: [] }),
    ),
  );
  expect(await platform.run("explain", "k")).toBe(0);
  expect(platform.outText().split("\n")[1]).toBe(`Partition key: ${text} (delimiter ":", depth 2)`);
});
