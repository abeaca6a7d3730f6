/** The entry point of the bundle that every runtime loads. */
import { COALESCE_CASES } from "./coalesce-cases.ts";
import { type Cases, contextOf } from "./context.ts";
import { EVERYDAY_CASES } from "./everyday-cases.ts";
import { FAILOVER_CASES } from "./failover-cases.ts";
import { FEATURE_CASES } from "./feature-cases.ts";
import { KIND_CASES } from "./kind-cases.ts";
import { LOSS_CASES } from "./loss-cases.ts";
import type { Job, Outcome } from "./protocol.ts";
import { ROUTING_CASES } from "./routing-cases.ts";
import { STREAM_CASES } from "./stream-cases.ts";
import { TENANT_CASES } from "./tenant-cases.ts";
import { TRANSACTION_CASES } from "./transaction-cases.ts";
import { WATCH_CASES } from "./watch-cases.ts";

export const CASES: Cases = {
  ...FEATURE_CASES,
  ...STREAM_CASES,
  ...LOSS_CASES,
  ...KIND_CASES,
  ...TRANSACTION_CASES,
  ...TENANT_CASES,
  ...EVERYDAY_CASES,
  ...WATCH_CASES,
  ...COALESCE_CASES,
  ...ROUTING_CASES,
  ...FAILOVER_CASES,
};

/** Shorter than the timeout of a test, so that the outcome of a case that hangs is not taken for that of the next. */
const CASE_TIMEOUT_MS = 50_000;

export function runCase(job: Job): Promise<Outcome> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => resolve({ failure: "The case hangs" }), CASE_TIMEOUT_MS);
    void outcomeOf(job).then((outcome) => {
      clearTimeout(timer);
      resolve(outcome);
    });
  });
}

async function outcomeOf(job: Job): Promise<Outcome> {
  try {
    const run = CASES[job.name];
    if (run === undefined) return { failure: `There is no case "${job.name}"` };
    const figures = await run(contextOf(job));
    return figures === undefined ? {} : { figures: JSON.stringify(figures) };
  } catch (error) {
    return { failure: `${error}\n${(error as Error | undefined)?.stack ?? ""}` };
  }
}
