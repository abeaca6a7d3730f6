/** Creates a database in the style of the first releases, which a running node compacts into a new file. */
import { statSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { until } from "../support/harness/requests.ts";

const FREE_BYTES = 64 * 1024 * 1024;
const WAIT_MS = 120_000;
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

export type Moment = "during the copy" | "at the swap";

function sizeOf(path: string): number | undefined {
  return statSync(path, { throwIfNoEntry: false })?.size;
}

export async function renewalBegun(data: string): Promise<void> {
  await until("a node to copy its database", () => sizeOf(`${data}/gyre.db.smaller`), WAIT_MS, 1);
}

/** Resolves at a random point of the copy or, if `isLate`, while the copy replaces the database. */
export async function duringRenewal(
  data: string,
  isLate: boolean,
  below: (limit: number) => number,
): Promise<Moment> {
  const usedBytes = statSync(`${data}/gyre.db`).size - FREE_BYTES;
  const cutAtBytes = isLate ? Number.POSITIVE_INFINITY : below(Math.max(1, usedBytes));
  let hasLogged = false;
  const reached = (): Moment | undefined => {
    const copiedBytes = sizeOf(`${data}/gyre.db.smaller`);
    // The WAL is emptied last.
    const isLogEmpty = !sizeOf(`${data}/gyre.db-wal`);
    if (copiedBytes === undefined || (hasLogged && isLogEmpty)) return "at the swap";
    hasLogged ||= !isLogEmpty;
    return copiedBytes >= cutAtBytes ? "during the copy" : undefined;
  };
  // Poll fast, because the swap lasts only milliseconds.
  const moment = await until("the copy to advance", reached, WAIT_MS, 1);
  if (isLate) await new Promise((wake) => setTimeout(wake, below(SWAP_MS)));
  return moment;
}
