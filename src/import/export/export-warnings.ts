/** What the user of an export may assume wrongly about its file. */

import type { BulkFormat } from "../formats/bulk-item.ts";

const COMPRESSED = /\.(?:7z|br|bz2|gz|gzip|lz4|tgz|xz|zip|zst|zstd)$/i;
const ENCRYPTED = /\.(?:age|enc|gpg)$/i;
const OTHER_FORMAT = /\.(?:avro|csv|db|parquet|rdb|sql|sqlite3?|tar|toml|tsv|xlsx?|xml|ya?ml)$/i;

const WRITTEN: Readonly<Record<BulkFormat, string>> = {
  ndjson: "NDJSON, one JSON object on each line",
  wrangler: "one JSON array",
};

/** Null unless the file's extension suggests something that the export does not write. */
export function nameWarning(file: string, format: BulkFormat): string | null {
  const advice = adviceFor(file, format);
  if (advice === null) return null;
  const extension = file.slice(file.lastIndexOf("."));
  return `Warning: the file's name ends in ${extension}, but the export is ${WRITTEN[format]}. ${advice}`;
}

function adviceFor(file: string, format: BulkFormat): string | null {
  if (COMPRESSED.test(file))
    return "It is not compressed: for that, omit FILE and pipe the output into a compressor.";
  if (ENCRYPTED.test(file))
    return "It is not encrypted: for that, omit FILE and pipe the output into a program such as age.";
  if (OTHER_FORMAT.test(file)) return "The only formats are ndjson and wrangler.";
  if (format === "ndjson" && /\.json$/i.test(file))
    return "For one JSON array, use --format wrangler.";
  if (format === "wrangler" && /\.(?:ndjson|jsonl)$/i.test(file))
    return "For NDJSON, use --format ndjson.";
  return null;
}

/** For a namespace with transactions. An export reads each key at a different time. */
export function transactionWarning(namespace: string): string {
  return (
    `Warning: the export may hold part of a transaction that ran in ${namespace} meanwhile. ` +
    "For a consistent copy, stop the writers before you export."
  );
}
