/** Each release before 0.3.0 keeps away from data with a partition key, which it would misplace. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { RELEASE_0_3, RELEASES, takeReleased } from "../support/harness/released-program.ts";
import { ask, jsonOf, until } from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";
import { runGyre } from "../support/released/operator.ts";

setDefaultTimeout(120_000);

const TODAY = gyreCommand(E2E_RUNTIME);
const RULED = { method: "PUT", body: '{"partitionKey":{"delimiter":":","depth":2}}' };
const older = RELEASES.slice(0, RELEASES.indexOf(RELEASE_0_3));
const released = older.flatMap((commit) => takeReleased(commit) ?? []);
const programs = released.map((one) => one.command(E2E_RUNTIME));
afterAll(() => {
  for (const one of released) one.remove();
});
// A checkout without the git history does not have the released commits.
const withHistory = test.skipIf(released.length === 0);

function contents(directory: string): string[] {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true });
  return files
    .filter((file) => file.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
    .map((path) => `${path} ${createHash("sha256").update(readFileSync(path)).digest("hex")}`)
    .sort();
}

/** Returns what the program printed. */
function refusal([program = "", ...words]: readonly string[], ...args: string[]): string {
  const run = spawnSync(program, [...words, ...args], { encoding: "utf8", timeout: 60_000 });
  expect(run.status).toBeGreaterThan(0);
  return run.stdout + run.stderr;
}

withHistory("an older release as a member blocks the first partition key", async () => {
  const program = (index: number) => (index === 0 ? TODAY : (programs.at(-1) ?? []));
  const cluster = new ServeCluster({ nodes: 2, regions: ["eu"], program });
  try {
    await cluster.start();
    const [ours, theirs] = cluster.nodes.map(({ url }) => `${url}/v1/namespaces/users`);
    expect(jsonOf(await ask(ours ?? "", RULED))).toMatchObject({ code: "members_too_old" });
    expect((await ask(theirs ?? "", RULED)).status).toBe(400);
    expect((await ask(ours ?? "")).status).toBe(404);
  } finally {
    await cluster.close();
  }
});

withHistory("no older release joins or opens such data, even after its deletion", async () => {
  const program = (index: number) => programs[index - 1] ?? TODAY;
  const nodes = 1 + programs.length;
  const cluster = new ServeCluster({ nodes, founders: 1, regions: ["eu"], program });
  try {
    await cluster.start();
    const { url } = cluster.node(0);
    const at = (name: string) => join(cluster.directory, name);
    expect((await ask(`${url}/v1/namespaces/users`, RULED)).status).toBe(201);
    await ask(`${url}/v1/kv/users/user:1:a`, { method: "PUT", body: "v" });
    await runGyre(TODAY, "backup", "--cluster", at("cluster"), "--url", url);
    const backup: string = JSON.parse(await runGyre(TODAY, "backup", "--url", url, "--json")).path;
    expect((await ask(`${url}/v1/namespaces/users`, { method: "DELETE" })).status).toBe(204);

    for (const old of programs.map(() => cluster.add())) {
      await until(
        "a refused join",
        async () => /join-refused.*partition keys/.exec(old.output) ?? undefined,
      );
      await old.stop();
    }
    expect(jsonOf(await ask(`${url}/v1/cluster/backup`))).toMatchObject({ regions: ["eu"] });
    expect(refusal(programs.at(-1) ?? [], "restore", at("cluster"), "--url", url)).toContain(
      "not a cluster backup of format",
    );
    await cluster.node(0).stop();

    await runGyre(TODAY, "restore", backup, "--data", at("restored"), "--new-cluster", "copy");
    for (const path of [cluster.dataOf(0), at("restored")]) await runGyre(TODAY, "verify", path);
    const listeners = [
      "--listen",
      new URL(url).host,
      "--peer-listen",
      new URL(cluster.peerUrlOf(0)).host,
    ];
    const before = contents(cluster.dataOf(0));
    for (const old of programs) {
      const said = refusal(old, "serve", "--data", cluster.dataOf(0), ...listeners);
      expect(said).toContain("Cannot open a database of format 6");
      expect(contents(cluster.dataOf(0))).toEqual(before);
      expect(refusal(old, "restore", backup, "--data", at("old"))).toMatch(/format (is )?6/);
    }
  } finally {
    await cluster.close();
  }
});
