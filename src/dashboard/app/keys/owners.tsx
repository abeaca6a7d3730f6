/** What each owner of a key holds, as `gyre explain` shows it. */
import { ruleText } from "../../../core/layout/namespace-partition-key.ts";
import type { Api } from "../../../http/openapi/api.ts";
import { getJson } from "../kit/api.ts";
import { NodeName } from "../kit/node-name.tsx";
import { Failure, Name, Table } from "../kit/parts.tsx";
import { useResource } from "../kit/resource.ts";
import { bytes, dateTime, shortId } from "../model/format.ts";
import { SLOW_POLL_MS } from "../model/limits.ts";

type Held = NonNullable<Owner["siblings"]>[number];
type Owner = Api<"Explanation">["owners"][number];

function heldText(held: Held): string {
  if (held.amount !== undefined) return String(held.amount ?? "expired");
  return held.deleted ? "tombstone" : bytes(held.bytes);
}

function holdings({ siblings, error = "", atomic }: Owner): string {
  if (siblings === null) return error;
  const held =
    siblings.map((each) => `${heldText(each)} @ ${dateTime(each.stamp / 1e6)}`).join("; ") ||
    "nothing";
  if (atomic === undefined) return held;
  return `${held}; revision ${atomic.revision}, ballot ${atomic.ballot}, promise ${atomic.promise}, receipts ${atomic.receipts ?? "unknown"}`;
}

export function Owners({ namespace, name }: { readonly namespace: string; readonly name: string }) {
  const target = `/v1/cluster/explain/${namespace}?${new URLSearchParams({ key: name })}`;
  const { value, error } = useResource(
    (signal) => getJson<Api<"Explanation">>(target, signal),
    SLOW_POLL_MS,
  );
  if (value === undefined || error !== undefined) return <Failure error={error} />;
  const { partitionKey } = value;
  return (
    <div>
      <Table id="owners" columns={["Owner", "Region", "State", "Holds"]}>
        {value.owners.map((owner) => (
          <tr key={owner.id}>
            <td>
              <NodeName id={owner.id} />
            </td>
            <td>{owner.region}</td>
            <td>{owner.state}</td>
            <td>{holdings(owner)}</td>
          </tr>
        ))}
      </Table>
      {partitionKey !== undefined && (
        <p id="partition-key" class="soft small">
          Partition key:{" "}
          {partitionKey.prefix === null ? (
            "none, the key has too few delimiters and is hashed whole"
          ) : (
            <span class="mono">
              <Name text={partitionKey.prefix} />
            </span>
          )}{" "}
          ({ruleText(partitionKey)})
        </p>
      )}
      <p class="soft small">
        Partition {value.partition}; fallbacks in order:{" "}
        {value.fallbacks.map(shortId).join(", ") || "none"}
      </p>
    </div>
  );
}
