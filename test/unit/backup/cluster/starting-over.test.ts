/** A backup whose pages in key order prove too little starts over in ring order. */
import { afterAll, expect, test } from "bun:test";
import { STARTING_OVER } from "../../../../src/core/records/backup-entry.ts";
import type { FakeServer } from "../../../support/cli-platform.ts";
import { FakeS3 } from "../../../support/fake-s3.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";
import { FIRST_BACKUP, machine, PLACE } from "../points/point-commands.ts";
import { cli, contents, ok, succeeds } from "./live-commands.ts";

const KEYS = 10;
const SINGLE = ["backup", "--cluster", "b", "--retry-seconds", "0"];
const cluster = await LiveCluster.start(7000, ["eu"], { config: { runRows: 2 } });
afterAll(() => cluster.stop());
for (let i = 0; i < KEYS; i++) await ok(cluster, "PUT", `/v1/kv/default/k${i}`, { body: `v${i}` });

/** Starts over after `pages` pages in key order. As for a token that may only back up, other routes are forbidden. */
function givingUpAfter(pages: number): FakeServer {
  let left = pages;
  return async (request) => {
    const { target } = request;
    if (!target.includes("/backup")) return new Response(null, { status: 403 });
    const response = await cluster.server(request);
    if (!target.includes("cursor=k") || left-- > 0) return response;
    const headers = { "gyre-cluster": response.headers.get("gyre-cluster") ?? "" };
    await response.body?.cancel();
    return new Response(`${JSON.stringify({ ...STARTING_OVER, entries: 0 })}\n`, { headers });
  };
}

test.each([0, 2])("a backup that starts over after %d pages holds each key once", async (pages) => {
  const run = await succeeds(cli(cluster, new Map(), givingUpAfter(pages)), ...SINGLE);
  expect(run.errText().includes("starting over")).toBe(pages > 0);
  const verified = await succeeds(cli(cluster, run.stored), "verify", "b", "--json");
  expect(JSON.parse(verified.outText())).toMatchObject({ keys: KEYS, gaps: [] });
});

test("a backup that has started over resumes in ring order", async () => {
  const givingUp = givingUpAfter(2);
  const first = cli(cluster, new Map(), (request) =>
    /cursor=\d/.test(request.target)
      ? Promise.reject(new TypeError("fetch failed"))
      : givingUp(request),
  );
  expect(await first.run(...SINGLE)).toBe(3);
  const second = await succeeds(cli(cluster, first.stored), ...SINGLE, "--resume", "--json");
  expect(JSON.parse(second.outText()).keys).toBe(KEYS);
  await succeeds(second, "verify", "b");
});

test("a restore point that has started over holds each key once", async () => {
  const s3 = new FakeS3();
  await succeeds(machine(cluster, s3, givingUpAfter(2)), ...FIRST_BACKUP);
  const scope = ["--namespace", "default", "--into", "copy", "--json"];
  const run = await succeeds(machine(cluster, s3), "restore", PLACE, ...scope);
  expect(JSON.parse(run.outText()).keys).toBe(KEYS);
  expect(await contents(cluster, "copy")).toEqual(await contents(cluster, "default"));
});
