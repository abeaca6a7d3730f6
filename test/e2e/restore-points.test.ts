/** Restore points in a directory, taken of real nodes. `npm run campaign -- s3` uses a real bucket. */
import { afterAll, expect, test } from "bun:test";
import { readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateX25519Identity, identityToRecipient } from "age-encryption";
import { measureCommand } from "../support/harness/measured-command.ts";
import { askWhenReady, jsonOf, until } from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";

const cluster = new ServeCluster({
  nodes: 2,
  regions: ["a"],
  flags: ["--partitions", "16"],
  runtime: "bun",
});
const { directory } = cluster;
const url = (at: number): string => cluster.node(at).url;

afterAll(() => cluster.close());

async function gyre(argv: readonly string[], environment = {}) {
  return JSON.parse(
    (await measureCommand(E2E_RUNTIME, [...argv, "--json"], { directory, environment })).stdout,
  );
}

async function restart(at: number): Promise<void> {
  await cluster.node(at).stop();
  await cluster.restart(at);
}

test("the first point is full, and later ones are increments that a backup token can take", async () => {
  const identity = await generateX25519Identity();
  writeFileSync(join(directory, "key.txt"), identity);
  const backup = [
    "backup",
    "--cluster",
    "points",
    "--encrypt-to",
    await identityToRecipient(identity),
    "--url",
  ];
  const write = (method: string, key: string) =>
    askWhenReady(`${url(0)}/v1/kv/default/${key}?consistency=all`, {
      method,
      ...(method === "PUT" && { body: key }),
    });
  await cluster.start();
  for (const key of ["kept", "deleted"]) await write("PUT", key);
  expect(await gyre([...backup, url(0)])).toMatchObject({ parent: null });
  await write("DELETE", "deleted");
  await write("PUT", "new");
  const create = [
    "token",
    "create",
    "--url",
    url(0),
    "--cluster-secret-file",
    cluster.secretFile,
    "--allow",
  ];
  const [admin, job] = [
    await gyre([...create, "admin", "admin"]),
    await gyre([...create, "backup", "job"]),
  ];
  expect(await gyre([...backup, url(1)], { GYRE_TOKEN: job.token })).toMatchObject({
    whyFull: null,
  });

  const restore = [
    "restore",
    "points",
    "--identity-file",
    "key.txt",
    "-n",
    "default",
    "--into",
    "copy",
  ];
  expect(await gyre([...restore, "--url", url(0)], { GYRE_TOKEN: admin.token })).toMatchObject({
    keys: 2,
  });
  const headers = { authorization: `Bearer ${admin.token}` };
  const listed = jsonOf<{ keys: { name: string }[] }>(
    await askWhenReady(`${url(0)}/v1/keys/copy`, { headers }),
  );
  expect(listed.keys.map(({ name }) => name)).toEqual(["kept", "new"]);
  expect(readdirSync(directory).filter((name) => name.includes("journal"))).toEqual([]);
  for (const name of readdirSync(join(directory, "points"), {
    recursive: true,
    encoding: "utf8",
  })) {
    expect([name, statSync(join(directory, "points", name)).mode & 0o077]).toEqual([name, 0]);
  }

  const successAt = async (at: number): Promise<string | undefined> => {
    const { body } = await askWhenReady(`${url(at)}/metrics`, { headers });
    return /^gyre_backup_last_success_timestamp_seconds (.*)/m.exec(
      Buffer.from(body).toString(),
    )?.[1];
  };
  const reported = await successAt(1);
  await until(
    "gossip to bring the time",
    async () => (await successAt(0)) === reported || undefined,
  );
  await cluster.node(1).stop();
  await restart(0);
  expect([Number(reported) > 0, await successAt(0)]).toEqual([true, reported]);
});
