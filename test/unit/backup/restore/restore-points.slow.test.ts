/** Restore points in a bucket, against whole nodes in this process. */
import { afterAll, describe, expect, test } from "bun:test";
import {
  generateHybridIdentity,
  generateX25519Identity,
  identityToRecipient,
} from "age-encryption";
import { FakeS3, s3Error } from "../../../support/fake-s3.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";
import { contents, ok, succeeds } from "../cluster/live-commands.ts";
import {
  BACKUP,
  fails,
  identity,
  json,
  machine,
  PLACE,
  pruneTomorrow,
  recipient,
} from "../points/point-commands.ts";

const ALL = "?consistency=all";
const clusters: LiveCluster[] = [];

afterAll(() => Promise.all(clusters.map((cluster) => cluster.stop())));

async function start(...regions: string[]): Promise<LiveCluster> {
  const cluster = await LiveCluster.start(7000 + clusters.length, regions);
  clusters.push(cluster);
  return cluster;
}

const put = (
  cluster: LiveCluster,
  path: string,
  body: string | Uint8Array<ArrayBuffer>,
  headers = {},
) => ok(cluster, "PUT", `/v1/kv/${path}${ALL}`, { body, headers });
const create = (cluster: LiveCluster, name: string, settings: object) =>
  ok(cluster, "PUT", `/v1/namespaces/${name}`, { body: JSON.stringify(settings) });
const add = (cluster: LiveCluster, path: string, amount: number) =>
  ok(cluster, "POST", `/v1/kv/${path}?add=${amount}`);
const lastBackupMs = async (cluster: LiveCluster, at = 0): Promise<number | null> =>
  (await (await cluster.fetch("/v1/cluster", {}, at)).json()).lastBackupMs;
const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

describe("a chain of encrypted points", async () => {
  const source = await start("eu", "us", "ap");
  const s3 = new FakeS3();
  const backup = () => json(source, s3, ...BACKUP, "--encrypt-to", recipient);
  await create(source, "gone", {});
  await create(source, "ids", { kind: "atomic" });
  await create(source, "hits", { kind: "counters", windowSeconds: 86_400 * 365 });
  for (const key of ["kept", "changed", "deleted", "back", "cart"])
    await put(source, `default/${key}`, "1");
  await put(source, "gone/secret-key-name", "g");
  await add(source, "ids/n", 5);
  await add(source, "hits/n", 5);
  const first = await backup();
  await put(source, "default/changed", "2");
  await put(source, "default/large", new Uint8Array(9_000_000).fill(7));
  for (const key of ["deleted", "back"]) await ok(source, "DELETE", `/v1/kv/default/${key}${ALL}`);
  const context = (await put(source, "default/cart", "base")).headers.get("gyre-context") ?? "";
  for (const value of ["a", "b"])
    await put(source, "default/cart", value, { "gyre-context": context });
  await create(source, "new", { partitionKey: { delimiter: ":", depth: 1 } });
  await put(source, "new/a:1", "n");
  const second = await backup();
  await put(source, "default/back", "3");
  await add(source, "ids/n", 1);
  await add(source, "hits/n", 2);
  await create(source, "default", { maxAgeSeconds: 9 });
  await ok(source, "DELETE", "/v1/namespaces/gone");
  const third = await backup();
  const RESTORE = ["restore", PLACE, "--identity-file", "key.txt"];

  test("holds only what has changed", async () => {
    expect(first).toMatchObject({ parent: null, keys: 8 });
    expect(third).toMatchObject({ parent: second.id, generation: first.id, keys: 3 });
    expect((await json(source, s3, "backup", "--list", PLACE)).points).toMatchObject(
      [first, second, third].map(({ id }) => ({ id })),
    );
  });

  test("restores the newest state of every kind of key, with read access alone", async () => {
    const [target, reader] = [await start("home"), new FakeS3(s3.objects)];
    const run = await succeeds(machine(target, reader), ...RESTORE);
    for (const name of ["default", "new"])
      expect(await contents(target, name)).toEqual(await contents(source, name));
    const texts = ["ids/n", "hits/n"].map(async (path) =>
      (await target.fetch(`/v1/kv/${path}`)).text(),
    );
    expect(await Promise.all(texts)).toEqual(["6", "7"]);
    expect((await target.fetch("/v1/namespaces/gone")).status).toBe(404);
    expect(run.outText()).toContain("Restored 8 keys");
    expect(new Set(reader.requests.map(({ method }) => method))).toEqual(new Set(["GET"]));
    expect([...run.stored.keys()]).toEqual(["secret", "key.txt"]);
  });

  test("brings a deleted namespace back from the point that had ended by then", async () => {
    const at = new Date(third.finishedAtMs - 1).toISOString();
    const run = await succeeds(
      machine(source, s3),
      ...RESTORE,
      "--at",
      at,
      "-n",
      "gone",
      "--into",
      "undone",
    );
    expect(run.errText()).toContain(`restore point ${second.id}`);
    expect(await (await source.fetch("/v1/kv/undone/secret-key-name")).text()).toBe("g");
  });

  test("resumes a restore with its own point, although there is a newer one", async () => {
    const [target, bucket] = [await start("home"), new FakeS3(s3.objects)];
    let loads = 1;
    const run = machine(target, bucket, (request) =>
      request.target.includes("restore=") && loads-- <= 0
        ? Promise.reject(new TypeError("fetch failed"))
        : target.server(request),
    );
    expect(await run.run(...RESTORE, "--retry-seconds", "0")).toBe(3);
    await json(source, bucket, ...BACKUP, "--encrypt-to", recipient);
    loads = 100;
    expect((await succeeds(run, ...RESTORE)).errText()).toContain("resuming after");
    expect(await contents(target, "default")).toEqual(await contents(source, "default"));
  });

  test("is verified with a new key too, by its checksums", async () => {
    const [bucket, next] = [new FakeS3(s3.objects), await generateX25519Identity()];
    await json(source, bucket, ...BACKUP, "--encrypt-to", await identityToRecipient(next));
    const run = machine(source, bucket);
    run.stored.set("key.txt", Buffer.from(next));
    await succeeds(run, "verify", PLACE, "--identity-file", "key.txt", "--json");
    expect(JSON.parse(run.outText())).toMatchObject({ points: 4, notDecrypted: 3 });
  });

  test("shows no name of a key or a namespace", () => {
    for (const [name, bytes] of s3.objects) {
      const text = Buffer.from(bytes).toString("latin1");
      expect(text).toMatch(
        name.endsWith(".json") ? /^(?![\s\S]*(?:secret|gone|hits))/ : /^age-encryption/,
      );
    }
  });

  test("refuses mistakes, and changes nothing", async () => {
    const [other, bucket] = [await start("home"), new FakeS3(s3.objects)];
    const run = machine(other, bucket);
    run.stored.set("other.txt", Buffer.from(await generateX25519Identity()));
    await fails(run, 1, "other.txt holds no key", ...RESTORE.with(3, "other.txt"));
    await fails(run, 2, "name its key with --identity-file", "restore", PLACE);
    await fails(run, 2, "want a file from age-keygen", ...RESTORE.with(3, "secret"));
    await fails(run, 2, "The first one ended at", ...RESTORE, "--at", "2020-01-01T00:00Z");
    for (const at of ["2030-01-01T09:00", "2030-02-30T09:00Z", "yesterday"]) {
      await fails(run, 2, `--at "${at}", want a time with its zone`, ...RESTORE, "--at", at);
    }
    await fails(run, 1, "is no repository", ...RESTORE.with(1, "s3://bucket/q"));
    await fails(run, 2, "and this is the cluster", ...BACKUP, "--encrypt-to", recipient);
    bucket.objects.delete("p/repository.json");
    await fails(run, 2, "and this is the cluster", ...BACKUP, "--encrypt-to", recipient);
    await fails(run, 2, "minutes or months", ...BACKUP, "--keep", "6m");
    await fails(run, 1, "other.txt holds no key", "verify", PLACE, "--identity-file", "other.txt");
    bucket.objects.set(`p/points/${first.id}/${third.id}.json`, Uint8Array.of(1));
    await fails(run, 2, "want public keys", ...BACKUP, "--encrypt-to", identity);
    const mixed = `${recipient},${await identityToRecipient(await generateHybridIdentity())}`;
    await fails(run, 2, "keys of one kind", ...BACKUP, "--encrypt-to", mixed);
    await fails(run, 2, 'Cannot use --keep "30"', ...BACKUP, "--keep", "30");
    await fails(machine(source, bucket), 2, "is encrypted: give --encrypt-to", ...BACKUP);
    expect(run.errText()).not.toContain(identity);
    expect(bucket.requests.filter(({ method }) => method !== "GET")).toEqual([]);
    expect((await (await other.fetch("/v1/namespaces")).json()).namespaces).toHaveLength(1);
  });

  const part = `parts/${first.id}/${second.id}.000001.gz.age`;
  const manifest = `points/${first.id}/${second.id}.json`;
  test.each([
    [part, "missing"],
    [part, "altered"],
    [manifest, "missing"],
    [manifest, "altered"],
  ])("verify, restore and the next backup notice damage %#", async (path, fault) => {
    const bucket = new FakeS3(s3.objects);
    const altered = Buffer.from(s3.objects.get(`p/${path}`) ?? [])
      .toString("latin1")
      .replace(/\d(?=,\n {2}"gaps)|(?<=^age[\s\S]{300})[\s\S]/, "99");
    if (fault === "missing") bucket.objects.delete(`p/${path}`);
    else bucket.objects.set(`p/${path}`, Buffer.from(altered, "latin1"));
    await fails(machine(source, bucket), 1, `${path} is ${fault}`, "verify", PLACE);
    await fails(
      machine(source, bucket),
      1,
      `${path} is ${fault}`,
      ...RESTORE,
      "-n",
      "new",
      "--into",
      "never",
    );
    expect((await source.fetch("/v1/namespaces/never")).status).toBe(404);
    expect(
      await json(
        source,
        bucket,
        "verify",
        PLACE,
        "--point",
        first.id,
        "--identity-file",
        "key.txt",
      ),
    ).toMatchObject({ sound: true, points: 1 });
    if (path === part && fault === "altered") return;
    expect((await json(source, bucket, ...BACKUP, "--encrypt-to", recipient)).whyFull).toBe(
      `${path} is ${fault}`,
    );
  });
});

test("a point with gaps is no parent, no success, and restored only by its id", async () => {
  const [source, s3] = [await start("eu", "us", "ap"), new FakeS3()];
  const first = await json(source, s3, ...BACKUP);
  const successMs = await lastBackupMs(source);
  while ((await lastBackupMs(source, 2)) !== successMs) await pause(20);
  await put(source, "default/k", "v");
  source.away.add(0);
  await fails(machine(source, s3), 3, "would be incomplete", ...BACKUP);
  await fails(machine(source, s3), 3, "and has gaps", ...BACKUP, "--allow-gaps", "--keep", "1s");
  expect([successMs === null, await lastBackupMs(source)]).toEqual([false, successMs]);
  const [, partial] = (await json(source, s3, "backup", "--list", PLACE)).points;
  const target = await start("home");
  const run = await succeeds(machine(target, s3), "restore", PLACE, "--json");
  expect(JSON.parse(run.outText())).toMatchObject({ keys: 0 });
  expect(run.errText()).toContain(`their gaps, passing over 1 newer point: ${partial.id}`);
  expect(await json(target, s3, "restore", PLACE, "--point", partial.id)).toMatchObject({
    keys: 1,
  });
  const leftover = "20200101T000000.000Z-00000000";
  s3.objects.set(`p/parts/${leftover}/${leftover}.000001.gz`, Uint8Array.of(1));
  const pruning = [...BACKUP, "--allow-gaps", "--keep", "1d"];
  await fails(machine(source, s3), 3, `deleted the generation ${leftover}`, ...pruning);
  const schedule = machine(source, s3);
  s3.intercept = ({ method, url }, serve) => {
    if (method === "PUT" && url.includes("/points/"))
      for (const stop of [...schedule.stopListeners]) stop("SIGTERM");
    return serve();
  };
  await succeeds(schedule, ...BACKUP, "--allow-gaps", "--every", "15m");
  expect(schedule.errText()).toContain("warning: the restore point is incomplete");
  source.away.clear();
  // On a slow machine the nodes have by now declared each other down.
  while (!(await source.fetch(`/v1/kv/default/k${ALL}`)).ok) await pause(20);
  expect(await json(source, s3, "backup", "--cluster", PLACE)).toMatchObject({
    parent: first.id,
    keys: 1,
  });
});

test("a namespace that is created while a point is taken is in the next one", async () => {
  const [source, s3] = [await start("home"), new FakeS3()];
  const run = machine(source, s3, async (request) => {
    const response = await source.server(request);
    if (!request.target.endsWith("/records?cursor=k")) return response;
    await create(source, "late", {});
    await put(source, "late/k", "v");
    return response;
  });
  expect((await succeeds(run, ...BACKUP)).outText()).toContain("all 0 keys");
  expect(await json(source, s3, ...BACKUP)).toMatchObject({ whyFull: null, keys: 1 });
});

describe("retention", async () => {
  const source = await start("home");
  const s3 = new FakeS3();
  await put(source, "default/k", "v");
  const { generation } = await json(source, s3, ...BACKUP);
  for (const value of ["w", "x"]) {
    await put(source, "default/k", value);
    await json(source, s3, ...BACKUP);
  }
  const foreign = ["p/notes", `p/parts/${generation}/notes`, "p/points/old/a.json", "q/points/a"];
  for (const name of foreign) s3.objects.set(name, Uint8Array.of(1));
  /** With a second generation, which makes the first one needless once it is old enough. */
  const renewed = new FakeS3(s3.objects);
  await json(source, renewed, ...BACKUP, "--full");
  await pause(1_100);
  const RENEW = [...BACKUP, "--full"];
  const verify = (bucket: FakeS3) =>
    json(source, new FakeS3(bucket.objects), "verify", PLACE, "--identity-file", "key.txt");

  test.each([
    ["nothing without --keep", renewed, [], 5],
    ["no generation with a point that is young enough", renewed, ["--keep", "1h"], 5],
    ["not the last point before the period", s3, ["--keep", "1s"], 4],
    ["an old generation whole, and only its own objects", renewed, ["--keep", "1s"], 2],
  ])("deletes %s", async (_name, before, keep, points) => {
    const bucket = new FakeS3(before.objects);
    await json(source, bucket, ...RENEW, ...keep);
    expect(await verify(bucket)).toMatchObject({ points });
    expect(bucket.objects.size).toBe(foreign.length + 1 + 3 * points);
    expect(foreign.filter((name) => !bucket.objects.has(name))).toEqual([]);
  });

  test("and the backup before it leave every listed point whole, wherever they are killed", async () => {
    const bucket = new FakeS3(renewed.objects);
    const counts = new Set<number>();
    let checked: Promise<unknown> = Promise.resolve();
    // A kill leaves what the requests so far have done.
    bucket.intercept = ({ method }, serve) => {
      const response = serve();
      const left = new FakeS3(bucket.objects);
      if (method !== "GET")
        checked = checked.then(async () => counts.add((await verify(left)).points));
      return response;
    };
    await json(source, bucket, ...RENEW, "--keep", "1s");
    await checked;
    expect([...counts]).toEqual([4, 5, 3, 2]);
  });

  test("of one writer fails the increment of another, and corrupts nothing", async () => {
    const bucket = new FakeS3(s3.objects);
    bucket.intercept = async ({ method, url }, serve) => {
      if (method !== "PUT" || !url.includes("/points/")) return serve();
      bucket.intercept = (_, others) => others();
      await json(source, bucket, ...RENEW);
      await pruneTomorrow(source, bucket);
      return serve();
    };
    await fails(machine(source, bucket), 1, "was deleted meanwhile", ...BACKUP);
    expect(await verify(bucket)).toMatchObject({ points: 1 });
  });

  test("during a verify is no damage", async () => {
    const bucket = new FakeS3(s3.objects);
    await json(source, bucket, ...RENEW, "--encrypt-to", recipient);
    bucket.intercept = async ({ url }, serve) => {
      if (!url.includes("/parts/")) return serve();
      bucket.intercept = (_, others) => others();
      await pruneTomorrow(source, bucket);
      return serve();
    };
    expect(await json(source, bucket, "verify", PLACE)).toMatchObject({
      points: 1,
      notDecrypted: 1,
    });
  });

  test("two writers at once both add a point", async () => {
    const bucket = new FakeS3(s3.objects);
    await Promise.all([1, 2].map(() => json(source, bucket, ...BACKUP, "--keep", "1s")));
    expect(await verify(bucket)).toMatchObject({ points: 5 });
  });
});

test("--every logs a failed run, tries the next, and ends with a signal", async () => {
  const [source, s3] = [await start("home"), new FakeS3()];
  const run = machine(source, s3);
  let points = 0;
  s3.intercept = ({ method, url }, serve) => {
    if (s3.requests.length === 1) return s3Error(403, "AccessDenied");
    if (method === "PUT" && url.includes("/points/") && ++points === 2) {
      for (const stop of [...run.stopListeners]) stop("SIGTERM");
    }
    return serve();
  };
  await succeeds(run, ...BACKUP, "--every", "15m");
  expect(run.errText()).toMatch(/^\S+Z error: Cannot read s3:.* AccessDenied.*\n$/);
  expect(run.outText().match(/added the restore point/g)).toHaveLength(2);
  expect(run.clock.monotonicMs()).toBeGreaterThanOrEqual(30 * 60_000);
  expect((await succeeds(run, "status")).outText()).toContain(", due every 15m\n");
});

test("--every ends on another cluster's repository, also if its first run failed for another reason", async () => {
  const s3 = new FakeS3();
  await succeeds(machine(await start("home"), s3), ...BACKUP);
  const run = machine(await start("home"), s3);
  let requests = 0;
  s3.intercept = (_, serve) => {
    if (++requests === 5) for (const stop of [...run.stopListeners]) stop("SIGTERM");
    return requests === 1 ? s3Error(403, "AccessDenied") : serve();
  };
  await fails(run, 2, "AccessDenied", ...BACKUP, "--every", "15m");
});

test("a directory is a repository only with one of its flags, and never both kinds of backup", async () => {
  const run = machine(await start("home"), new FakeS3());
  await succeeds(run, "backup", "--cluster", "plain");
  await succeeds(run, "backup", "--cluster", "points", "--new-repository");
  await succeeds(run, "verify", "points");
  await fails(run, 2, "To add one, give --incremental", "backup", "--cluster", "points");
  await fails(run, 2, "a directory of its own", "backup", "--cluster", "plain", "--keep", "1d");
  await fails(run, 2, "--at needs a repository", "restore", "plain", "--at", "2030-01-01T00:00Z");
  await fails(run, 2, "--interval needs --cluster", "backup", "--interval", "1h");
  await fails(run, 2, "above 366d", ...BACKUP, "--interval", "367d");
  await fails(run, 2, "reports its own", ...BACKUP, "--interval", "1h", "--every", "1h");
  await fails(run, 2, "--every needs --cluster", "backup", "--every", "1h");
  expect((await succeeds(run, "status")).outText()).toMatch(/Last cluster backup: 20\d\d-/);
});
