/** The faults of a machine of two cores. Each lasts until the machine has been started again, or has recovered by itself. */
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { until } from "../../support/harness/requests.ts";
import { sleep } from "../chaos/atomic/scene.ts";
import { CORES, type Machines } from "./machines.ts";
import { isRunning, membersOf } from "./processes.ts";

/** Longer than a request's deadline, so that what the member finds in its sockets has been given up. */
const PAUSE_MS = 6_000;

export interface Strike {
  readonly what: string;
  readonly act: (machines: Machines, machine: number) => Promise<void>;
}

export const STRIKES: readonly Strike[] = [
  { what: "kill -9 of member 1", act: (machines, machine) => killMember(machines, machine, 1) },
  { what: "kill -9 of member 0", act: (machines, machine) => killMember(machines, machine, 0) },
  { what: "kill -9 of the supervisor", act: killSupervisor },
  { what: "kill -9 of all processes", act: killAll },
  { what: "a pause of member 1", act: pauseMember },
  { what: "a lost disk", act: loseDisk },
];

async function killMember(machines: Machines, machine: number, stripe: number): Promise<void> {
  const before = pidsOf(machines, machine);
  process.kill(before[stripe] as number, "SIGKILL");
  const after = await until(`member ${stripe} to be restarted`, () => {
    const members = membersOf(machines.cluster.node(machine).pid);
    return (members.get(stripe) ?? before[stripe]) === before[stripe] ? undefined : members;
  });
  if (before.some((pid, other) => other !== stripe && after.get(other) !== pid))
    throw new Error(`The kill of member ${stripe} has ended another member`);
}

async function killSupervisor(machines: Machines, machine: number): Promise<void> {
  const members = pidsOf(machines, machine);
  machines.cluster.node(machine).signal("SIGKILL");
  try {
    await until("the members to follow their supervisor", () => noneRuns(members));
  } finally {
    for (const pid of members.filter(isRunning)) process.kill(pid, "SIGKILL");
  }
  await restartUnderLoad(machines, machine);
}

async function killAll(machines: Machines, machine: number): Promise<void> {
  await cutPower(machines, machine);
  await restartUnderLoad(machines, machine);
}

async function pauseMember(machines: Machines, machine: number): Promise<void> {
  const pid = pidsOf(machines, machine)[1] as number;
  process.kill(pid, "SIGSTOP");
  await sleep(PAUSE_MS);
  process.kill(pid, "SIGCONT");
}

/** The operator puts back only what identifies the machine and its members ("A lost disk" in the runbook). */
async function loseDisk(machines: Machines, machine: number): Promise<void> {
  await cutPower(machines, machine);
  const root = machines.cluster.dataOf(machine);
  for (const directory of [root, join(root, "members", "1")]) {
    for (const name of readdirSync(directory)) {
      if (!/^(identity.*|machine\.json|members)$/.test(name))
        rmSync(join(directory, name), { recursive: true });
    }
  }
  await restartUnderLoad(machines, machine);
}

/** The supervisor is frozen first, and killed last, so that it restarts no member, and no member begins to shut down. */
async function cutPower(machines: Machines, machine: number): Promise<void> {
  const members = pidsOf(machines, machine);
  const supervisor = machines.cluster.node(machine);
  supervisor.signal("SIGSTOP");
  for (const pid of members) process.kill(pid, "SIGKILL");
  supervisor.signal("SIGKILL");
  await supervisor.ended;
  await until("the killed members to be gone", () => noneRuns(members));
}

/** The other two machines must acknowledge writes on their own first. */
async function restartUnderLoad(machines: Machines, machine: number): Promise<void> {
  await machines.load.untilWritten();
  await machines.restart(machine);
}

/** By stripe. */
function pidsOf({ cluster }: Machines, machine: number): number[] {
  const members = membersOf(cluster.node(machine).pid);
  return Array.from({ length: CORES }, (_, stripe) => {
    const pid = members.get(stripe);
    if (pid === undefined) throw new Error(`Machine ${machine} runs no member ${stripe}`);
    return pid;
  });
}

function noneRuns(pids: readonly number[]): true | undefined {
  return pids.some(isRunning) ? undefined : true;
}
