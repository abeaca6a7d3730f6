import { useState } from "preact/hooks";
import { parseNamespaceName } from "../../../core/base/key-rules.ts";
import {
  PARTITION_KEY_DELIMITERS,
  PARTITION_KEY_DEPTH_MAX,
} from "../../../core/base/partition-key.ts";
import { createJson, statusOf } from "../kit/api.ts";
import { Dialog, type Fields } from "../kit/dialog.tsx";

/** "3", "eu=2,us=1", or the name of a policy. */
function policyOf(text: string): unknown {
  if (/^\d+$/.test(text)) return { n: Number(text) };
  const pairs = text.split(",").map((pair) => /^\s*([\w-]+)=(\d+)\s*$/.exec(pair));
  if (pairs.includes(null) || text.startsWith("n=")) return text;
  return { regions: Object.fromEntries(pairs.map((pair) => [pair?.[1], Number(pair?.[2])])) };
}

async function create(field: Fields): Promise<void> {
  const parsed = parseNamespaceName(field("name"));
  if (!parsed.ok) throw new Error(parsed.reason);
  await createJson(`/v1/namespaces/${field("name")}`, {
    kind: field("kind"),
    ...(field("conflict") && { conflict: field("conflict") }),
    ...(field("window") && { windowSeconds: Number(field("window")) }),
    ...(field("delimiter") && {
      partitionKey: { delimiter: field("delimiter"), depth: Number(field("depth")) },
    }),
    ...(field("ttl") && { defaultTtlSeconds: Number(field("ttl")) }),
    ...(field("copies") && { policy: policyOf(field("copies").trim()) }),
  }).catch((cause: unknown) => {
    throw statusOf(cause) === 412 ? new Error("This namespace exists already.", { cause }) : cause;
  });
}

interface Props {
  readonly reload: () => void;
  readonly onCreated: (name: string) => void;
}

export function NewNamespace({ reload, onCreated }: Props) {
  const [kind, setKind] = useState("plain");
  const submit = async (field: Fields, closed: AbortSignal): Promise<void> => {
    await create(field).finally(reload);
    if (!closed.aborted) onCreated(field("name"));
  };
  return (
    <Dialog title="New namespace" action="Create" guardsDraft onSubmit={submit}>
      <label>
        Name
        <input name="name" autocomplete="off" class="mono" required />
      </label>
      <label>
        Kind
        <select name="kind" onChange={(event) => setKind(event.currentTarget.value)}>
          <option value="plain">plain: always writable</option>
          <option value="atomic">atomic: exact conditions, needs a majority</option>
          <option value="counters">counters: totals in fixed windows</option>
        </select>
      </label>
      <div class="columns">
        <label>
          Replicas, if not the default
          <input name="copies" placeholder="3, or eu=2,us=1" />
        </label>
        {kind === "counters" && (
          <label>
            Window in seconds
            <input name="window" type="number" min="1" required />
          </label>
        )}
        {kind !== "counters" && (
          <label>
            Default seconds to live
            <input name="ttl" type="number" min="0" step="any" placeholder="never" />
          </label>
        )}
        {kind === "plain" && (
          <label>
            Conflict policy
            <select name="conflict">
              <option>majority</option>
              <option>latest</option>
              <option>siblings</option>
            </select>
          </label>
        )}
      </div>
      <PartitionKeyFields />
      <p class="soft small">
        The kind, the placement policy and the partition key are fixed at creation.
      </p>
    </Dialog>
  );
}

function PartitionKeyFields() {
  // Empty for no partition key.
  const [delimiter, setDelimiter] = useState("");
  const [depth, setDepth] = useState(0);
  const parts = [..."abcdefg"].slice(0, depth).map((part) => part + delimiter);
  return (
    <>
      <div class="columns">
        <label>
          Partition key
          <select name="delimiter" onChange={(event) => setDelimiter(event.currentTarget.value)}>
            <option value="">none: spread all keys</option>
            {[...new Set(`:/${PARTITION_KEY_DELIMITERS}`)].map((each) => (
              <option key={each} value={each}>
                with the delimiter {each}
              </option>
            ))}
          </select>
        </label>
        {delimiter !== "" && (
          <label>
            Depth, in delimiters
            <input
              name="depth"
              type="number"
              min="1"
              max={PARTITION_KEY_DEPTH_MAX}
              required
              value={depth || ""}
              onInput={(event) => setDepth(Number(event.currentTarget.value))}
            />
          </label>
        )}
      </div>
      {delimiter !== "" && depth >= 1 && depth <= PARTITION_KEY_DEPTH_MAX && (
        <p id="partition-key-sample" class="soft small">
          All keys that begin with <span class="mono">{parts.join("")}</span> will live on the same
          replicas.
        </p>
      )}
    </>
  );
}
