/**
 * Writes one quarantined row back, as an ordinary new write. Merging the old row instead could replace values that its
 * context covers (docs/internals/node-backups.md#an-operator-settles-the-quarantine).
 */

import type { GyreClient } from "../../client/client.ts";
import { GyreError } from "../../client/contract/errors.ts";
import type { GetResult, GyreValue, WriteOptions } from "../../client/contract/types.ts";
import { keyTarget } from "../../client/contract/wire.ts";
import { base64Decode, compareBytes } from "../../core/base/bytes.ts";
import { parseJson } from "../../core/encoding/json-numbers.ts";
import type { Api } from "../../http/openapi/api.ts";
import { getJson } from "../../program/remote/connection.ts";
import type { NamespaceView } from "../../program/remote/views.ts";
import { liveSiblings, type Row, type RowSibling } from "./member-quarantine.ts";

/**
 * - `restored`: the key now has the row's values. `present`: it had them already.
 * - `conflict`: the key has been written or deleted. `failed`: a later attempt may succeed.
 * - `unusable`: the row has nothing to write back, or nowhere to go.
 */
export type Outcome =
  | { readonly outcome: "restored" | "present" }
  | { readonly outcome: "conflict" | "failed" | "unusable"; readonly reason: string };

export interface Destination {
  readonly client: GyreClient;
  /** Undefined if it was deleted. */
  readonly namespace: NamespaceView | undefined;
  readonly mayOverwrite: boolean;
  readonly nowMs: number;
}

const CHANGED: Outcome = { outcome: "conflict", reason: "the key was written during the restore" };

/** REQUIRES: the row has its values. @throws GyreConnectionError, and GyreError if the token is refused. */
export async function writeBack(row: Row, to: Destination): Promise<Outcome> {
  const unusable = (reason: string): Outcome => ({ outcome: "unusable", reason });
  const { namespace } = to;
  const live = liveSiblings(row, to.nowMs);
  if (row.damaged || row.key === null) return unusable("the row is damaged");
  if (namespace === undefined) return unusable("its namespace was deleted");
  // A restore merges counters instead of quarantining them. An add could count a share twice.
  if (namespace.kind === "counters") return unusable("a counter cannot be written back");
  if (live.length === 0) return unusable("its values are deleted or have expired");
  try {
    return await new KeyRestore(to.client, namespace, row.key).run(live, to.mayOverwrite);
  } catch (error) {
    if (!(error instanceof GyreError) || error.status === 401) throw error;
    return error.status === 412 ? CHANGED : { outcome: "failed", reason: error.message };
  }
}

class KeyRestore {
  readonly #client: GyreClient;
  readonly #key: string;
  readonly #options: Pick<WriteOptions, "conflict" | "consistency" | "sloppy"> & {
    readonly namespace: string;
  };

  constructor(client: GyreClient, { name, kind }: NamespaceView, key: string) {
    this.#client = client;
    this.#key = key;
    // A newer write may have reached only one owner.
    const everyOwner = { consistency: "all", sloppy: false, conflict: "siblings" } as const;
    this.#options = { namespace: name, ...(kind !== "atomic" && everyOwner) };
  }

  async run(live: readonly RowSibling[], mayOverwrite: boolean): Promise<Outcome> {
    // Unlike a get, this tells a deleted key from one that was never written, and shows hints.
    const path = `/v1/cluster/explain/${encodeURIComponent(this.#options.namespace)}`;
    const target = keyTarget(path, this.#key);
    const { owners, hints } = await getJson<Api<"Explanation">>(this.#client, target);
    const silent = owners.find(({ siblings }) => siblings === null);
    if (silent !== undefined) {
      const reason = `its owner ${silent.id.slice(0, 8)} does not respond, and may have newer data`;
      return { outcome: "failed", reason };
    }
    if (hints.length > 0)
      return { outcome: "failed", reason: "a hint with a newer write has yet to reach its owner" };
    if (owners.every(({ siblings }) => siblings?.length === 0))
      return await this.#write(live, { ifNoneMatch: "*" });
    const current = await this.#client.get(this.#key, { ...this.#options, fresh: true });
    const values = valuesOf(current);
    if (live.every((sibling) => values.some((value) => isSame(sibling, value))))
      return { outcome: "present" };
    const isMissing = current.status === "missing";
    if (!mayOverwrite) {
      const reason = isMissing
        ? "the key has been deleted, or has expired"
        : "the key has another value";
      return { outcome: "conflict", reason };
    }
    const unchanged = isMissing ? { ifNoneMatch: "*" } : { ifMatch: current.etag };
    return await this.#write(live, { ...unchanged, context: current.context });
  }

  /**
   * Puts the newest value under the condition. Siblings then all use that put's context, so they replace it, but
   * neither each other nor another client's write. The oldest goes first, which keeps their order.
   */
  async #write(live: readonly RowSibling[], condition: WriteOptions): Promise<Outcome> {
    const { context } = await this.#put(live.at(-1) as RowSibling, condition);
    if (live.length === 1) return { outcome: "restored" };
    if (context === null) return CHANGED;
    for (const sibling of live) await this.#put(sibling, { context });
    return { outcome: "restored" };
  }

  #put(sibling: RowSibling, options: WriteOptions) {
    const { contentType, expiresAtMs } = sibling;
    return this.#client.put(this.#key, bytesOf(sibling), {
      ...this.#options,
      ...options,
      contentType,
      metadata: metadataOf(sibling),
      // Without a TTL of 0, the namespace's default would apply.
      ...(expiresAtMs === 0 ? { ttl: 0 } : { expires: expiresAtMs / 1000 }),
    });
  }
}

function valuesOf(result: GetResult): readonly GyreValue[] {
  if (result.status === "missing") return [];
  return result.status === "found" ? [result.value] : result.values;
}

function isSame(sibling: RowSibling, value: GyreValue): boolean {
  const { contentType, expiresAtMs } = sibling;
  // A get may round the expiry to seconds.
  const hasSameExpiry = Math.abs((value.expires ?? 0) * 1000 - expiresAtMs) < 1000;
  return (
    hasSameExpiry &&
    contentType === value.contentType &&
    JSON.stringify(metadataOf(sibling)) === JSON.stringify(value.metadata) &&
    compareBytes(bytesOf(sibling), value.bytes) === 0
  );
}

function bytesOf({ value }: RowSibling): Uint8Array {
  if (value === undefined) throw new Error("The row was listed without its values");
  return base64Decode(value);
}

function metadataOf({ metadata }: RowSibling): unknown {
  return metadata === "" ? undefined : parseJson(metadata, "notation");
}
