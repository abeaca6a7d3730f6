/** Recognizes the JSON dumps of other tools. Read as a map of keys to values, they would give wrong keys or values. */
import { BulkSyntaxError } from "./bulk-source.ts";

/** How much text decides. */
export const HEAD_CHARS_MAX = 64 * 1024;
/** Less than this at the end of the head may be an entry that is cut off before its value. */
const ENTRY_START_CHARS_MAX = 1024;

const CHARS = String.raw`[^"\\]*(?:\\.[^"\\]*)*`;
const ENTRY_START = String.raw`"${CHARS}"\s*:\s*\{\s*"value"\s*:\s*`;
const ENTRIES = new RegExp(String.raw`${ENTRY_START}(?:"${CHARS}"|null)\s*\}\s*,?\s*`, "gy");
const CUT_ENTRY = new RegExp(String.raw`^${ENTRY_START}"${CHARS}["\\]?\s*$`);

const ETCD = /^\{\s*"header"\s*:\s*\{\s*"cluster_id"\s*:/;
const DYNAMODB =
  /^\{\s*"Items"\s*:\s*\[\s*\{\s*"[^"]*"\s*:\s*\{\s*"(?:[SNB]S?|[ML]|BOOL|NULL)"\s*:/;

/** `head`: the start of a file. @throws BulkSyntaxError */
export function refuseForeignDump(head: string): void {
  const dump = dumpOf(head.slice(0, HEAD_CHARS_MAX).trimStart(), head.length >= HEAD_CHARS_MAX);
  if (dump !== null) throw new BulkSyntaxError(`Cannot read the file: it is ${dump}`);
}

function dumpOf(text: string, isCut: boolean): string | null {
  if (ETCD.test(text)) {
    return (
      "the JSON of etcdctl. Convert it, which drops the leases: " +
      `jq -c '.kvs[] | {key: (.key | @base64d), value_b64: (.value // "")}' FILE | gyre import -`
    );
  }
  if (DYNAMODB.test(text)) {
    return (
      "the result of a scan of DynamoDB. Convert it, with your key's attribute for id: " +
      "jq -c '.Items[] | {key: .id.S, value: tojson}' FILE | gyre import -"
    );
  }
  if (!hasWrappedValues(text, isCut)) return null;
  return (
    'like the output of `wrangler kv bulk get --local`, with each value inside {"value": ...}. Convert it: ' +
    "grep -v '^Success!' FILE | jq -c 'to_entries[] | {key, value: .value.value}' | gyre import -"
  );
}

/** True for an object all of whose members in the text are like `"a": {"value": "1"}`. */
function hasWrappedValues(text: string, isCut: boolean): boolean {
  if (!text.startsWith("{")) return false;
  const members = text.slice(1).trimStart();
  const rest = members.replace(ENTRIES, "");
  const isAtEnd = rest.startsWith("}") || (isCut && rest.length < ENTRY_START_CHARS_MAX);
  return (rest !== members && isAtEnd) || (isCut && CUT_ENTRY.test(rest));
}
