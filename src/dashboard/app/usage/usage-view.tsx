/** The size, load and limits of each namespace. */
import { hasRight } from "../../../core/access/permit.ts";
import type { Api } from "../../../http/openapi/api.ts";
import { getJson, statusOf } from "../kit/api.ts";
import type { Catalog, Namespace } from "../kit/catalog.ts";
import { openDialog } from "../kit/dialog.tsx";
import { Failure, Table } from "../kit/parts.tsx";
import { useResource } from "../kit/resource.ts";
import { bytes, number, rounded } from "../model/format.ts";
import { POLL_MS } from "../model/limits.ts";
import { Login } from "../tokens/login.tsx";
import { Busiest, missingText } from "./busiest.tsx";
import { LimitsDialog } from "./limits-dialog.tsx";

type Usage = Api<"Usage">["namespaces"][number];

interface Props {
  readonly catalog: Catalog;
  readonly reloadCatalog: () => void;
}

const COLUMNS = ["Namespace", "Keys", "Size", "Requests/s", "Refused/s", "Limits", ""];

export function UsageView({ catalog, reloadCatalog }: Props) {
  const { value, error } = useResource(
    (signal) => getJson<Api<"Usage">>("/v1/cluster/usage", signal),
    POLL_MS,
  );
  if (statusOf(error) === 403) {
    return <Login error={error}>Usage needs a token with the right metrics or admin.</Login>;
  }
  if (statusOf(error) === 404)
    return <p class="card empty">This node is too old to report usage.</p>;
  if (value === undefined) return <Failure error={error} />;
  const isAdmin = hasRight(catalog.permit, "admin");
  const settings = new Map(catalog.namespaces.map((each) => [each.name, each]));
  return (
    <div class="stack sections">
      <section class="stack">
        <h2>
          Namespaces <span class="soft">{missingText(value.missing) || "one copy of each"}</span>
        </h2>
        <Failure error={error} />
        <div class="card">
          <Table id="usage" columns={COLUMNS}>
            {value.namespaces.map((usage) => (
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
  readonly usage: Usage;
  /** Undefined until the catalog has it. */
  readonly namespace: Namespace | undefined;
  /** Null if the token may not change limits. */
  readonly onChanged: (() => void) | null;
}

const total = (rates: Readonly<Record<string, number>>): number =>
  Object.values(rates).reduce((sum, rate) => sum + rate, 0);

function Row({ usage, namespace, onChanged }: RowProps) {
  const { name, requestsPerSecond: requests, refusalsPerSecond: refusals } = usage;
  const bytesMax = namespace?.bytesMax ?? null;
  const perSecond = namespace?.requestsPerSecondPerNode ?? null;
  const atLeast = usage.complete ? "" : "≥ ";
  const badges = [
    perSecond !== null && `${number(perSecond)}/s per node`,
    namespace?.protected && "protected",
    namespace?.auditWrites && "writes audited",
  ].filter((text) => typeof text === "string");
  return (
    <tr>
      <td class="mono">{name}</td>
      <td>{atLeast + number(usage.keys)}</td>
      <td class={bytesMax !== null && usage.bytes > bytesMax ? "trouble" : ""}>
        {atLeast + bytes(usage.bytes)}
        {bytesMax !== null && ` of ${bytes(bytesMax)}`}
      </td>
      <td title={`${requests.reads} reads, ${requests.writes} writes, ${requests.lists} lists`}>
        {rounded(total(requests))}
      </td>
      <td
        class={total(refusals) > 0 ? "trouble" : ""}
        title={`${refusals.rateLimited} for the rate limit, ${refusals.quotaExceeded} for the quota, ${refusals.overloaded} for overload`}
      >
        {rounded(total(refusals))}
      </td>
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
