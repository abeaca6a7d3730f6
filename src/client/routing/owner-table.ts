/** A response of `GET /v1/namespaces/{ns}/owners`, and the hash that finds a key in it. */

import { SHORT_BYTES_MAX, shortXxHash64 } from "../../core/base/short-xxhash.ts";
import { fromBase64 } from "../contract/wire.ts";
import { parseEndpoint } from "../endpoints/endpoint-list.ts";

export interface Owner {
  /** Reaches this member alone. */
  readonly url: string;
  /** The address that it shares with the other members of its machine. Without any, `url`. */
  readonly machineUrl: string;
  /** See `siteOf`. */
  readonly site: string;
}

/** What decides the partition of a key. */
interface Keyspace {
  readonly namespaceId: number;
  readonly partitionKey: { readonly delimiter: string; readonly depth: number } | null;
  readonly partitions: number;
}

/** The schema `Owners` of /openapi.json. */
interface WireOwners extends Keyspace {
  readonly clusterId: string;
  readonly layout: number;
  readonly url: string;
  readonly members: readonly { readonly url: string; readonly machineUrl?: string }[];
  readonly width: number;
  readonly owners: string;
}

const ID_BYTES = 4;
const ONE_BYTE_MAX = 255;
/** Made at its first use, because a test environment may supply the class only after the import. */
let encoder: TextEncoder | undefined;
/** A namespace id and a key. All calls share it, which is safe because a hash runs synchronously. */
const hashed = new Uint8Array(SHORT_BYTES_MAX);
const idBytes = new DataView(hashed.buffer);
const keyBytes = hashed.subarray(ID_BYTES);

/** The server's `partitionOf`. An invalid key gets some partition, whose owner refuses it. */
export function partitionOfKey(
  { namespaceId, partitionKey, partitions }: Keyspace,
  key: string,
): number {
  idBytes.setUint32(0, namespaceId);
  encoder ??= new TextEncoder();
  const { written } = encoder.encodeInto(hashedPartOf(String(key), partitionKey), keyBytes);
  const { hi } = shortXxHash64(hashed.subarray(0, ID_BYTES + written));
  return Math.floor((hi / 2 ** 32) * partitions);
}

/** The key's partition key, or the whole key if it has too few delimiters. */
function hashedPartOf(key: string, rule: Keyspace["partitionKey"]): string {
  if (!rule) return key;
  let end = 0;
  for (let found = 0; found < rule.depth; found++) {
    end = key.indexOf(rule.delimiter, end) + 1;
    if (end === 0) return key;
  }
  return key.slice(0, end);
}

/** The scheme and the host of a URL, without the port. */
export function siteOf(url: string): string {
  const { protocol, hostname } = new URL(url);
  return protocol + hostname;
}

export class OwnerTable {
  readonly clusterId: string;
  readonly layout: number;
  readonly #keyspace: Keyspace;
  readonly #width: number;
  /** Undefined for a member without a usable address. */
  readonly #members: readonly (Owner | undefined)[];
  readonly #entries: DataView;
  readonly #entryBytes: number;

  /** @throws Error unless `json` is a table. `endpoint` is where it came from. */
  constructor(json: unknown, endpoint: string) {
    const wire = json as WireOwners;
    // The client has just reached the responding node at `endpoint`, whichever address that node advertises.
    const addressOf = (url: string): string => (url === wire.url ? endpoint : parseEndpoint(url));
    this.clusterId = wire.clusterId;
    this.layout = wire.layout;
    const { namespaceId, partitionKey, partitions } = wire;
    this.#keyspace = { namespaceId, partitionKey, partitions };
    this.#width = wire.width;
    this.#members = wire.members.map((member) => {
      try {
        const url = addressOf(member.url);
        return { url, machineUrl: addressOf(member.machineUrl ?? member.url), site: siteOf(url) };
      } catch {
        return undefined;
      }
    });
    const { buffer, byteOffset, length } = fromBase64(wire.owners);
    this.#entries = new DataView(buffer, byteOffset, length);
    this.#entryBytes = wire.members.length > ONE_BYTE_MAX ? 2 : 1;
    const isWhole = length === partitions * wire.width * this.#entryBytes;
    if (!(isWhole && Number.isInteger(wire.width) && partitions > 0))
      throw new Error("Not a table of owners");
  }

  /** The nearest owner of the key that `isUsable` accepts. */
  find(key: string, isUsable: (owner: Owner) => boolean): Owner | undefined {
    const first = partitionOfKey(this.#keyspace, key) * this.#width;
    for (let entry = first; entry < first + this.#width; entry++) {
      const position =
        this.#entryBytes === 1 ? this.#entries.getUint8(entry) : this.#entries.getUint16(2 * entry);
      const owner = this.#members[position - 1];
      if (owner && isUsable(owner)) return owner;
    }
    return undefined;
  }
}
