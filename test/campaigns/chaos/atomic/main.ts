/**
 * Atomic keys, locks, rate limits and counters on six real nodes, under faults (docs/development/chaos.md). Needs root on
 * Linux. Exit code 1 on any violation.
 */

import { readCommandLine } from "../../../support/command-line.ts";
import { PREVIOUS_RELEASE } from "../../../support/harness/versions.ts";
import { runTrialCommand, TIME_FAULTS, TRIAL_OPTIONS } from "../trial-command.ts";
import { runTrial } from "./trial.ts";

const USUAL = [
  ...["kill", "pause", "halves", "resize", "kill-two", "bridge", "isolate", "one-way"],
  ...TIME_FAULTS,
];

const values = await readCommandLine({
  name: "npm run campaign -- chaos-atomic",
  description:
    "Atomic keys, locks, rate limits and counters on six real nodes under faults (root, Linux)",
  options: {
    ...TRIAL_OPTIONS,
    released: {
      type: "choice",
      of: ["none", PREVIOUS_RELEASE],
      default: "none",
      description: "One node of each region runs this release",
    },
    adds: {
      type: "count",
      default: 100_000,
      description: "The run lasts until this many unique numbers are out",
    },
  },
});

const { adds } = values;
await runTrialCommand(
  { ...values, name: "atomic", usual: USUAL, goal: adds, unit: "numbers" },
  (stage) => runTrial({ ...stage, adds }),
);
