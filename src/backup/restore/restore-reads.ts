/** Reads what the target of a restore holds under the keys of a backup. */
import type { BatchResult } from "../../client/contract/types.ts";
import { fromBase64 } from "../../client/contract/wire.ts";
import { CliError } from "../../program/platform/errors.ts";
import { isOverload } from "../../program/remote/throttle.ts";
import type { Session } from "../cluster/backup-session.ts";

/** Whatever the namespace's defaults are, these see all that a restore has written. */
const ALL_VALUES = { conflict: "siblings", consistency: "quorum", sloppy: false } as const;

/** Returns the live values of each key, and none for a missing key. REQUIRES: at most one batch of keys. */
export async function readValues(
  session: Session,
  namespace: string,
  keys: readonly string[],
): Promise<ReadonlyMap<string, readonly Uint8Array[]>> {
  const found = new Map<string, readonly Uint8Array[]>();
  for (const batch of session.pace(namespace).cut(keys)) {
    // Under a rate limit, the rest could take minutes.
    if (found.size > 0 && session.isStopped())
      throw new CliError("Stopped while reading keys; run the same command to resume");
    await readBatch(session, namespace, batch, found);
  }
  return found;
}

async function readBatch(
  session: Session,
  namespace: string,
  keys: readonly string[],
  found: Map<string, readonly Uint8Array[]>,
): Promise<void> {
  const backoff = session.backoff();
  for (let open = keys; open.length > 0; open = open.filter((key) => !found.has(key))) {
    const before = found.size;
    const gets = open.map((key) => ({ op: "get", key }) as const);
    await session.pace(namespace).turn(gets.length);
    const results = await session.retry(() =>
      session.client.batch(gets, { namespace, ...ALL_VALUES }),
    );
    for (const [index, key] of open.entries()) {
      const values = valuesOf(results[index]);
      if (values !== null) found.set(key, values);
    }
    const hasWaited = isOverload(results) && !session.isStopped() && (await backoff.pause(results));
    if (hasWaited || found.size > before) continue;
    // A single get has no limit on its size, and either waits out a failure or reports it.
    const key = open[0] as string;
    found.set(key, await readOne(session, namespace, key));
  }
}

/** Null if the key was not read. */
function valuesOf(result: BatchResult | undefined): readonly Uint8Array[] | null {
  if (result?.status === 404) return [];
  if (result?.status === 200) return [fromBase64(result.value ?? "")];
  if (result?.status !== 300) return null;
  const { siblings } = result as BatchResult & { readonly siblings: { readonly value: string }[] };
  return siblings.map(({ value }) => fromBase64(value));
}

async function readOne(
  session: Session,
  namespace: string,
  key: string,
): Promise<readonly Uint8Array[]> {
  const got = await session.retry(() => session.client.get(key, { namespace, ...ALL_VALUES }));
  if (got.status === "missing") return [];
  return got.status === "found" ? [got.value.bytes] : got.values.map(({ bytes }) => bytes);
}
