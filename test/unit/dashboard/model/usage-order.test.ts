import { expect, test } from "bun:test";
import { type SortColumn, sortedRows } from "../../../../src/dashboard/app/model/usage-order.ts";

const row = (name: string, bytes: number, bytesMax: number | null) => ({
  name,
  bytes,
  bytesMax,
  keys: 1,
  expiredBytes: bytes % 10,
  complete: true,
  requestsPerSecond: { reads: 0, writes: 0, lists: 0 },
  refusalsPerSecond: { rateLimited: 0, quotaExceeded: 0, overloaded: 0 },
});
const ROWS = [row("half", 500, 1000), row("near", 9, 10), row("free", 99, null), row("over", 3, 2)];

test.each<[SortColumn | null, string]>([
  [null, "over near free half"],
  ["Namespace", "free half near over"],
  ["Size", "half free near over"],
  ["Quota", "over near half free"],
  ["Expired", "free near over half"],
])("sorted by %s, the rows are: %s", (column, names) => {
  expect(sortedRows(ROWS, column).map(({ name }) => name)).toEqual(names.split(" "));
});
