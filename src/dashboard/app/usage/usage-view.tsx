/** The size, load and limits of each namespace. */
import { useState } from "preact/hooks";
import { hasRight, mayReadUsage } from "../../../core/access/permit.ts";
import { quotaUse } from "../../../core/text/quota-use.ts";
import type { Api } from "../../../http/openapi/api.ts";
import { getJson, statusOf } from "../kit/api.ts";
import type { Catalog, Namespace } from "../kit/catalog.ts";
import { openDialog } from "../kit/dialog.tsx";
import { Login } from "../kit/login.tsx";
import { Failure, Table } from "../kit/parts.tsx";
import { useResource } from "../kit/resource.ts";
import { bytes, number, rounded } from "../model/format.ts";
import { OWN_USAGES_MAX, POLL_MS, SLOW_POLL_MS } from "../model/limits.ts";
import {
  SORT_COLUMNS,
  type SortColumn,
  sortedRows,
  totalOf,
  type Usage,
  type UsageRow,
} from "../model/usage-order.ts";
import { Busiest, missingText } from "./busiest.tsx";
import { LimitsDialog } from "./limits-dialog.tsx";

interface Props {
  readonly catalog: Catalog;
  readonly reloadCatalog: () => void;
}

interface Report {
  readonly namespaces: readonly Usage[];
  /** What the figures cover. */
  readonly scope: string;
}

/** Without the right `metrics`, it asks for each of the token's own namespaces. */
async function loadUsage({ permit, namespaces }: Catalog, signal: AbortSignal): Promise<Report> {
  const own = namespaces.filter(({ name }) => mayReadUsage(permit, name));
  if (hasRight(permit, "metrics") || own.length === 0) {
    const all = await getJson<Api<"Usage">>("/v1/cluster/usage", signal);
    return { namespaces: all.namespaces, scope: missingText(all.missing) || "one copy of each" };
  }
  const asked = own
    .slice(0, OWN_USAGES_MAX)
    .map(({ name }) => getJson<Usage>(`/v1/namespaces/${name}/usage`, signal));
  const which = own.length > OWN_USAGES_MAX ? `the first ${OWN_USAGES_MAX}` : "those";
  return {
    namespaces: await Promise.all(asked),
    scope: `${which} of this token, one copy of each`,
  };
}

export function UsageView({ catalog, reloadCatalog }: Props) {
  const { value, error } = useResource(
    (signal) => loadUsage(catalog, signal),
    hasRight(catalog.permit, "metrics") ? POLL_MS : SLOW_POLL_MS,
  );
  const [order, setOrder] = useState<SortColumn | null>(null);
  if (statusOf(error) === 403) {
    return (
      <Login error={error}>
        Usage needs a token with the right metrics, or with read and list for a whole namespace.
      </Login>
    );
  }
  if (value === undefined) return <Failure error={error} />;
  const isAdmin = hasRight(catalog.permit, "admin");
  const settings = new Map(catalog.namespaces.map((each) => [each.name, each]));
  const rows = value.namespaces.map((usage) => ({
    ...usage,
    bytesMax: settings.get(usage.name)?.bytesMax ?? null,
  }));
  const heads = SORT_COLUMNS.map((column) => (
    <button
      key={column}
      type="button"
      title="Sort by this column"
      aria-pressed={column === order}
      onClick={() => setOrder(column === order ? null : column)}
    >
      {column}
    </button>
  ));
  return (
    <div class="stack sections">
      <section class="stack">
        <h2>
          Namespaces <span class="soft">{value.scope}</span>
        </h2>
        <Failure error={error} />
        <div class="card">
          <Table id="usage" columns={[...heads, "Limits", ""]}>
            {sortedRows(rows, order).map((usage) => (
              <Row
                key={usage.name}
                usage={usage}
                namespace={settings.get(usage.name)}
                onChanged={isAdmin ? reloadCatalog : null}
              />
            ))}
          </Table>
        </div>
      </section>
      {isAdmin ? (
        <Busiest />
      ) : (
        <p class="soft">The busiest keys need an admin token, because keys can be secrets.</p>
      )}
    </div>
  );
}

interface RowProps {
  readonly usage: UsageRow;
  /** Undefined until the catalog has it. */
  readonly namespace: Namespace | undefined;
  /** Null if the token may not change limits. */
  readonly onChanged: (() => void) | null;
}

function Row({ usage, namespace, onChanged }: RowProps) {
  const { name, expiredBytes, requestsPerSecond: requests, refusalsPerSecond: refusals } = usage;
  const perSecond = namespace?.requestsPerSecondPerNode ?? null;
  const atLeast = usage.complete ? "" : "≥ ";
  const badges = [
    perSecond !== null && `${number(perSecond)}/s per node`,
    namespace?.protected && "protected",
    namespace?.auditWrites && "writes audited",
  ].filter((text) => typeof text === "string");
  const reasons = {
    "rate limit": refusals.rateLimited,
    quota: refusals.quotaExceeded,
    overload: refusals.overloaded,
  };
  return (
    <tr>
      <td class="mono">{name}</td>
      <td data-label="keys">{atLeast + number(usage.keys)}</td>
      <td data-label="size">{atLeast + bytes(usage.bytes)}</td>
      <td
        data-label="expired"
        title="Expired values that are still on the disks. They are not part of the size."
      >
        {atLeast + bytes(expiredBytes)}
      </td>
      <td>{usage.bytesMax !== null && <Quota used={usage.bytes} bytesMax={usage.bytesMax} />}</td>
      <Rates label="requests/s" rates={requests} />
      <Rates label="refused/s" rates={reasons} isTrouble={totalOf(refusals) > 0} />
      <td>
        <div class="row">
          {badges.map((text) => (
            <span key={text} class="badge">
              {text}
            </span>
          ))}
        </div>
      </td>
      <td>
        {namespace && onChanged && (
          <button
            type="button"
            aria-label={`Set the limits of ${name}`}
            onClick={() => openDialog(<LimitsDialog namespace={namespace} onChanged={onChanged} />)}
          >
            Set limits
          </button>
        )}
      </td>
    </tr>
  );
}

function Quota({ used, bytesMax }: { readonly used: number; readonly bytesMax: number }) {
  const { state, percent } = quotaUse(used, bytesMax);
  return (
    <div class={`quota ${state}`}>
      {percent} of {bytes(bytesMax)}{" "}
      {state !== "within" && (
        <span class={state === "near" ? "badge suspect" : "badge down"}>{state}</span>
      )}
      <progress value={used} max={bytesMax} aria-label="Share of the quota" />
    </div>
  );
}

/** A sum, and below it the parts that are not 0. */
function Rates(props: {
  readonly label: string;
  readonly rates: Readonly<Record<string, number>>;
  readonly isTrouble?: boolean;
}) {
  const parts = Object.entries(props.rates).filter(([, rate]) => rate > 0);
  return (
    <td data-label={props.label} class={props.isTrouble ? "trouble" : ""}>
      {rounded(totalOf(props.rates))}
      {parts.map(([name, rate]) => (
        <div key={name} class="soft small">
          {name} {rounded(rate)}
        </div>
      ))}
    </td>
  );
}
