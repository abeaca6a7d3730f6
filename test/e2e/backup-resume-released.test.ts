/** A backup that one version has begun, and another resumes. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { promisify } from "node:util";
import { BACKUP_PAGE_BYTES } from "../../src/core/base/limits.ts";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { RELEASE_0_4, takeReleased } from "../support/harness/released-program.ts";
import { ask, askWhenReady } from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";

const KEYS = 3;
const released = takeReleased(RELEASE_0_4);
const today = gyreCommand(E2E_RUNTIME);
const old = released?.command("bun") ?? today;
const cluster = new ServeCluster({ nodes: 1, regions: ["a"], flags: ["--partitions", "16"] });

afterAll(async () => {
  await cluster.close();
  released?.remove();
});

function run([command, ...entry]: typeof today, ...argv: string[]) {
  return promisify(execFile)(command, [...entry, ...argv, "--json"], { cwd: cluster.directory });
}

/** Loses its connection after the first page with a value. */
async function interrupt(program: typeof today, folder: string): Promise<void> {
  let isCut = false;
  const proxy = createServer((request, response) => {
    if (isCut) return void request.socket.destroy();
    void ask(cluster.node(0).url + request.url, {}).then(({ status, headers, body }) => {
      isCut = body.length > BACKUP_PAGE_BYTES / 2;
      response.writeHead(status, Object.fromEntries(headers)).end(body);
    });
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const backup = run(program, "backup", "--cluster", folder, "--url", url, "--retry-seconds", "0");
  await expect(backup.finally(() => proxy.close())).rejects.toMatchObject({ code: 3 });
}

function resume(program: typeof today, folder: string) {
  return run(program, "backup", "--cluster", folder, "--url", cluster.node(0).url, "--resume");
}

describe.skipIf(released === null)("an interrupted backup", () => {
  beforeAll(async () => {
    await cluster.start();
    const put = { method: "PUT", body: "x".repeat(BACKUP_PAGE_BYTES / 2) };
    for (let i = 0; i < KEYS; i++)
      await askWhenReady(`${cluster.node(0).url}/v1/kv/default/k${i}`, put);
  });

  test("of 0.4.0 is finished today", async () => {
    await interrupt(old, "old");
    expect((await resume(today, "old")).stderr).toContain("resuming");
    expect(JSON.parse((await run(today, "verify", "old")).stdout)).toMatchObject({ keys: KEYS });
  });

  test("in key order goes on after a restart of the node", async () => {
    await interrupt(today, "new");
    await cluster.node(0).stop();
    await cluster.restart(0);
    expect((await resume(today, "new")).stderr).not.toContain("starting over");
    expect(JSON.parse((await run(today, "verify", "new")).stdout)).toMatchObject({ keys: KEYS });
  });
});
