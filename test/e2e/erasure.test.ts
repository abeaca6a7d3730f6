/** Old values leave every file of a real node, although it never runs for long. */
import { expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createClient } from "../../src/client/client.ts";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { ask, until } from "../support/harness/requests.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";
import { ServeNode } from "../support/harness/serve-node.ts";

const WAIT_MS = 60_000;
const textOf = (name: string, bytes = 300): string => `<value ${name}>`.padEnd(bytes, ".");

function valuesIn(data: string): string[] {
  const found = new Set<string>();
  for (const entry of readdirSync(data, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    try {
      const text = readFileSync(join(entry.parentPath, entry.name), "latin1");
      for (const [, name] of text.matchAll(/<value ([a-z ]+)>/g)) found.add(name as string);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    }
  }
  return [...found].sort();
}

test("value files, a deleted namespace, atomic values and intents are erased", async () => {
  const root = mkdtempSync(join(tmpdir(), "gyre-erasure-"));
  const data = join(root, "data");
  const [listen, peers] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const url = `http://${listen}`;
  const flags = ["--data", data, "--listen", `${listen}`, "--peer-listen", `${peers}`];
  const start = () => new ServeNode("the node", url, gyreCommand(E2E_RUNTIME), flags);
  let node = start();
  try {
    await node.ready(WAIT_MS);
    const gyre = createClient({ endpoints: url });
    await gyre.put("kept", textOf("kept"));
    await gyre.put("large", textOf("large", 3_000_000));
    await gyre.createNamespace("gone");
    await gyre.put("key", textOf("namespace"), { namespace: "gone" });
    await gyre.createNamespace("atomic", { kind: "atomic", transactions: true });
    const atomic = createClient({ endpoints: url, namespace: "atomic" });
    await atomic.put("a", textOf("atomic"));
    await atomic.transaction().put("a", textOf("intent")).put("b", textOf("intent")).commit();
    expect(valuesIn(data)).toEqual(expect.arrayContaining(["intent", "large", "namespace"]));

    await atomic.put("a", "new");
    await atomic.delete("b");
    await gyre.delete("large");
    expect((await ask(`${url}/v1/namespaces/gone`, { method: "DELETE" })).status).toBeLessThan(300);
    // A clean stop would truncate the log.
    node.crash();
    await node.ended;
    node = start();
    await node.ready(WAIT_MS);
    await until(
      "only the live value to remain",
      () => valuesIn(data).join() === "kept" || undefined,
      WAIT_MS,
    );
    expect((await ask(`${url}/v1/kv/default/kept`)).body.toString()).toBe(textOf("kept"));
  } finally {
    await node.stop();
    rmSync(root, { recursive: true, force: true });
  }
});
