/** Creates a database in the style of the first releases, which a running node compacts into a new file. */
import { existsSync, statSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { until } from "../harness/requests.ts";

const FREE_BYTES = 64 * 1024 * 1024;
/** Roughly how long the copy takes under a campaign's load. */
const COPY_MS = 4_000;
const LATE_MS_MAX = 30_000;
/** Time from the emptied WAL to the first writes to the new file. */
const SWAP_MS = 100;

/** Removes the auto-vacuum pointer map and leaves most pages free. REQUIRES: the node is stopped. */
export function makeOld(data: string): void {
  const database = new DatabaseSync(`${data}/gyre.db`);
  try {
    database.exec(`PRAGMA auto_vacuum=NONE; VACUUM;
      CREATE TABLE padding (bytes BLOB); INSERT INTO padding VALUES (zeroblob(${FREE_BYTES})); DROP TABLE padding`);
  } finally {
    database.close();
  }
}

/** Resolves during the copy or, half of the time, while the copy replaces the database. */
export async function duringRenewal(data: string, below: (limit: number) => number): Promise<void> {
  const isThere = (): boolean => existsSync(`${data}/gyre.db.smaller`);
  await until("a node to copy its database", () => (isThere() ? true : undefined));
  const isLate = below(2) === 0;
  const giveUpAt = performance.now() + (isLate ? LATE_MS_MAX : below(COPY_MS));
  // The WAL is emptied last. Poll fast, because the window lasts only milliseconds.
  const isEmpty = (): boolean =>
    statSync(`${data}/gyre.db-wal`, { throwIfNoEntry: false })?.size === 0;
  while (isThere() && performance.now() < giveUpAt && !(isLate && isEmpty())) {
    await new Promise((wake) => setTimeout(wake, isLate ? 1 : 10));
  }
  if (isLate) await new Promise((wake) => setTimeout(wake, below(SWAP_MS)));
}
