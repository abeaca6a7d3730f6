/** The namespaces and keys that several rows share. Each is made when the first row needs it. */
import { strict as assert } from "node:assert";
import { writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import type { GyreClient } from "../../src/client/client.ts";
import { inSlices, namesOf, once, VALUE } from "./calls.ts";
import type { Etcd } from "./etcd.ts";
import type { Gyre } from "./gyre.ts";

const KINDS = {
  plain: { kind: "plain" },
  atomic: { kind: "atomic" },
  transactions: { kind: "atomic", transactions: true },
  counters: { kind: "counters", windowSeconds: 3_600 },
} as const;
const BATCH_KEYS = 500;
const BATCH_TRIES = 20;
/** The live keys behind the dead ones of a queue. */
export const QUEUED = 10;

export const namespaceOf = once(async (gyre: Gyre, namespace: string, kind: keyof typeof KINDS) => {
  await gyre.client.ensureNamespace(namespace, KINDS[kind]);
  return gyre.connect({ namespace, ...(KINDS[kind].kind === "atomic" && { atomic: true }) });
});

type Change = { op: "put"; text: string; ttl?: number } | { op: "delete" };

/** Repeats what a busy node refuses. */
export function write(
  client: GyreClient,
  keys: readonly string[],
  change: Change = { op: "put", text: VALUE },
): Promise<void> {
  return inSlices(keys, BATCH_KEYS, async (slice) => {
    for (let left = slice, tries = 0; left.length > 0; tries++) {
      assert(tries < BATCH_TRIES, `A batch still fails after ${tries} tries`);
      const results = await client.batch(left.map((key) => ({ ...change, key })));
      left = left.filter((_, index) => (results[index]?.status ?? 500) >= 300);
    }
  });
}

/** A file for `gyre import`. */
export const inputOf = once((gyre: Gyre, count: number) => {
  const file = gyre.pathOf(`${count}.ndjson`);
  const lines = namesOf("k:", count).map((key) => `${JSON.stringify({ key, value: VALUE })}\n`);
  writeFileSync(file, lines.join(""));
  return file;
});

/** The namespace `n${count}`, with that many keys under `k:`. */
export const filled = once(async (gyre: Gyre, count: number) => {
  const client = await namespaceOf(gyre, `n${count}`, "plain");
  await gyre.command("import", inputOf(gyre, count), "-n", `n${count}`, "--quiet");
  return client;
});

/** Returns the prefix of the keys. */
export const etcdFilled = once(async (etcd: Etcd, count: number) => {
  await etcd.write(namesOf(`n${count}/k:`, count));
  return `n${count}/k:`;
});

/** A queue under `job:`, whose first `count` jobs are gone. */
export const queueOf = once(async (gyre: Gyre, count: number, how: "deleted" | "expired") => {
  const client = await namespaceOf(gyre, `${how}${count}`, "plain");
  const gone = namesOf("job:", count);
  await write(client, gone, { op: "put", text: VALUE, ...(how === "expired" && { ttl: 1 }) });
  await (how === "expired" ? pause(1_500) : write(client, gone, { op: "delete" }));
  await write(client, namesOf("job:z", QUEUED));
  return client;
});
