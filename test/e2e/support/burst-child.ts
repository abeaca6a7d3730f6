/** Makes one burst and prints how each call ended. Arguments: the burst, a key prefix, URLs. */
import process from "node:process";
import { createClient, GyreConnectionError, GyreError } from "../../../src/client/client.ts";

export type Outcome = "done" | "refused" | "unknown";
export type Burst = "plain" | "atomic" | "transactions";

export interface BurstReport {
  /** By the number of the call's key. */
  readonly outcomes: readonly Outcome[];
  /** How often each error occurred. */
  readonly errors: Readonly<Record<string, number>>;
}

const [burst, prefix, ...endpoints] = process.argv.slice(2);
const namespace = burst === "plain" ? "default" : "atomic";
// Whether 10,000 puts fit into the default timeout depends on the machine. Transactions may run out of time.
const timeout = burst === "transactions" ? {} : { timeoutMs: 60_000 };
const client = createClient({ endpoints, namespace, atomic: burst === "atomic", ...timeout });
const errors: Record<string, number> = {};

function call(key: string): Promise<unknown> {
  if (burst !== "transactions") return client.put(key, key);
  return client.transact([key, `${key}/twin`], (_, tx) => tx.put(key, key).put(`${key}/twin`, key));
}

function outcomeOf(error: unknown): Outcome {
  errors[String(error)] = (errors[String(error)] ?? 0) + 1;
  if (error instanceof GyreConnectionError) return error.maybeSent ? "unknown" : "refused";
  if (error instanceof GyreError) return error.indeterminate ? "unknown" : "refused";
  throw error;
}

const outcomes = await Promise.all(
  Array.from({ length: burst === "transactions" ? 1_000 : 10_000 }, (_, i) =>
    call(`${prefix}${i}`).then((): Outcome => "done", outcomeOf),
  ),
);
process.stdout.write(JSON.stringify({ outcomes, errors } satisfies BurstReport));
