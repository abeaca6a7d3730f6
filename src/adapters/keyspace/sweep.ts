/** Deletes chunks that no manifest refers to: those of a crashed writer, or of a value that was replaced unread. */
import type { ListedKey } from "../../client/contract/types.ts";
import { runBatches } from "./batches.ts";
import { chunkIn, manifestIn } from "./chunks.ts";
import type { Connection } from "./connection.ts";

/** Younger chunks may belong to a write in progress. The writer's clock may be behind by nearly as much. */
const ORPHAN_AGE_MS_MIN = 86_400_000;

/** Sweeps one page of a listing. */
export async function sweep(connection: Connection, page: readonly ListedKey[]): Promise<void> {
  const listedIds = new Set(page.map(({ metadata }) => manifestIn(metadata)?.id));
  const suspects = page.flatMap((listed) => {
    const chunk = chunkIn(listed);
    if (chunk === undefined || listedIds.has(chunk.id)) return [];
    return Date.now() - chunk.writtenMs > ORPHAN_AGE_MS_MIN ? [{ ...chunk, ...listed }] : [];
  });
  // A listing is not linearizable, and the manifest may be on another page.
  const owners = await runBatches(
    connection,
    suspects.map(({ owner }) => ({ op: "get", key: owner })),
  );
  const orphans = suspects.filter(
    ({ id, owner }) => manifestIn(owners.get(owner)?.metadata)?.id !== id,
  );
  await runBatches(
    connection,
    orphans.map(({ name }) => ({ op: "delete", key: name })),
  );
}
