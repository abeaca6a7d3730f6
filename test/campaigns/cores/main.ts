/**
 * The life of three machines with `--cores`, under one continuous load. A cluster of the previous release is upgraded node by node,
 * grows to two cores, suffers each fault of strikes.ts, and shrinks to one core again.
 *
 * The clients are those of the campaigns `chaos` and `chaos-atomic`, at the machines' shared addresses, and routing clients beside
 * them. Their checkers decide whether a write was lost or stored twice, and failures.ts whether a request was allowed
 * to fail. In the end, each row must be in the files of exactly its owners.
 *
 *     npm run campaign -- cores [--runtime node,bun]
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { readCommandLine } from "../../support/command-line.ts";
import { RUNTIMES, type Runtime } from "../../support/harness/dev-cluster.ts";
import { hintsAt } from "../../support/harness/hints-kept.ts";
import { untilOwnersAgree } from "../../support/harness/owners-agree.ts";
import { type ReleasedProgram, takeReleased } from "../../support/harness/released-program.ts";
import { until } from "../../support/harness/requests.ts";
import { idOf, ownersAt } from "../../support/harness/ring-orders.ts";
import { checkRows } from "../chaos/checkers/convergence.ts";
import { checkVerify } from "../chaos/checkers/verify.ts";
import type { Violation } from "../chaos/checkers/violation.ts";
import { CORES, MACHINES, Machines } from "./machines.ts";
import { STRIKES } from "./strikes.ts";

/** Of each checker. */
const VIOLATIONS_SHOWN = 10;

interface Step {
  readonly what: string;
  readonly act: (machines: Machines) => Promise<void>;
}

const STEPS: readonly Step[] = [
  ...MACHINES.map(
    (machine): Step => ({
      what: `machine ${machine} is upgraded`,
      act: (machines) => machines.upgrade(machine),
    }),
  ),
  { what: `all machines grow to ${CORES} cores`, act: (machines) => machines.grow() },
  ...STRIKES.map(({ what, act }, turn): Step => {
    const machine = turn % MACHINES.length;
    return {
      what: `${what} at machine ${machine}`,
      act: (machines) => machines.whileImpaired(machine, () => act(machines, machine)),
    };
  }),
  ...MACHINES.map(
    (machine): Step => ({
      what: `machine ${machine} shrinks to one core`,
      act: (machines) => machines.shrink(machine),
    }),
  ),
];

/** `directory` gets the history and the logs. */
async function run(
  release: ReleasedProgram,
  runtime: Runtime,
  directory: string,
): Promise<Violation[]> {
  const machines = new Machines(release, runtime);
  const violations: Violation[] = [];
  let doing = "the start";
  try {
    await machines.start(directory);
    const { load } = machines;
    await load.untilWritten();
    for (const { what, act } of STEPS) {
      doing = what;
      console.log(`  ${(performance.now() / 1000).toFixed(0).padStart(4)} s  ${what}`);
      load.note(what);
      await act(machines);
      await load.untilWritten();
    }
    doing = "the final checks";
    violations.push(...(await load.finish((line) => console.log(`  ${line}`))));
    violations.push(...(await checkFiles(machines)));
  } catch (error) {
    violations.push({ checker: "steps", key: doing, text: String(error) });
  } finally {
    await machines.close(directory);
  }
  return [...violations, ...checkLogs(machines.logs)];
}

/** Stops the machines. REQUIRES: each has one member, and the load was stopped. */
async function checkFiles(machines: Machines): Promise<Violation[]> {
  const { cluster } = machines;
  const { nodes } = cluster;
  await until("all hints to be handed over", async () => (await hintsAt(nodes)) === 0 || undefined);
  await untilOwnersAgree(nodes);
  const ids = await Promise.all(nodes.map(({ url }) => idOf(url)));
  const ring = await ownersAt(cluster.node(0).url, ids);
  await machines.stop();
  const directories = MACHINES.map((machine) => cluster.dataOf(machine));
  return [...checkRows(ring, directories), ...checkVerify(directories)];
}

/** A client may hide a 500 by retrying, and a supervisor a crash by restarting the member. */
function checkLogs(logs: readonly string[]): Violation[] {
  const isFault = (line: string): boolean =>
    line.includes('"request-failed"') ||
    (line.includes('"member-exited"') && !line.includes('"SIGKILL"'));
  return logs.flatMap((log, machine) =>
    log
      .split("\n")
      .filter(isFault)
      .map((text) => ({ checker: "logs", key: `machine ${machine}`, text })),
  );
}

function show(violations: readonly Violation[]): void {
  for (const [checker, all] of Map.groupBy(violations, (each) => each.checker)) {
    for (const { key, text } of all.slice(0, VIOLATIONS_SHOWN))
      console.log(`FAULT ${checker}, ${key}: ${text}`);
    if (all.length > VIOLATIONS_SHOWN) console.log(`FAULT ${checker}: ${all.length} in all`);
  }
}

async function main(): Promise<number> {
  const values = await readCommandLine({
    name: "npm run campaign -- cores",
    description: "Machines grow to two cores, are killed, and shrink again, under load (Linux)",
    options: {
      runtime: {
        type: "choices",
        of: RUNTIMES,
        default: "node,bun",
        description: "The nodes' runtimes",
      },
    },
  });
  const release = takeReleased();
  if (release === null) {
    console.error("Cannot take the previous release from git. Run this in a clone with history.");
    return 1;
  }
  let failed = 0;
  try {
    for (const runtime of values.runtime) {
      console.log(`On ${runtime}`);
      const directory = mkdtempSync(join(tmpdir(), "gyre-cores-"));
      const violations = await run(release, runtime, directory);
      show(violations);
      if (violations.length === 0) rmSync(directory, { recursive: true });
      else {
        failed++;
        console.log(`The history and the logs are in ${directory}`);
      }
    }
  } finally {
    release.remove();
  }
  console.log(`${values.runtime.length - failed} passed, ${failed} failed`);
  return failed === 0 ? 0 : 1;
}

process.exitCode = await main();
