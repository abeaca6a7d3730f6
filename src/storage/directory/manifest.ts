import { utf8Decode } from "../../core/base/bytes.ts";
import { type ClusterId, type NodeId, parseClusterId, parseNodeId } from "../../core/base/ids.ts";
import type { ShardList } from "../../core/layout/shard-list.ts";
import { asObject, count, type Fields, text } from "./json-fields.ts";
import { encodeChecked, verifyCheck } from "./manifest-check.ts";

export const MANIFEST_FILE = "manifest.json";
const FORMAT = 1;
/** For backups with large values. An older `gyre restore` would skip them, so it must reject the manifest. */
const FORMAT_WITH_VALUES = 2;
const FIELDS_WITHOUT_CHECK = [
  ...["format", "gyre", "createdAtMs", "nodeId", "clusterId", "boots"],
  ...["sequence", "rows", "files", "values", "holdings"],
];

export interface BackedUpFile {
  readonly name: string;
  readonly bytes: number;
  /** Hex. */
  readonly sha256: string;
}

/** Which of the cluster's data a backup holds. */
export interface Holdings {
  readonly layoutVersion: number;
  /** The layout did not match its target. */
  readonly isRebalancing: boolean;
  /** The storage members. A whole-cluster restore needs a backup of each. */
  readonly members: readonly NodeId[];
  /** The number of shards in the cluster. */
  readonly shards: number;
  readonly held: ShardList;
  /** The node's other shards, which it was still copying or rebuilding. */
  readonly incomplete: ShardList;
  /** Of a member of a machine with `--cores`: the shards of all its members, as the layout lists them. */
  readonly ownedByMachine?: ShardList;
}

/** The meta rows of a backup's database. */
export interface BackupMeta {
  get(name: string): Uint8Array | undefined;
}

/** Supplied by the layers that know the layout. Undefined if the node had none. */
export type HoldingsReader = (meta: BackupMeta, node: NodeId) => Holdings | undefined;

/** Describes a backup. It is written last, so a directory without one is not a complete backup. */
export interface Manifest {
  readonly gyre: string;
  readonly createdAtMs: number;
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId | undefined;
  /** The node's number of starts at the time of the backup. */
  readonly boots: number;
  readonly sequence: number;
  readonly rows: number;
  readonly files: readonly BackedUpFile[];
  /** The files in `values/`, which are listed separately (value-list.ts). Absent if there are none. */
  readonly values?: { readonly count: number; readonly bytes: number };
  /** For operators and their tools. decodeManifest leaves it out: a restore reads the same from the database. */
  readonly holdings?: Holdings;
}

export function encodeManifest(manifest: Manifest): Uint8Array {
  const format = manifest.values === undefined ? FORMAT : FORMAT_WITH_VALUES;
  return encodeChecked({ format, ...manifest });
}

/** @throws TypeError or SyntaxError that says what is wrong. */
export function decodeManifest(bytes: Uint8Array): Manifest {
  const fields = asObject(JSON.parse(utf8Decode(bytes)));
  const format = fields["format"];
  if (format !== FORMAT && format !== FORMAT_WITH_VALUES) {
    throw new TypeError(
      `its format is ${String(format)}, and this Gyre supports ${FORMAT} and ${FORMAT_WITH_VALUES}`,
    );
  }
  verifyCheck(fields, FIELDS_WITHOUT_CHECK);
  const files = fields["files"];
  if (!Array.isArray(files)) throw new TypeError("expected a list of files");
  const clusterId = fields["clusterId"];
  // Without a checksum, `format` may be damaged, and the restore would leave the values out.
  const hasValues = format === FORMAT_WITH_VALUES || "values" in fields;
  return {
    gyre: text(fields, "gyre"),
    createdAtMs: count(fields, "createdAtMs"),
    nodeId: parseNodeId(text(fields, "nodeId")),
    clusterId: clusterId === undefined ? undefined : parseClusterId(text(fields, "clusterId")),
    boots: count(fields, "boots"),
    sequence: count(fields, "sequence"),
    rows: count(fields, "rows"),
    files: files.map((item: unknown) => {
      const file = asObject(item);
      const name = text(file, "name");
      // The name becomes a path.
      if (!/^[a-z][a-z0-9.-]*$/.test(name)) throw new TypeError(`expected a file name: ${name}`);
      return { name, bytes: count(file, "bytes"), sha256: text(file, "sha256") };
    }),
    ...(hasValues && { values: valuesOf(asObject(fields["values"])) }),
  };
}

function valuesOf(fields: Fields): NonNullable<Manifest["values"]> {
  return { count: count(fields, "count"), bytes: count(fields, "bytes") };
}
