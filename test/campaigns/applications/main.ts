/**
 * The rules for plain keys on real processes, and the session adapters and the rate-limit store beside them.
 * Applications with default clients work at all nodes of three regions, while the nodes are restarted in turn. The
 * checker (test/support/applications) judges only what they were told, and no call may fail.
 *
 *     npm run campaign -- applications [--runtime bun] [--nodes 3 --cores 2] [--upgrade] [--reaping]
 */
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { readCommandLine } from "../../support/command-line.ts";
import { RUNTIMES } from "../../support/harness/dev-cluster.ts";
import { takeReleased } from "../../support/harness/released-program.ts";
import { PREVIOUS_RELEASE } from "../../support/harness/versions.ts";
import { type Part, runApplications } from "./run.ts";

/** Of each rule. The history has the others. */
const FAULTS_SHOWN = 3;

const values = await readCommandLine({
  name: "npm run campaign -- applications",
  description: "Default clients and all adapters lose nothing beside rolling restarts",
  options: {
    runtime: { type: "choice", of: RUNTIMES, default: "node", description: "Runtime of the nodes" },
    nodes: { type: "count", default: 6, min: 3, description: "Nodes, for three copies" },
    cores: { type: "count", description: "Makes each node a machine with this --cores" },
    rtt: { type: "count", default: 80, min: 0, description: "Round trip between regions, in ms" },
    restarts: { type: "count", default: 2, min: 0, description: "Restarts of each node" },
    calls: { type: "count", default: 500, description: "Calls between two restarts" },
    stories: { type: "count", default: 24, description: "Keys that are worked on at a time" },
    upgrade: {
      type: "flag",
      description: `Begins with ${PREVIOUS_RELEASE}, and upgrades node by node`,
    },
    reaping: { type: "flag", description: "Also waits until keys are reaped: eight more minutes" },
    seed: { type: "count", default: 1, description: "Seed of the applications' choices" },
  },
});

function show({ title, calls, scenes, faults }: Part): void {
  const writes = calls.filter((call) => call.kind !== "read" && call.outcome === "acknowledged");
  console.log(
    `${title}: ${writes.length} acknowledged writes, ${calls.length} calls, ${faults.length} faults`,
  );
  console.log(
    `  ${[...scenes]
      .map(([scene, count]) => `${scene}: ${count}`)
      .sort()
      .join("; ")}`,
  );
  for (const [rule, ofRule] of Map.groupBy(faults, (fault) => fault.split(":")[0])) {
    for (const fault of ofRule.slice(0, FAULTS_SHOWN)) console.log(`  ${fault}`);
    if (ofRule.length > FAULTS_SHOWN)
      console.log(`  ${rule}: ${ofRule.length - FAULTS_SHOWN} more`);
  }
}

const released = values.upgrade ? takeReleased() : undefined;
if (released === null) {
  console.error(`Cannot take ${PREVIOUS_RELEASE} from the git history: use a full clone`);
  process.exit(1);
}
try {
  const { rtt: roundTripMs, calls: callsPerStep } = values;
  const parts = await runApplications({ ...values, roundTripMs, callsPerStep, released }, (line) =>
    console.log(`${Math.round(performance.now() / 1000)} s: ${line}`),
  );
  for (const part of parts) show(part);
  const failed = parts.filter(({ faults }) => faults.length > 0);
  if (failed.length > 0) {
    const path = join(mkdtempSync(join(tmpdir(), "gyre-applications-")), "history.json");
    writeFileSync(
      path,
      JSON.stringify(failed.map(({ title, faults, calls }) => ({ title, faults, calls }))),
    );
    console.log(`The history is in ${path}`);
  }
  console.log(`${parts.length - failed.length} passed, ${failed.length} failed`);
  process.exitCode = failed.length === 0 ? 0 : 1;
} finally {
  released?.remove();
}
