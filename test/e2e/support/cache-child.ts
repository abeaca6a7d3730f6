/** For each job on its input, runs its share of the callers, and prints their values and counts. */
import process from "node:process";
import { createInterface } from "node:readline";
import { CALLERS_EACH, call, takeCounts } from "./cache-callers.ts";

process.stdout.write("ready\n");
for await (const line of createInterface({ input: process.stdin })) {
  const calls = Array.from({ length: CALLERS_EACH }, () => call(JSON.parse(line)));
  const values = await Promise.all(calls);
  process.stdout.write(`${JSON.stringify({ values, ...takeCounts() })}\n`);
}
