/**
 * Keeps limiters with different windows apart when they count the same key under one prefix. The first to count a key
 * claims it, and uses the key's own name as a lone limiter does. The others get a name for each window:
 *
 *   side name "window"       = the claim: the window in ms, as text. It outlives all counters of the key
 *   side name "window:" + ms = the counter of another window
 */
import type { AddResult } from "../../client/contract/types.ts";
import type { Connection } from "./connection.ts";
import { allowUnmet, failAfterWrite } from "./failures.ts";
import { writeHotKey } from "./hot-keys.ts";
import { sideName } from "./names.ts";
import { ttlOption } from "./ttl.ts";

/** Covers the time between reading a claim and counting. */
const CLAIM_MARGIN_MS = 60_000;

/** The name under which this window counts the key. */
export async function counterName(
  { client, namespace }: Connection,
  name: string,
  windowMs: number,
): Promise<string> {
  const owner = await client.getText(await sideName(name, "window"), { namespace, fresh: true });
  return await nameFor(name, windowMs, owner);
}

/** Calls `count` with the name of this window's counter, and keeps the claim alive for as long as that counter. */
export async function countApart(
  connection: Connection,
  name: string,
  windowMs: number,
  count: (name: string) => Promise<AddResult>,
): Promise<AddResult> {
  const { client, namespace } = connection;
  const claimName = await sideName(name, "window");
  let counted: AddResult | undefined;
  // A round is repeated only if another limiter has made or renewed the claim.
  for (;;) {
    const read = client.get(claimName, { namespace, fresh: true });
    const claim = await (counted ? read.catch(failAfterWrite) : read);
    if (claim.status !== "found") {
      if (counted) return counted;
      const ttl = ttlOption(2 * windowMs + CLAIM_MARGIN_MS);
      // An add, which the client always retries. The bound fails it if there is a claim.
      const id = idOf(windowMs);
      await writeHotKey(connection, (call) =>
        client.add(claimName, id, { ...call, ttl, max: id }),
      ).catch(allowUnmet);
      continue;
    }
    counted ??= await count(await nameFor(name, windowMs, claim.value.text()));
    const { expires } = counted;
    const neededMs = expires === null ? Number.POSITIVE_INFINITY : expires * 1000 + CLAIM_MARGIN_MS;
    if (claim.value.expires === null || claim.value.expires * 1000 >= neededMs) return counted;
    const expiry =
      expires === null ? { ttl: 0 } : { expires: Math.ceil((neededMs + windowMs) / 1000) };
    const options = { ifMatch: claim.etag, ...expiry };
    const touched = writeHotKey(connection, (call) =>
      client.touch(claimName, { ...call, ...options }),
    );
    if (await touched.catch(allowUnmet).catch(failAfterWrite)) return counted;
  }
}

async function nameFor(name: string, windowMs: number, owner: string | undefined): Promise<string> {
  const id = idOf(windowMs);
  return owner === undefined || Number(owner) === id ? name : await sideName(name, `window:${id}`);
}

function idOf(windowMs: number): number {
  return Math.min(Math.ceil(windowMs), Number.MAX_SAFE_INTEGER);
}
