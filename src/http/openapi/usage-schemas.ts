/** The schemas of usage and hot spots. */
import * as z from "zod";
import { list, primitives } from "./primitives.ts";

export function usageSchemas({ text, int, number, flag } = primitives()) {
  const missing = list({
    id: text,
    reason: z
      .enum(["unreachable", "counting"])
      .describe("With `counting`, its requests are in the sum."),
  }).describe(
    "Members that are missing from the sum. Other owners count their keys, if any can. Always empty without the right `metrics`.",
  );
  const usage = {
    name: text,
    keys: int.describe("Keys with a live value. Deleted and expired ones do not count."),
    bytes: int.describe("Of one copy: those keys, their values and their metadata."),
    expiredBytes: int.describe(
      "The same for expired keys whose values are still stored. They cause no refusal.",
    ),
    complete: flag.describe(
      "False if no owner has counted some shard. The sizes are then too low.",
    ),
    requestsPerSecond: z
      .object({ reads: number, writes: number, lists: number })
      .describe("Over the last 5 to 15 seconds. A batch counts by its operations."),
    refusalsPerSecond: z.object({ rateLimited: number, quotaExceeded: number, overloaded: number }),
  };
  const perSecond = number.describe("Estimated from samples. Refused requests count too.");
  return {
    NamespaceUsage: z.object({ ...usage, missing }),
    Usage: z.object({ namespaces: list(usage), missing }),
    Top: z.object({
      keys: list({ namespace: text, key: text, perSecond }).describe(
        "Without those that were sampled only once.",
      ),
      partitionKeys: list({ namespace: text, key: text, perSecond }).describe(
        "The same for partition keys: the requests for all their keys, and the lists within them.",
      ),
      namespaces: list({ name: text, perSecond }),
      tokens: list({ id: text.nullable().describe("Null for no token."), name: text, perSecond }),
      missing,
    }),
  };
}
