/** Transactions on six real nodes, under faults (docs/development/chaos.md). Needs root on Linux. */
import process from "node:process";
import { fileURLToPath } from "node:url";
import { readCommandLine } from "../../../support/command-line.ts";
import { PREVIOUS_RELEASE } from "../../../support/harness/versions.ts";
import { runTrialCommand, TRIAL_OPTIONS } from "../trial-command.ts";
import { runTrial } from "./trial.ts";

const USUAL = ["kill", "pause", "halves", "kill-two"];

const values = await readCommandLine({
  name: "npm run campaign -- chaos-transactions",
  description: "Transfers and unique indexes on six real nodes under faults (root, Linux)",
  options: {
    ...TRIAL_OPTIONS,
    released: {
      type: "choice",
      of: ["none", PREVIOUS_RELEASE],
      default: "none",
      description: "One node of each region runs this release. No deaths are aimed then",
    },
    commits: {
      type: "count",
      default: 300,
      description: "The faults go on until this many transactions have committed under them",
    },
  },
});

// The preload wraps classes of the sources, of which a bundle has its own copies. A cache shortens their start.
delete process.env["E2E_BUNDLED"];
process.env["NODE_COMPILE_CACHE"] ??= fileURLToPath(
  new URL("../../../../.cache/compile", import.meta.url),
);
const preload = fileURLToPath(new URL("trap-preload.ts", import.meta.url));
const aimsDeaths = values.released === "none";
await runTrialCommand(
  {
    ...values,
    name: "transactions",
    usual: USUAL,
    goal: values.commits,
    unit: "commits",
    ...(aimsDeaths && { preload }),
  },
  (stage, cluster) => runTrial(stage, cluster, aimsDeaths),
);
