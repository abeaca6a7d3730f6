/** A repository that version 0.3.0 has written, with a node of that version, in the hands of today's commands. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { execFile } from "node:child_process";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { gyreCommand } from "../harness/dev-cluster.ts";
import { RELEASE_0_3, takeReleased } from "../harness/released-program.ts";
import { askWhenReady, until } from "../harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../harness/serve-cluster.ts";

setDefaultTimeout(180_000);

const released = takeReleased(RELEASE_0_3);
const today = gyreCommand(E2E_RUNTIME);
const old = released?.command("bun") ?? today;
const cluster = new ServeCluster({
  nodes: 1,
  regions: ["a"],
  flags: ["--partitions", "16"],
  program: () => old,
});

afterAll(async () => {
  await cluster.close();
  released?.remove();
});

async function run([command, ...entry]: typeof today, ...argv: string[]) {
  const options = {
    cwd: cluster.directory,
    env: { ...process.env, GYRE_URL: cluster.node(0).url },
  };
  const { stdout } = await promisify(execFile)(command, [...entry, ...argv, "--json"], options);
  return JSON.parse(stdout);
}

test.skipIf(released === null)("is verified, continued, pruned and restored", async () => {
  await cluster.start();
  const at = (path: string): string => `${cluster.node(0).url}/v1/kv/${path}`;
  const put = (body: string) => askWhenReady(at(`default/${body}`), { method: "PUT", body });
  const identity = await generateIdentity();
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

  await put("c");
  expect(await run(today, ...backup)).toMatchObject({ parent: increment.id, keys: 1 });
  await until("the first generation to be pruned", async () => {
    const { generations } = await run(today, "prune", "points", "--keep", "1s");
    return (generations[0].generation === first.id && !generations[0].isKept) || undefined;
  });
  expect(readdirSync(join(cluster.directory, "points/parts"))).toEqual([full.id]);

  const into = (name: string): string[] => ["restore", ...withKey, "-n", "default", "--into", name];
  expect(await run(today, ...into("then"), "--point", increment.id)).toMatchObject({ keys: 2 });
  expect(await run(today, ...into("now"))).toMatchObject({ keys: 3 });
  expect(await run(old, ...into("back"))).toMatchObject({ keys: 3 });
  for (const key of ["a", "b", "c"]) {
    expect(Buffer.from((await askWhenReady(at(`now/${key}`), {})).body).toString()).toBe(key);
  }
});
