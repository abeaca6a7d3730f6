/** What retention deletes, with points at chosen times. */
import { expect, test } from "bun:test";
import { manifestPath, type Point, partPath } from "../../../../src/backup/repository/point.ts";
import { s3Error } from "../../../support/fake-s3.ts";
import { DAY_MS, MadeUpPoints, NOW_MS } from "../../../support/made-up-points.ts";
import { succeeds } from "../cluster/live-commands.ts";

const PRUNE = ["prune", "s3://bucket/p", "--keep", "30d"];
const ids = (...points: Point[]): string[] => points.map(({ id }) => id);

async function pruned(made: MadeUpPoints, ...more: string[]): Promise<string[]> {
  await succeeds(made.platform, ...PRUNE, ...more);
  return await made.left();
}

async function fulls(made: MadeUpPoints, ...daysAgo: number[]): Promise<string[]> {
  const points: Point[] = [];
  for (const days of daysAgo) points.push(await made.add(days));
  return ids(...points);
}

test.each([
  ["the last point before the period", [50, 40, 20, 1], 1],
  ["the last point before a long pause", [90, 80, 0.5], 1],
  ["the newest point, however old", [90, 80], 1],
  ["all of the period", [29, 20, 1], 0],
])("pruning keeps %s", async (_name, days, deleted) => {
  const made = new MadeUpPoints();
  const all = await fulls(made, ...days);
  expect(await pruned(made)).toEqual(all.slice(deleted));
  expect(made.platform.errText()).not.toContain("warning");
});

test("pruning warns once if the bucket only hides what is deleted", async () => {
  const made = new MadeUpPoints();
  const all = await fulls(made, 60, 50, 40);
  made.s3.intercept = ({ method }, serve) => {
    const response = made.dated(serve());
    if (method === "DELETE") response.headers.set("x-amz-delete-marker", "true");
    return response;
  };
  expect(await pruned(made)).toEqual(all.slice(2));
  expect(made.platform.errText().match(/^warning: .*NoncurrentVersionExpiration/gm)).toHaveLength(
    1,
  );
});

test("a point that ended within the period does not replace the one before it", async () => {
  const made = new MadeUpPoints();
  const before = await made.add(40);
  const slow = await made.add(31, undefined, { finishedAtMs: NOW_MS - 29 * DAY_MS });
  expect(await pruned(made)).toEqual(ids(before, slow));
});

test("a generation that another writer has continued may hold the last point before the period", async () => {
  const made = new MadeUpPoints();
  const [first, second] = [await made.add(40), await made.add(39.5)];
  await made.add(39.2, first);
  expect(await pruned(made)).toEqual(ids(first, second));
});

test("old points with gaps are deleted but for the newest, and replace no complete one", async () => {
  const made = new MadeUpPoints();
  const complete = await made.add(60);
  await made.add(50, undefined, { gaps: 1 });
  const newest = await made.add(40, undefined, { gaps: 1 });
  expect(await pruned(made)).toEqual(ids(complete, newest));
});

test.each<[string, (made: MadeUpPoints, point: Point) => unknown]>([
  ["a missing part", ({ s3 }, one) => s3.objects.delete(`p/${partPath(one.id, one.catalog)}`)],
  [
    "a cut part",
    ({ s3 }, one) => s3.objects.set(`p/${partPath(one.id, one.catalog)}`, Uint8Array.of(1)),
  ],
  [
    "an altered manifest",
    ({ s3 }, one) => s3.objects.set(`p/${manifestPath(one)}`, Uint8Array.of(1)),
  ],
  [
    "an archived manifest",
    (made, one) => {
      made.s3.intercept = ({ url }, serve) =>
        made.dated(url.endsWith(`${one.id}.json`) ? s3Error(403, "InvalidObjectState") : serve());
    },
  ],
])("a generation with %s replaces no sound one", async (_name, damage) => {
  const made = new MadeUpPoints();
  await made.add(60);
  const [sound, damaged] = [await made.add(50), await made.add(40)];
  damage(made, damaged);
  await pruned(made);
  expect(await made.repository.generations()).toEqual(ids(damaged, sound));
  expect(made.platform.errText()).toContain(`The generation ${damaged.id} stays`);
});

test("another cluster's generation stays, and replaces none", async () => {
  const made = new MadeUpPoints();
  const other = { cluster: "other" };
  const all = [
    await made.add(60, undefined, other),
    await made.add(50),
    await made.add(40, undefined, other),
  ];
  expect(await pruned(made)).toEqual(ids(...all));
});

test.each(["machineMs", "bucketMs"] as const)(
  "one clock that is ahead deletes nothing, and is reported: %s",
  async (clock) => {
    const made = new MadeUpPoints();
    const all = await fulls(made, 3, 2, 1);
    made[clock] += 40 * DAY_MS;
    expect(await pruned(made)).toEqual(all);
    expect(made.platform.errText()).toContain("the clocks disagree");
    made.machineMs = made.bucketMs = NOW_MS + 40 * DAY_MS;
    expect(await pruned(made)).toEqual(all.slice(2));
  },
);

test("with one clock only, the period ends with the newest point", async () => {
  const made = new MadeUpPoints("points");
  const all = await fulls(made, 50, 40, 3, 2);
  made.machineMs += 40 * DAY_MS;
  await succeeds(made.platform, ...PRUNE.with(1, "points"));
  expect(await made.left()).toEqual(all.slice(1));
});

test("an unfinished point stays for the period, unless the user says that no backup runs", async () => {
  const made = new MadeUpPoints();
  await made.addUnfinished(31);
  const [whole, recent] = [await made.add(10), await made.addUnfinished(5)];
  expect(await pruned(made)).toEqual(ids(whole, recent));
  await succeeds(made.platform, ...PRUNE.with(3, "1h"));
  expect(await made.left()).toEqual(ids(whole, recent));
  expect(await pruned(made, "--unfinished")).toEqual(ids(whole));
});

test("a dry run only reads, and a real one puts nothing", async () => {
  const made = new MadeUpPoints();
  const all = await fulls(made, 50, 40);
  const methods = () => [...new Set(made.s3.requests.splice(0).map(({ method }) => method))];
  methods();
  expect([await pruned(made, "--dry-run", "--json"), methods()]).toEqual([all, ["GET"]]);
  expect(JSON.parse(made.platform.outText())).toMatchObject({
    dryRun: true,
    fromMs: NOW_MS - 30 * DAY_MS,
    generations: all.map((generation, at) => ({ generation, isKept: at === 1 })),
  });
  expect([await pruned(made), methods()]).toEqual([all.slice(1), ["GET", "DELETE"]]);
});

test("a cluster that is down does not stop pruning", async () => {
  const made = new MadeUpPoints();
  const all = await fulls(made, 50, 40);
  expect(await pruned(made, "--url", "http://127.0.0.1:1")).toEqual(all.slice(1));
  expect(made.platform.errText()).toContain("the cluster has not told its time");
});

test.each([
  [PRUNE.slice(0, 2), 2, "Missing --keep"],
  [PRUNE.with(3, "6m"), 2, "minutes or months"],
  [PRUNE.with(3, "0d"), 2, "want a whole number"],
  [PRUNE.with(1, "s3://bucket/q"), 1, "is no repository"],
])("%j is refused", async (argv, code, message) => {
  const { platform } = new MadeUpPoints();
  expect([await platform.run(...argv), platform.errText()]).toEqual([
    code,
    expect.stringContaining(message),
  ]);
});
