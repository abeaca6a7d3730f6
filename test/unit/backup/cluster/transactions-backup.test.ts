/** Cluster backups of namespaces with transactions, against a whole node in this process. */
import { afterAll, expect, test } from "bun:test";
import type { Manifest } from "../../../../src/backup/cluster/backup-files.ts";
import type { Planned } from "../../../../src/backup/restore/restore-plan.ts";
import {
  clusterTransactionsNote,
  nodeTransactionsNote,
} from "../../../../src/cli/backup/transactions-note.ts";
import { isoTime } from "../../../../src/program/text/output.ts";
import { createFakePlatform } from "../../../support/cli-platform.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";
import { cli } from "./live-commands.ts";

const cluster = await LiveCluster.start(7100, ["eu"]);
afterAll(() => cluster.stop());
const platform = createFakePlatform();
platform.servers.set(cluster.url, (request) => cluster.server(request));
platform.environment["GYRE_URL"] = cluster.url;

/** What this command alone prints. It must succeed. */
async function run(...words: string[]): Promise<{ readonly out: string; readonly err: string }> {
  const before = { out: platform.outText().length, err: platform.errText().length };
  expect(await platform.run(...words)).toBe(0);
  return { out: platform.outText().slice(before.out), err: platform.errText().slice(before.err) };
}

async function transactionsOf(name: string): Promise<unknown> {
  return JSON.parse((await run("namespace", "show", name, "--json")).out).transactions;
}

function restore(from: string, into: string, ...more: string[]) {
  return run("restore", "b", "--namespace", from, "--into", into, ...more);
}

await run("namespace", "create", "app", "--kind", "atomic", "--transactions", "true");
await run("namespace", "create", "locks", "--kind", "atomic");
await cluster.fetch("/v1/kv/app/user:7", { method: "PUT", body: "ann" });
await run("backup", "--cluster", "b");
const manifest: Manifest = JSON.parse(
  new TextDecoder().decode(platform.stored.get("b/cluster.json")),
);

test("a backup has the version that describes transactions", () => {
  expect(manifest.version).toBe(4);
});

test("a restore says which transactions may be incomplete", async () => {
  const { out } = await restore("app", "copy");
  expect(out).toContain("copy may hold part of a transaction");
  expect(out).toContain(`between ${isoTime(manifest.startedAtMs)} and`);
  expect(out).toContain("acknowledged earlier are whole");
  expect(await transactionsOf("copy")).toBe(true);
});

test("a restore asks nothing on a terminal, and still takes --yes", async () => {
  const atTerminal = (into: string, ...more: string[]) =>
    Object.assign(cli(cluster, platform.stored), { stdinIsTerminal: true, confirms: false }).run(
      ...["restore", "b", "--namespace", "app", "--into", into, ...more],
    );
  expect([await atTerminal("unasked"), await atTerminal("agreed", "--yes")]).toEqual([0, 0]);
});

test("with --json the namespace is marked, and the warning goes to stderr", async () => {
  const { out, err } = await restore("app", "json", "--json");
  expect(JSON.parse(out).namespaces).toMatchObject([{ mayHoldPartialTransactions: true }]);
  expect(err).toContain("json may hold part of a transaction");
});

test("the warning depends on the backup, not on the namespace that takes it", async () => {
  await run("namespace", "create", "without", "--kind", "atomic");
  expect((await restore("app", "without")).out).toContain("without may hold part");
  await run("namespace", "create", "with", "--kind", "atomic", "--transactions", "true");
  expect((await restore("locks", "with")).out).not.toContain("transaction");
  expect(await transactionsOf("with")).toBe(true);
});

test("no transaction is called whole if keys are left out", async () => {
  const source = manifest.namespaces.find(({ namespace }) => namespace.name === "app");
  const planned = [{ name: "app", source, prefix: "", transactions: true }] as Planned[];
  for (const note of [
    (await restore("app", "some", "--prefix", "user:")).out,
    clusterTransactionsNote({ ...manifest, gaps: ["a gap"] }, planned, new Map()),
    clusterTransactionsNote(manifest, planned, new Map([["app", {}]])),
  ]) {
    expect(note).toContain("any transaction may be incomplete");
  }
});

test("the note for a node's backup depends on what becomes of the other nodes", () => {
  const request = { backup: "b", data: "d", wholeCluster: false };
  expect(nodeTransactionsNote(undefined, request)).toBe("");
  expect(nodeTransactionsNote(["app"], request)).toContain("the other nodes supply");
  expect(nodeTransactionsNote(["app"], { ...request, newCluster: "x" })).toContain(
    "any transaction",
  );
  expect(nodeTransactionsNote(["app"], { ...request, wholeCluster: true })).toContain(
    "not one instant",
  );
});
