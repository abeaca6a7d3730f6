/** Large values on real disks: migration from 0.1.0, and kill -9 during uploads. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { takeReleased } from "../support/harness/released-program.ts";
import { ask, until } from "../support/harness/requests.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";
import { ServeNode } from "../support/harness/serve-node.ts";

const READY_MS = 60_000;
const LONG = Buffer.from(Uint8Array.from({ length: 3_000_000 }, (_, i) => (i * i) >>> 8));

const root = mkdtempSync(join(tmpdir(), "gyre-large-"));
const data = join(root, "data");
let ports: readonly number[] = [];
let node: ServeNode | null = null;

beforeAll(async () => {
  ports = await freePorts(2);
});
afterAll(async () => {
  await node?.stop();
  rmSync(root, { recursive: true, force: true });
});

function start(program: readonly string[]): ServeNode {
  const [listen, peers] = ports.map((port) => `127.0.0.1:${port}`);
  const flags = ["--data", data, "--listen", `${listen}`, "--peer-listen", `${peers}`];
  node = new ServeNode("the node", `http://${listen}`, program, flags);
  return node;
}

const addressOf = (key: string): string => `http://127.0.0.1:${ports[0]}/v1/kv/default/${key}`;

async function put(key: string): Promise<void> {
  expect((await ask(addressOf(key), { method: "PUT", body: new Uint8Array(LONG) })).status).toBe(
    204,
  );
}

async function isWhole(key: string): Promise<boolean> {
  const { status, body } = await ask(addressOf(key));
  return status === 200 && body.equals(LONG);
}

const filesThere = (): readonly string[] => readdirSync(join(data, "values")).sort();

describe("a node", () => {
  const released = takeReleased("0.1.0");
  afterAll(() => released?.remove());

  test.skipIf(released === null)(
    "migrates the inline large values of 0.1.0, which then refuses the directory",
    async () => {
      const old = released?.command(E2E_RUNTIME) ?? [];
      const before = start(old);
      await before.ready(READY_MS);
      await put("old");
      await before.stop();
      const today = start(gyreCommand(E2E_RUNTIME));
      await today.ready(READY_MS);
      expect(await isWhole("old")).toBe(true);
      await until("the value in a file of its own", () =>
        filesThere().length === 1 ? true : undefined,
      );
      expect(await isWhole("old")).toBe(true);
      await today.stop();
      const again = start(old);
      expect(await again.ended).toBe(1);
      expect(again.output).toContain("Start a newer Gyre");
    },
  );

  test("that is killed during uploads keeps every acknowledged value and no orphaned file", async () => {
    const first = start(gyreCommand(E2E_RUNTIME));
    await first.ready(READY_MS);
    const acknowledged: string[] = [];
    const puts = Array.from({ length: 12 }, async (_, i) => {
      try {
        await put(`k${i}`);
        acknowledged.push(`k${i}`);
      } catch (error) {
        if (!(error instanceof TypeError)) throw error;
      }
    });
    await until("three acknowledged puts", () => (acknowledged.length >= 3 ? true : undefined));
    first.signal("SIGKILL");
    await Promise.all([first.ended, ...puts]);
    const second = start(gyreCommand(E2E_RUNTIME));
    await second.ready(READY_MS);
    for (const key of acknowledged) expect([key, await isWhole(key)]).toEqual([key, true]);
    const there = ["old", ...Array.from({ length: 12 }, (_, i) => `k${i}`)];
    let whole = 0;
    for (const key of there) if (await isWhole(key)) whole++;
    await until("orphaned files to be deleted", () =>
      filesThere().length === whole ? true : undefined,
    );
  });
});
