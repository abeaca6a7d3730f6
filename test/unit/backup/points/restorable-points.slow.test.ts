/** A backup that reports success can be restored, and a restore needs only the objects of its own point. */
import { afterAll, expect, test } from "bun:test";
import { generateX25519Identity, identityToRecipient } from "age-encryption";
import { decodePoint, encodePoint, type Point } from "../../../../src/backup/repository/point.ts";
import type { FakePlatform } from "../../../support/cli-platform.ts";
import { FakeS3, s3Error } from "../../../support/fake-s3.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";
import { DAY_MS } from "../../../support/made-up-points.ts";
import { ok, succeeds } from "../cluster/live-commands.ts";
import {
  BACKUP,
  FIRST_BACKUP,
  fails,
  json,
  machine,
  PLACE,
  pruneTomorrow,
  recipient,
} from "./point-commands.ts";

const source = await LiveCluster.start(7000, ["home"]);
afterAll(() => source.stop());
await ok(source, "PUT", "/v1/kv/default/k", { body: "v" });

let copies = 0;
const restore = (): string[] => ["restore", PLACE, "-n", "default", "--into", `copy-${++copies}`];
const names = ({ objects }: FakeS3, part: string): string[] =>
  [...objects.keys()].filter((name) => name.includes(part)).sort();

async function chain(length: number): Promise<{ s3: FakeS3; ids: string[] }> {
  const [s3, ids] = [new FakeS3(), [] as string[]];
  while (ids.length < length)
    ids.push((await json(source, s3, ...(ids.length === 0 ? FIRST_BACKUP : BACKUP))).id);
  return { s3, ids };
}

function stop(run: FakePlatform): void {
  for (const listener of [...run.stopListeners]) listener("SIGTERM");
}

test.each<[string, string, (bytes: Uint8Array) => Uint8Array]>([
  ["a part that is cut", ".000001.", () => new Uint8Array(0)],
  ["a part that has grown", ".000001.", (bytes) => Uint8Array.of(...bytes, 0)],
  ["a manifest that is altered at the same size", "/points/", (bytes) => bytes.with(30, 33)],
])("a backup does not build on %s, far back in the chain", async (_name, part, alter) => {
  const { s3 } = await chain(4);
  const [name = ""] = names(s3, part);
  s3.objects.set(name, alter(s3.objects.get(name) as Uint8Array));
  await fails(machine(source, s3), 1, "once with --full", "verify", PLACE);
  expect((await json(source, s3, ...BACKUP)).whyFull).toContain(`${name.slice(2)} is altered`);
  expect(await json(source, s3, ...restore())).toMatchObject({ keys: 1 });
});

test("a backup to a directory does not build on a part that is cut", async () => {
  const run = machine(source, new FakeS3());
  const backup = ["backup", "--cluster", "points", "--incremental"];
  await succeeds(run, ...backup, "--new-repository");
  const [part = ""] = [...run.stored.keys()].filter((name) => name.includes(".000001."));
  run.stored.set(part, new Uint8Array(0));
  expect((await succeeds(run, ...backup)).outText()).toContain("it has 0 bytes instead of");
});

test("a run reads as many manifests after many points as after few", async () => {
  const reads = async (length: number): Promise<number> => {
    const bucket = new FakeS3((await chain(length)).s3.objects);
    expect(await json(source, bucket, ...BACKUP, "--keep", "1d")).toMatchObject({ whyFull: null });
    return bucket.requests.filter(({ url }) => url.includes("/points/")).length;
  };
  expect(await reads(9)).toBe(await reads(2));
});

test.each([
  ["this version", false],
  ["0.5.0, which have no totals", true],
])(
  "a full point follows increments that have outgrown theirs, in manifests of %s",
  async (_name, isOld) => {
    const { s3 } = await chain(3);
    const platform = machine(source, s3);
    const [full = "", first = "", second = ""] = names(s3, "/points/");
    const rewrite = (name: string, entries: number, increments: number): void => {
      const point = decodePoint(platform, s3.objects.get(name) as Uint8Array) as Point;
      const chainEntries = isOld ? undefined : { full: 3_000, increments };
      s3.objects.set(name, encodePoint(platform, { ...point, entries, chainEntries }));
    };
    rewrite(full, 3_000, 0);
    rewrite(first, 700, 700);
    rewrite(second, 700, 1_400);
    // The newest point has a valid inventory, so only missing totals make a backup read the older manifests.
    await json(source, s3, ...BACKUP);
    rewrite(names(s3, "/points/").at(-1) ?? "", 99, 1_499);
    await ok(source, "PUT", "/v1/kv/default/k", { body: "v" });
    expect(await json(source, s3, ...BACKUP)).toMatchObject({ whyFull: null, keys: 1 });
    expect((await json(source, s3, ...BACKUP)).whyFull).toContain("half as many");
    expect(await json(source, s3, ...BACKUP)).toMatchObject({ whyFull: null });
  },
);

test("--full begins a generation, on which the next point builds", async () => {
  const { s3 } = await chain(1);
  const full = await json(source, s3, ...BACKUP, "--full");
  expect(full).toMatchObject({ parent: null, whyFull: "--full was given" });
  expect(await json(source, s3, ...BACKUP)).toMatchObject({ parent: full.id });
  await fails(machine(source, s3), 2, "does not go with", ...BACKUP, "--full", "--every", "1h");
});

test("--keep counts back from the bucket's clock if that is the earliest", async () => {
  const { s3 } = await chain(1);
  const date = new Date(Date.now() - 40 * DAY_MS).toUTCString();
  s3.intercept = (_, serve) => {
    const response = serve();
    response.headers.set("date", date);
    return response;
  };
  const run = await succeeds(machine(source, s3), ...BACKUP, "--keep", "30d");
  expect(run.errText()).toMatch(/clocks disagree: the machine has .* cluster has .* bucket has/);
});

test("prune counts back from the cluster's clock if that is the earliest", async () => {
  const { s3 } = await chain(1);
  await json(source, s3, ...BACKUP, "--full");
  await pruneTomorrow(source, s3, "--url", source.url);
  expect(names(s3, "/points/")).toHaveLength(2);
  await pruneTomorrow(source, s3);
  expect(names(s3, "/points/")).toHaveLength(1);
});

test("a schedule does not create its repository again", async () => {
  const { s3 } = await chain(1);
  const run = machine(source, s3);
  let looks = 0;
  s3.intercept = ({ method, url }, serve) => {
    if (names(s3, "/points/").length > 1 && url.endsWith("/repository.json")) s3.objects.clear();
    if (method === "GET" && url.endsWith("/repository.json") && ++looks === 4) stop(run);
    return serve();
  };
  await succeeds(run, ...BACKUP, "--every", "15m");
  expect(run.errText().match(/error: .* has vanished/g)).toHaveLength(2);
  expect(s3.objects.size).toBe(0);
});

test("a point is not finished in a repository that has vanished meanwhile", async () => {
  const s3 = new FakeS3();
  s3.intercept = ({ url }, serve) => {
    if (url.includes(".000001.")) s3.objects.clear();
    return serve();
  };
  await fails(machine(source, s3), 1, "has vanished", ...FIRST_BACKUP);
  expect(s3.objects.size).toBe(0);
});

test("a full bucket names pruning, and keeps no part of the failed attempt", async () => {
  const { s3 } = await chain(1);
  const before = names(s3, "");
  s3.intercept = ({ method, url }, serve) =>
    method === "PUT" && url.includes(".catalog.") ? s3Error(400, "QuotaExceeded") : serve();
  const advice = `gyre prune ${PLACE} --keep 7d --dry-run`;
  await fails(machine(source, s3), 1, advice, ...BACKUP, "--full");
  expect(names(s3, "")).toEqual(before);
});

test("the parts stay if the manifest may have been stored", async () => {
  const s3 = new FakeS3();
  s3.intercept = ({ method, url }, serve) => {
    const response = serve();
    return method === "PUT" && url.includes("/points/") ? s3Error(500, "InternalError") : response;
  };
  await fails(machine(source, s3), 3, "InternalError", ...FIRST_BACKUP);
  expect(await json(source, s3, "verify", PLACE)).toMatchObject({ sound: true, points: 1 });
});

test("verify fails if the key does not open the newest or the chosen point", async () => {
  const s3 = new FakeS3();
  const verify = ["verify", PLACE, "--identity-file", "key.txt"];
  const old = await json(source, s3, ...FIRST_BACKUP, "--encrypt-to", recipient);
  const other = await identityToRecipient(await generateX25519Identity());
  const { id } = await json(source, s3, ...BACKUP, "--encrypt-to", other);
  await fails(machine(source, s3), 1, `key.txt cannot restore ${id}`, ...verify);
  await fails(machine(source, s3), 1, "holds no key", ...verify, "--point", id);
  expect(await json(source, s3, ...verify, "--point", old.id)).toMatchObject({ sound: true });
});

test("an archived generation blocks only its own points", async () => {
  const { s3, ids } = await chain(2);
  const [old = ""] = ids;
  const { id } = await json(source, s3, ...BACKUP, "--full");
  s3.intercept = ({ url }, serve) =>
    url.includes(`/${old}/`) ? s3Error(403, "InvalidObjectState") : serve();
  const list = await succeeds(machine(source, s3), "backup", "--list", PLACE, "--json");
  expect(JSON.parse(list.outText()).points).toMatchObject([{ id }]);
  expect(list.errText()).toContain(`left out ${old}`);
  await fails(machine(source, s3), 1, `cannot be restored: ${ids.join(", ")}`, "verify", PLACE);
  await fails(machine(source, s3), 1, "it is archived", ...restore(), "--point", old);
  s3.requests.length = 0;
  for (const choice of [[], ["--point", id]]) {
    expect(await json(source, s3, ...restore(), ...choice)).toMatchObject({ keys: 1 });
    expect(await json(source, s3, "verify", PLACE, "--point", id)).toMatchObject({ sound: true });
  }
  expect(s3.requests.filter(({ url }) => url.includes(`/${old}/`))).toEqual([]);
});

test("unreadable manifests do not let a backup drop the encryption", async () => {
  const s3 = new FakeS3();
  await json(source, s3, ...FIRST_BACKUP, "--encrypt-to", recipient);
  s3.intercept = ({ url }, serve) =>
    url.includes("/points/") ? s3Error(403, "InvalidObjectState") : serve();
  await fails(machine(source, s3), 2, "is encrypted", ...BACKUP);
});

test("a restore names the newer points that it passes over", async () => {
  const { s3, ids } = await chain(3);
  const run = await succeeds(machine(source, s3), ...restore(), "--point", ids[0] ?? "");
  expect(run.errText()).toContain(`passing over 2 newer points: ${ids[2]}, ${ids[1]}\n`);
  expect((await succeeds(machine(source, s3), ...restore())).errText()).not.toContain("passing");
});

test("pruning during a restore is not called damage", async () => {
  const { s3, ids } = await chain(1);
  await json(source, s3, ...BACKUP, "--full");
  s3.intercept = async ({ url }, serve) => {
    if (url.includes(".000001.")) await pruneTomorrow(source, s3);
    return serve();
  };
  const message = "was deleted while it was read";
  await fails(machine(source, s3), 1, message, ...restore(), "--point", ids[0] ?? "");
});
