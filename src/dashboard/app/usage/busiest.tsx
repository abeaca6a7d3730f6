/** The busiest keys, partition keys, namespaces and tokens, live. */
import type { ComponentChildren } from "preact";
import type { Api } from "../../../http/openapi/api.ts";
import { getJson } from "../kit/api.ts";
import { Failure, Name, Table } from "../kit/parts.tsx";
import { useResource } from "../kit/resource.ts";
import { rounded, shortId } from "../model/format.ts";
import { POLL_MS } from "../model/limits.ts";
import { hashOf } from "../model/route.ts";

const SHOWN_MAX = 10;

/** "" if no member is missing. */
export function missingText(missing: Api<"Usage">["missing"]): string {
  const members = missing.map(({ id, reason }) => `${shortId(id)} (${reason.replace("-", " ")})`);
  return members.length === 0 ? "" : `without ${members.join(", ")}`;
}

export function Busiest() {
  const { value, error } = useResource(
    (signal) => getJson<Api<"Top">>("/v1/cluster/top", signal),
    POLL_MS,
  );
  if (value === undefined) return <Failure error={error} />;
  const { partitionKeys } = value;
  return (
    <section class="stack">
      <h2>
        Busiest{" "}
        <span class="soft">
          {missingText(value.missing) || "in the last seconds, refused requests included"}
        </span>
      </h2>
      <div id="busiest">
        <Ranking title="Key" spots={value.keys}>
          {({ namespace, key }) => (
            <>
              <span class="soft">{namespace}</span>{" "}
              <a class="mono" title={key} href={hashOf({ view: "data", namespace, key })}>
                <Name text={key} />
              </a>
            </>
          )}
        </Ranking>
        {partitionKeys.length > 0 && (
          <Ranking title="Partition key" spots={partitionKeys}>
            {({ namespace, key }) => (
              <>
                <span class="soft">{namespace}</span>{" "}
                <a class="mono" title={key} href={hashOf({ view: "data", namespace, prefix: key })}>
                  <Name text={key} />
                </a>
              </>
            )}
          </Ranking>
        )}
        <Ranking title="Namespace" spots={value.namespaces}>
          {({ name }) => <span class="mono">{name}</span>}
        </Ranking>
        <Ranking title="Token" spots={value.tokens}>
          {({ id, name }) => (
            <>
              <Name text={name} /> <span class="mono soft">{id ?? "no token"}</span>
            </>
          )}
        </Ranking>
      </div>
    </section>
  );
}

function Ranking<Spot extends { readonly perSecond: number }>(props: {
  readonly title: string;
  readonly spots: readonly Spot[];
  readonly children: (spot: Spot) => ComponentChildren;
}) {
  const { title, spots, children } = props;
  return (
    <div class="card">
      <Table
        id={`busiest-${title.toLowerCase().replace(" ", "-")}s`}
        columns={[title, "Requests/s"]}
      >
        {spots.slice(0, SHOWN_MAX).map((spot, index) => (
          <tr key={index}>
            <td>{children(spot)}</td>
            <td>{rounded(spot.perSecond)}</td>
          </tr>
        ))}
      </Table>
      {spots.length === 0 && <p class="soft">None stands out.</p>}
    </div>
  );
}
