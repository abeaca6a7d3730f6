/** `npm run campaign -- power`: the command line of power-cuts.ts, and its verdict. */
import process from "node:process";
import { readCommandLine } from "../support/command-line.ts";
import { CHECKPOINT_STEPS } from "../support/harness/power-files.ts";
import { PROGRAM_FLAGS } from "./crash-programs.ts";
import { type PowerCutFigures, powerCuts } from "./power-cuts.ts";

const FLAGS = {
  cuts: { type: "count", default: 200, description: "Power cuts" },
  nodes: {
    type: "choice",
    of: ["1", "3"],
    default: "1",
    description: "A single node, or one of three",
  },
  durability: {
    type: "choice",
    of: ["power", "process"],
    default: "power",
    description: "Durability of the nodes; process loses writes",
  },
  runtime: {
    type: "choice",
    of: ["node", "bun"],
    default: "node",
    description: "Runtime of the nodes",
  },
  "fsync-ms": { type: "count", default: 5, description: "Time added to each fsync" },
  renewal: {
    type: "flag",
    description: "Cut while nodes copy databases of the first releases into smaller ones",
  },
  failures: { type: "flag", description: "An fsync hangs and fails before each cut" },
  "failing-checkpoints": {
    type: "flag",
    description: "In some rounds, an fsync of a checkpoint fails",
  },
  "full-disk": { type: "flag", description: "In some rounds, the disk fills up" },
  ...PROGRAM_FLAGS,
  large: { type: "flag", description: "Include large values" },
  backups: { type: "flag", description: "Back up the first node all the time" },
  seed: { type: "count", default: 1, description: "Random seed" },
  totals: { type: "text", hint: "FILE", description: "Add the results to the totals in FILE" },
} as const;

function describeCheckpoints({ checkpoints, releasedStarts }: PowerCutFigures): string {
  const { count, cutAt, failedFsyncs, withoutSpace } = checkpoints;
  const steps = CHECKPOINT_STEPS.map(
    (step) => `${cutAt.filter((each) => each === step).length} in ${step}`,
  );
  return (
    `${count} background checkpoints, ${cutAt.length} cuts inside one (${steps.join(", ")}), ` +
    `${failedFsyncs} failed an fsync, ${withoutSpace} met a full disk; a release opened ${releasedStarts} crashes`
  );
}

async function main(): Promise<number> {
  const values = await readCommandLine({
    name: "npm run campaign -- power",
    description: "Power cuts drop unsynced file writes: every acknowledged write must survive",
    options: FLAGS,
  });
  const { durability } = values;
  const hasMixedFaults = values["failing-checkpoints"] || values["full-disk"];
  if (
    hasMixedFaults &&
    (values.failures || values.renewal || durability === "process" || values.nodes === "3")
  )
    throw new Error(
      "--failing-checkpoints and --full-disk go with none of --failures, --renewal, --durability process and --nodes 3",
    );
  if (values.backups && (values.renewal || durability === "process"))
    throw new Error("--backups goes with neither --renewal nor --durability process");
  const say = (line: string): void => console.log(line);
  const figures = await powerCuts({
    cuts: values.cuts,
    nodes: values.nodes === "3" ? 3 : 1,
    durability,
    seed: values.seed,
    runtime: values.runtime,
    fsyncMs: values["fsync-ms"],
    renewal: values.renewal,
    large: values.large,
    backups: values.backups,
    failures: values.failures,
    failingCheckpoints: values["failing-checkpoints"],
    fullDisk: values["full-disk"],
    executable: values.executable,
    build: values.build,
    released: values.released,
    checkpointPages: values["checkpoint-pages"],
    say,
    ...(values.totals !== undefined && { totals: values.totals }),
  });
  const { cuts, cutsWithLoss, missing } = figures;
  for (const line of missing.slice(0, durability === "power" ? 20 : 3)) say(`MISSING ${line}`);
  say(
    `durability=${durability}, ${values.nodes} node(s): ${cuts} power cuts, ${figures.acknowledged} acknowledged writes, ` +
      `${figures.lostWrites} of ${figures.unsyncedWrites} un-synced file writes lost, ${missing.length} missing after ${cutsWithLoss} cuts`,
  );
  if (durability === "process") {
    say("durability=process survives kill -9 but not a power cut, as the node's responses state");
    say(`${cuts} passed, 0 failed`);
    return cutsWithLoss > 0 ? 0 : 1;
  }
  say(describeCheckpoints(figures));
  const { verified, interrupted } = figures.backups;
  if (values.backups) say(`${verified} backups verified after a cut, ${interrupted} interrupted`);
  // The light load of --failures avoids checkpoints. With large ones, few cuts fall inside.
  const { count, cutAt } = figures.checkpoints;
  const missesCheckpoints =
    !values.failures &&
    (count === 0 || (values["checkpoint-pages"] !== undefined && cutAt.length === 0));
  if (missesCheckpoints) say("FAILED: no cut has put a background checkpoint to the test");
  const missesBackups = values.backups && (verified === 0 || interrupted === 0);
  if (missesBackups) say("FAILED: the cuts did not meet both a finished and a running backup");
  const failed = cutsWithLoss + Number(missesCheckpoints) + Number(missesBackups);
  say(`${cuts - cutsWithLoss} passed, ${failed} failed`);
  return failed === 0 ? 0 : 1;
}

process.exitCode = await main();
