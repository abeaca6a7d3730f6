/** The transactions that the generator commits, or leaves unfinished, with a release of format 7. */
import { AIMED } from "../../campaigns/chaos/transactions/traps.ts";
import { until } from "../harness/requests.ts";
import { TEN_YEARS_SECONDS, type Writer } from "./sample-data.ts";

export const TRANSACTION_PATH = "/v1/transaction/ledger";
/** The generator commits it once, which leaves 7 with `ann` and 3 with `bob`. */
export const TRANSFER = [
  { op: "add", key: "ann", by: -3, min: 0 },
  { op: "add", key: "bob", by: 3 },
];

export function transactionOf(ops: readonly object[], headers = {}) {
  const body = JSON.stringify({ ops });
  return { method: "POST", body, headers: { "content-type": "application/json", ...headers } };
}

export function putsOf(keys: readonly string[], value: string): object[] {
  return keys.map((key) => ({ op: "put", key, value: btoa(value) }));
}

export function ledgerPathOf(key: string): string {
  return `/v1/kv/ledger?key=${key}`;
}

/** Returns the paths that read the keys back. */
export async function writeTransactions(writer: Writer): Promise<string[]> {
  const request = { method: "PUT", body: JSON.stringify({ kind: "atomic", transactions: true }) };
  // Refused until gossip has shown that every member supports transactions.
  await until("the namespace ledger", () =>
    writer.send("/v1/namespaces/ledger", 201, request).catch(() => undefined),
  );
  const commit = (status: number, ...ops: object[]) =>
    writer.send(TRANSACTION_PATH, status, transactionOf(ops));
  const described = { contentType: "text/plain", metadataText: "7.000", ttl: TEN_YEARS_SECONDS };
  await commit(200, ...putsOf(["ann", "deleted", "checked"], "10"));
  await commit(
    200,
    { op: "put", key: "described", value: btoa("text"), ...described },
    { op: "delete", key: "deleted" },
    { op: "check", key: "checked", ifMatch: "*" },
  );
  await commit(412, ...putsOf(["refused"], "never"), { op: "check", key: "ann", ifNoneMatch: "*" });
  await writer.send(
    TRANSACTION_PATH,
    200,
    transactionOf(TRANSFER, { "idempotency-key": "transfer" }),
  );
  return ["ann", "bob", "deleted", "checked", "described", "refused"].map(ledgerPathOf);
}

/** The rows of a node that hold an intent or a decision, from the text of its metrics. */
export function pendingRowsIn(metrics: string): number {
  return Number(/^gyre_transaction_pending_rows (\d+)$/m.exec(metrics)?.[1]);
}

/** The node is killed while one transaction is about to commit, and one has committed only at its primary key. */
export const UNFINISHED = [
  { name: "undecided", stopsBefore: "commit", endsAs: "old" },
  { name: "decided", stopsBefore: "finish", endsAs: "new" },
] as const;
/** Each transaction has left intents on two keys, and the second also a decision. */
export const UNFINISHED_ROWS = 5;

/** The first is the primary key. Traps only work on keys with this prefix. */
export function unfinishedKeysOf(name: string): string[] {
  return [0, 1, 2].map((index) => `${AIMED}${name}-${index}`);
}
