/** Finds intents and decisions in the nodes' databases. A request would resolve what it meets. */
import { copyFileSync, existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { ballotOf } from "../../../../src/core/atomic/columns.ts";
import { hasDecisions, hasIntent } from "../../../../src/core/intents/pending-rows.ts";
import { decodeRecord } from "../../../../src/core/records/record-codec.ts";
import { bodyIn } from "../../../../src/storage/tables/large-bodies.ts";
import { type Scene, sleep } from "../atomic/scene.ts";
import type { ChaosCluster } from "../chaos-cluster.ts";
import type { ChaosNode } from "../chaos-node.ts";
import { LOCAL_BYTES } from "../checkers/convergence.ts";

export interface Row {
  readonly node: number;
  readonly key: string;
  readonly ballot: number;
  readonly holds: readonly ("intent" | "decision")[];
}

/** Every row of every node, also of those that are down. */
export function rowsOf({ nodes }: ChaosCluster): Row[] {
  return nodes.flatMap((node) => {
    const copy = mkdtempSync(join(tmpdir(), "gyre-rows-"));
    try {
      copyDatabase(node, copy);
      return rowsIn(node.number, join(copy, "gyre.db"));
    } finally {
      rmSync(copy, { recursive: true });
    }
  });
}

/** By key, what the row with the highest ballot holds. */
export function newestOf(rows: readonly Row[]): Map<string, Row["holds"]> {
  const rising = rows.toSorted((a, b) => a.ballot - b.ballot);
  return new Map(rising.map(({ key, holds }) => [key, holds]));
}

/** A running node locks its database. The files of a paused one are what a crash would leave. */
function copyDatabase(node: ChaosNode, directory: string): void {
  node.pause();
  try {
    for (const name of ["gyre.db-wal", "gyre.db"]) {
      const path = join(node.data, name);
      if (existsSync(path)) copyFileSync(path, join(directory, name));
    }
  } finally {
    node.resume();
  }
}

function rowsIn(node: number, path: string): Row[] {
  const database = new DatabaseSync(path);
  try {
    const rows = database
      .prepare(`SELECT key, head, ${bodyIn("record")} AS body FROM record`)
      .all();
    return rows.map((row) => {
      const head = (row["head"] as Uint8Array).subarray(LOCAL_BYTES);
      const record = decodeRecord(head, row["body"] as Uint8Array);
      const holds: ("intent" | "decision")[] = [];
      if (hasIntent(record)) holds.push("intent");
      if (hasDecisions(record)) holds.push("decision");
      const key = Buffer.from(row["key"] as Uint8Array).toString("utf8");
      return { node, key, ballot: ballotOf(record), holds };
    });
  } finally {
    database.close();
  }
}

/** Waits until no row holds an intent or a decision. Reports those that still do after a minute. */
export async function reportUnswept(scene: Scene, cluster: ChaosCluster): Promise<void> {
  const giveUpAt = performance.now() + 60_000;
  const pending = (): Row[] => rowsOf(cluster).filter(({ holds }) => holds.length > 0);
  let left = pending();
  while (left.length > 0 && performance.now() < giveUpAt) {
    await sleep(1_000);
    left = pending();
  }
  for (const { node, key, holds } of left)
    scene.report("left", key, `node ${node} still has the ${holds.join(" and the ")}`);
}
