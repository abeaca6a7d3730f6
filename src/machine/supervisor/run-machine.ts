/** `gyre serve --cores N`, from the lock to the exit. */
import type { ServeConfig } from "../../config/config.ts";
import { coresForAll } from "../../config/config-cores.ts";
import { checkMembers, machineListeners } from "../../config/config-members.ts";
import { bytesToHex } from "../../core/base/bytes.ts";
import { holdsNode, memberDirectories, readMachine } from "../../offline/machine-directory.ts";
import { usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import type { MachineHost } from "../../program/platform/supervision.ts";
import { planMachine } from "./machine-plan.ts";
import { withSecrets } from "./secret-handover.ts";
import { watchForStop } from "./stop-requests.ts";
import { StoredMachine } from "./stored-machine.ts";
import { Supervisor } from "./supervisor.ts";

/** Two machines with one label would count as one failure, and claim the same stripes. */
const LABEL_BYTES = 6;
/** As a single node generates it. */
const SECRET_BYTES = 32;

export interface MachineRequest {
  readonly config: ServeConfig;
  readonly cores: number | "all";
  /** The options, for the members. */
  readonly variables: Readonly<Record<string, string>>;
}

/** Returns when the machine was stopped, or all its members are removed. @throws what a single node would. */
export async function runMachine(platform: Platform, request: MachineRequest): Promise<void> {
  let running: Supervisor | null = null;
  const stop = watchForStop(platform, request.config.untilStdinCloses, () => running?.kill());
  const host = await platform.openMachineHost(request.config);
  let isReplaced = false;
  try {
    const supervisor = await prepare(platform, host, request).catch((error: unknown) => {
      throw host.explained(error);
    });
    if (stop.isAsked()) return;
    running = supervisor;
    supervisor.start();
    void stop.asked.then(() => supervisor.stop());
    const ending = await supervisor.ended;
    if (ending.kind === "failed") {
      undoStart(host, supervisor);
      throw ending.error;
    }
    isReplaced = ending.kind === "replaced";
    host.logger.info("supervisor-stopped");
  } finally {
    await host.close();
  }
  if (isReplaced) host.endAsReplaced();
}

async function prepare(
  platform: Platform,
  host: MachineHost,
  { config, cores: wanted, variables }: MachineRequest,
): Promise<Supervisor> {
  const { files, root, logger } = host;
  const before = readMachine(files, root);
  const plan = planMachine({
    wanted,
    all: coresForAll(platform.usableCores(), platform.usableMemoryBytes()),
    label: config.node.machine,
    randomLabel: `m-${bytesToHex(platform.random.bytes(LABEL_BYTES))}`,
    stored: before,
    present: memberDirectories(files, root).map(({ index }) => index),
  });
  const { label, cores } = plan.record;
  checkMembers(config, { cores, count: plan.count });
  const firstMemberObstacle = (): string | null => secondClusterRisk(host, config);
  const obstacle = firstMemberObstacle();
  if (obstacle !== null) throw usageError(obstacle);
  await host.reserve(machineListeners(config, plan.count));
  await host.watch([...plan.present, ...plan.missing]);
  // A backup has no secret. Member 0 would generate one, but the others start beside it, and could be faster.
  const needsSecret = config.clusterSecretFile === null && plan.present.length > 1;
  if (needsSecret && !files.exists(`${root}/secret`)) {
    files.write(`${root}/secret`, platform.random.bytes(SECRET_BYTES));
  }
  logger.info("supervisor-started", { pid: host.pid, machine: label, cores, data: root });
  const stored = new StoredMachine(host, before, plan.record);
  return new Supervisor({
    host,
    clock: platform.clock,
    plan,
    stored,
    handover: withSecrets(variables, files, config.clusterSecretFile),
    firstMemberObstacle,
  });
}

function secondClusterRisk({ files, root }: MachineHost, { node }: ServeConfig): string | null {
  const createsCluster = node.join.length === 0 && node.founders === undefined;
  if (!createsCluster || holdsNode(files, root)) return null;
  if (memberDirectories(files, root).length <= 1) return null;
  return (
    `Cannot start member 0: ${root} has the other members' data but not its own, so it would create a second ` +
    "cluster. Restore its files, or give --join with the peer address of another member"
  );
}

/** The failure of the start is the one to report. */
function undoStart({ logger }: MachineHost, supervisor: Supervisor): void {
  try {
    supervisor.undoStart();
  } catch (error) {
    logger.warn("machine-file-not-restored", { error: String(error) });
  }
}
