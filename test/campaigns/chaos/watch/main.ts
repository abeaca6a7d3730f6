/** Watches and mirrors on six real nodes, under faults (docs/development/chaos.md). Needs root on Linux. */
import { readCommandLine } from "../../../support/command-line.ts";
import { runTrialCommand, TIME_FAULTS, TRIAL_OPTIONS } from "../trial-command.ts";
import { runTrial } from "./trial.ts";

const USUAL = [
  "kill",
  "pause",
  "halves",
  "disk-lost",
  "isolate",
  "resize",
  "kill-two",
  "bridge",
  "one-way",
  "kill-all",
  ...TIME_FAULTS,
];

const values = await readCommandLine({
  name: "npm run campaign -- chaos-watch",
  description: "Watches and mirrors on six real nodes under faults (root, Linux)",
  options: {
    ...TRIAL_OPTIONS,
    writes: {
      type: "count",
      default: 5_000,
      description: "The run lasts until this many writes are acknowledged",
    },
  },
});

await runTrialCommand(
  { ...values, name: "watch", usual: USUAL, goal: values.writes, unit: "writes" },
  runTrial,
);
