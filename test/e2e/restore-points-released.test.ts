/** Cluster backups and repositories that each release has written, with a node of that release, in the hands of today's commands. */
import { afterAll, expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { generateX25519Identity, identityToRecipient } from "age-encryption";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import {
  RELEASE_0_3,
  RELEASE_0_6,
  RELEASE_KINDS,
  RELEASES,
  takeReleased,
} from "../support/harness/released-program.ts";
import { askWhenReady, jsonOf, until } from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";
import { COMMITS, PREVIOUS_RELEASE } from "../support/harness/versions.ts";

type Program = ReturnType<typeof gyreCommand>;

const today = gyreCommand(E2E_RUNTIME);
const WITH_BACKUPS = RELEASES.slice(RELEASES.indexOf(RELEASE_KINDS));
const WITH_POINTS = RELEASES.slice(RELEASES.indexOf(RELEASE_0_3));
const WITH_TRANSACTIONS = RELEASES.slice(RELEASES.indexOf(RELEASE_0_6));

for (const [version, commit] of Object.entries(COMMITS)) {
  if (!WITH_BACKUPS.includes(commit)) continue;
  const released = takeReleased(commit);
  const old = released?.command("bun") ?? today;
  const withHistory = test.skipIf(released === null);
  afterAll(() => released?.remove());

  withHistory(`a single backup of ${version} is verified, and restored into today's node`, () =>
    withNode(
      () => old,
      (source) =>
        withNode(
          () => today,
          (target) => restoreSingle(old, source, target, WITH_TRANSACTIONS.includes(commit)),
        ),
    ),
  );

  if (WITH_POINTS.includes(commit))
    withHistory(`a backup of ${version} with tokens enters an open cluster only with them`, () =>
      withNode(
        () => old,
        (source) =>
          withNode(
            () => today,
            (target) => restoreClosed(old, source, target),
          ),
      ),
    );

  if (WITH_POINTS.includes(commit))
    withHistory(`a repository of ${version} is verified, continued, pruned and restored`, () =>
      takeOverRepository(old, version === PREVIOUS_RELEASE),
    );
}

async function withNode(
  program: () => Program,
  use: (cluster: ServeCluster) => Promise<void>,
): Promise<void> {
  const cluster = new ServeCluster({
    nodes: 1,
    regions: ["a"],
    flags: ["--partitions", "16"],
    program,
  });
  try {
    await cluster.start();
    await use(cluster);
  } finally {
    await cluster.close();
  }
}

/** Runs commands in the cluster's directory and against its node, and parses their output. */
function runnerIn(cluster: ServeCluster) {
  const options = {
    cwd: cluster.directory,
    env: { ...process.env, GYRE_URL: cluster.node(0).url },
  };
  return async ([command, ...entry]: Program, ...argv: string[]) => {
    const { stdout } = await promisify(execFile)(command, [...entry, ...argv, "--json"], options);
    return JSON.parse(stdout);
  };
}

async function restoreSingle(
  old: Program,
  source: ServeCluster,
  target: ServeCluster,
  transactions: boolean,
): Promise<void> {
  const values = { "default/small": "a", "default/large": "b".repeat(300_000), "exact/n": "7" };
  const write = (path: string, body: string) =>
    askWhenReady(`${source.node(0).url}/v1/${path}`, { method: "PUT", body });
  // A backup with transactions has a version of its own. Older nodes refuse the field.
  await write(
    "namespaces/exact",
    JSON.stringify({ kind: "atomic", ...(transactions && { transactions }) }),
  );
  for (const [path, value] of Object.entries(values)) await write(`kv/${path}`, value);
  const backup = join(source.directory, "backup");
  await runnerIn(source)(old, "backup", "--cluster", backup);

  const run = runnerIn(target);
  expect(await run(today, "verify", backup)).toMatchObject({ keys: 3 });
  expect(await run(today, "restore", backup)).toMatchObject({ keys: 3 });
  for (const [path, value] of Object.entries(values)) {
    const { body } = await askWhenReady(`${target.node(0).url}/v1/kv/${path}`, {});
    expect(Buffer.from(body).toString()).toBe(value);
  }
  const settings = jsonOf<{ transactions?: boolean }>(
    await askWhenReady(`${target.node(0).url}/v1/namespaces/exact`),
  );
  expect(settings.transactions === true).toBe(transactions);
}

async function restoreClosed(
  old: Program,
  source: ServeCluster,
  target: ServeCluster,
): Promise<void> {
  const write = (path: string, body: string) =>
    askWhenReady(`${source.node(0).url}/v1/${path}`, { method: "PUT", body });
  await write("namespaces/shop", "{}");
  await write("kv/shop/key", "value");
  const create = (...flags: string[]) =>
    runnerIn(source)(old, "token", "create", ...flags, "--cluster-secret-file", source.secretFile);
  const { token } = await create("--namespace", "shop");
  writeFileSync(join(source.directory, "admin"), (await create("--allow", "admin")).token);
  const backup = join(source.directory, "backup");
  await runnerIn(source)(old, "backup", "--cluster", backup, "--token-file", "admin");

  const restore = (...flags: string[]) => runnerIn(target)(today, "restore", backup, ...flags);
  const read = async (headers: Record<string, string>) =>
    (await askWhenReady(`${target.node(0).url}/v1/kv/shop/key`, { headers })).status;
  await expect(restore()).rejects.toThrow("behind 2 access tokens");
  expect(await read({})).toBe(404);
  await restore("--with-tokens", "--cluster-secret-file", target.secretFile);
  expect([await read({}), await read({ authorization: `Bearer ${token}` })]).toEqual([401, 200]);
}

/** Today's command works with a node of the previous release. An older node is upgraded first. */
function takeOverRepository(old: Program, isPrevious: boolean): Promise<void> {
  let program = old;
  const upgrade = async (cluster: ServeCluster): Promise<void> => {
    await cluster.node(0).stop();
    program = today;
    await cluster.restart(0);
  };
  return withNode(
    () => program,
    (cluster) => continueRepository(old, cluster, isPrevious ? null : upgrade),
  );
}

async function continueRepository(
  old: Program,
  cluster: ServeCluster,
  upgrade: ((cluster: ServeCluster) => Promise<void>) | null,
): Promise<void> {
  const at = (path: string): string => `${cluster.node(0).url}/v1/kv/${path}`;
  const run = runnerIn(cluster);
  const put = (body: string) => askWhenReady(at(`default/${body}`), { method: "PUT", body });
  const identity = await generateX25519Identity();
  writeFileSync(join(cluster.directory, "key.txt"), identity);
  const plain = ["backup", "--cluster", "points", "--incremental"];
  const backup = [...plain, "--encrypt-to", await identityToRecipient(identity)];
  const withKey = ["points", "--identity-file", "key.txt"];
  await put("a");
  const first = await run(old, ...plain);
  const full = await run(old, ...backup);
  await put("b");
  const increment = await run(old, ...backup);
  expect(await run(today, "verify", ...withKey)).toMatchObject({ sound: true, points: 3 });

  await upgrade?.(cluster);
  await put("c");
  const next = await run(today, ...backup);
  // A new generation begins once all nodes have restarted.
  expect(next).toMatchObject(
    upgrade ? { parent: null, keys: 3 } : { parent: increment.id, keys: 1 },
  );
  const into = (name: string): string[] => ["restore", ...withKey, "-n", "default", "--into", name];
  expect(await run(today, ...into("then"), "--point", increment.id)).toMatchObject({ keys: 2 });

  const kept = upgrade ? next : full;
  const generations = (): string[] => readdirSync(join(cluster.directory, "points/parts"));
  expect(generations()).toContain(first.id);
  await until("the older generations to be pruned", async () => {
    await run(today, "prune", "points", "--keep", "1s");
    return generations().length === 1 || undefined;
  });
  expect(generations()).toEqual([kept.id]);

  expect(await run(today, ...into("now"))).toMatchObject({ keys: 3 });
  if (!upgrade) expect(await run(old, ...into("back"))).toMatchObject({ keys: 3 });
  for (const key of ["a", "b", "c"]) {
    expect(Buffer.from((await askWhenReady(at(`now/${key}`), {})).body).toString()).toBe(key);
  }
}
