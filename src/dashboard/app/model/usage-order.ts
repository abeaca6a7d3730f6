/** The order of the rows in the usage view. */
import { quotaUse } from "../../../core/text/quota-use.ts";
import type { Api } from "../../../http/openapi/api.ts";

export type Usage = Api<"Usage">["namespaces"][number];
export type UsageRow = Usage & { readonly bytesMax: number | null };

export const totalOf = (rates: Readonly<Record<string, number>>): number =>
  Object.values(rates).reduce((sum, rate) => sum + rate, 0);

const shareOf = ({ bytes, bytesMax }: UsageRow): number =>
  bytesMax === null ? -1 : bytes / bytesMax;

/** By column title. The largest comes first, and equal ones by name. */
const MEASURES = {
  Namespace: () => 0,
  Keys: ({ keys }) => keys,
  Size: ({ bytes }) => bytes,
  Expired: ({ expiredBytes }) => expiredBytes,
  Quota: shareOf,
  "Requests/s": ({ requestsPerSecond }) => totalOf(requestsPerSecond),
  "Refused/s": ({ refusalsPerSecond }) => totalOf(refusalsPerSecond),
} as const satisfies Record<string, (row: UsageRow) => number>;

export type SortColumn = keyof typeof MEASURES;
export const SORT_COLUMNS = Object.keys(MEASURES) as SortColumn[];

/** Until the user chooses a column, namespaces that are near or above their quota come first. */
export function sortedRows(rows: readonly UsageRow[], column: SortColumn | null): UsageRow[] {
  const urgency = (row: UsageRow): number =>
    row.bytesMax === null || quotaUse(row.bytes, row.bytesMax).state === "within"
      ? 0
      : shareOf(row);
  const measure: (row: UsageRow) => number = column === null ? urgency : MEASURES[column];
  return rows.toSorted((a, b) => measure(b) - measure(a) || (a.name < b.name ? -1 : 1));
}
