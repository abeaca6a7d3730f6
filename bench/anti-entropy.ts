/**
 * Measures the traffic and duration of anti-entropy.
 *
 *     npm run bench -- anti-entropy [--only differences,missed] [--keys 1000000] [--differences 100] [--missed 100000]
 *
 * `differences`: two owners of a large partition differ in a few keys. Compares the bytes exchanged with the size of
 * the partition. Both nodes run in this process, so that only their messages are counted.
 *
 * `missed`: one of three processes is killed, misses writes and restarts. Measures the time until it is in sync.
 */
import { readCommandLine } from "../test/support/command-line.ts";
import { runDifferences } from "./anti-entropy-differences.ts";
import { runMissed } from "./anti-entropy-missed.ts";

const { only, keys, differences, missed } = await readCommandLine({
  name: "npm run bench -- anti-entropy",
  description: "Traffic and duration of anti-entropy",
  options: {
    only: {
      type: "choices",
      of: ["differences", "missed"],
      default: "differences,missed",
      description: "Scenarios to run",
    },
    keys: { type: "count", default: 1_000_000, description: "Keys that two owners share" },
    differences: { type: "count", default: 100, description: "Keys that differ" },
    missed: { type: "count", default: 100_000, description: "Writes that a killed node misses" },
  },
});
if (only.includes("differences")) {
  await runDifferences(keys, differences);
}
if (only.includes("missed")) await runMissed(missed);
process.exit(0);
