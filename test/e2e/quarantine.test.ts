/** `gyre verify --repair` and `gyre quarantine` on a machine with `--cores`, beside a node that has its other copies. */
import { afterAll, expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { openTestDirectory } from "../support/data-directories.ts";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { until } from "../support/harness/requests.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";
import { ServeNode } from "../support/harness/serve-node.ts";
import { createTestHasher } from "../support/hasher.ts";
import { holding, keyIn, quarantine } from "../support/quarantined-rows.ts";
import { systemDriver } from "../support/sqlite-drivers.ts";
import { storeOver } from "../support/store-bench.ts";

const directory = mkdtempSync(join(tmpdir(), "gyre-quarantine-"));
const started: ServeNode[] = [];
afterAll(async () => {
  await Promise.all(started.map((node) => node.stop()));
  rmSync(directory, { recursive: true, force: true });
});

function gyre(...argv: string[]): Promise<{ code: unknown; out: string; err: string }> {
  const [command, ...prefix] = gyreCommand(E2E_RUNTIME);
  return new Promise((resolve) => {
    execFile(command, [...prefix, ...argv], (error, out, err) =>
      resolve({ code: error?.code ?? 0, out, err }),
    );
  });
}

async function quarantineIn(path: string, key: string): Promise<void> {
  const opened = openTestDirectory(await systemDriver(), path);
  const { store, clock } = storeOver(await createTestHasher(), opened.disk);
  quarantine(store, keyIn(1, key), holding(`old ${key}`));
  clock.endTurn();
  store.close();
  opened.close();
}

/** Flips a bit in each copy of the text. Returns whether the member has any. */
function damage(member: string, text: string): boolean {
  const file = join(member, "gyre.db");
  const bytes = readFileSync(file);
  const isThere = bytes.includes(text);
  for (let at = bytes.indexOf(text); at !== -1; at = bytes.indexOf(text))
    bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  writeFileSync(file, bytes);
  return isThere;
}

test("a machine repairs what verify found, and one command restores and drops its members' quarantined rows", async () => {
  const [port = 0, peer = 0, otherPort = 0, otherPeer = 0] = await freePorts(4, [0, 100, 200]);
  const secret = join(directory, "secret");
  writeFileSync(secret, "ab".repeat(32), { mode: 0o600 });
  const serve = (name: string, at: number, peerAt: number, ...more: string[]): ServeNode => {
    const node = new ServeNode(name, `http://127.0.0.1:${at}`, gyreCommand(E2E_RUNTIME), [
      ...["--data", join(directory, name), "--cluster-secret-file", secret, "--partitions", "16"],
      ...["--listen", `127.0.0.1:${at}`, "--peer-listen", `127.0.0.1:${peerAt}`],
      ...["--bootstrap-expect", "2", ...more],
    ]);
    started.push(node);
    return node;
  };
  const first = serve("machine", port, peer, "--cores", "2");
  const other = serve("other", otherPort, otherPeer, "--join", `http://127.0.0.1:${peer}`);
  await Promise.all([first.ready(60_000), other.ready(60_000)]);
  const urlOf = (key: string): string => `${first.url}/v1/kv/default/${key}?consistency=all`;
  await until("a put at both owners", async () => {
    return (await fetch(urlOf("cold"), { method: "PUT", body: "a cold value" })).ok || undefined;
  });
  await first.stop();

  const root = join(directory, "machine");
  const members = [root, join(root, "members", "1")];
  for (const [index, path] of members.entries()) await quarantineIn(path, `lost-${index}`);
  const damaged = members.map((path) => damage(path, "a cold value"));
  const found = await gyre("verify", root, "--repair", "--json");
  expect([found.code, JSON.parse(found.out)]).toMatchObject([
    1,
    { repairRequested: true, members: damaged.map((repairRequested) => ({ repairRequested })) },
  ]);

  const machine = serve("machine", port, peer, "--cores", "2");
  await machine.ready(60_000);
  await until("the scrub", () => machine.output.includes('"scrub-ended"') || undefined);
  await until("the row's recovery", async () => {
    const metrics = await (await fetch(`${machine.url}/metrics`)).text();
    return /^gyre_rows_recovered_total 1$/m.test(metrics) || undefined;
  });
  await until("all members to be up", async () => {
    const response = await fetch(`${machine.url}/v1/cluster/explain/default/lost-1`);
    const { owners } = (await response.json()) as { owners?: { siblings: unknown }[] };
    return owners?.every(({ siblings }) => siblings !== null) || undefined;
  });

  const at = ["--url", machine.url];
  const listed = await gyre("quarantine", "list", ...at);
  expect([listed.code, listed.out.match(/"lost-\d"/g)?.toSorted()]).toEqual([
    0,
    ['"lost-0"', '"lost-1"'],
  ]);
  expect(await gyre("quarantine", "restore", "lost-1", ...at)).toMatchObject({ code: 0 });
  expect(await (await fetch(urlOf("lost-1"))).text()).toBe("old lost-1");
  const dropped = await gyre("quarantine", "drop", "--all", "--yes", "--json", ...at);
  expect(JSON.parse(dropped.out)).toEqual({ dropped: 1, kept: 0 });
  await machine.stop();

  const after = JSON.parse((await gyre("verify", root, "--json")).out);
  expect(after).toMatchObject({
    verdict: "sound",
    members: members.map(() => ({ database: { asideRows: 0 } })),
  });
});
