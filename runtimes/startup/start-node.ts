/** Runs a node that owns its process: it logs to stderr and exits on unhandled errors. */
import type { ServeConfig } from "../../src/config/config.ts";
import { ConfigError } from "../../src/config/config-error.ts";
import type { MemberPlace } from "../../src/config/config-members.ts";
import type { Logger } from "../../src/env/logger.ts";
import { startDuties } from "../../src/machine/member/member-duties.ts";
import { isDataFault } from "../../src/offline/open-data.ts";
import { EXIT } from "../../src/program/platform/errors.ts";
import type { RunningNode } from "../../src/program/platform/platform.ts";
import { exitWithoutWrites } from "../system/exit.ts";
import { systemClock } from "../system/system-clock.ts";
import { createSystemEnv } from "../system/system-env.ts";
import { report } from "./member-report.ts";
import { openProcessLog } from "./process-log.ts";
import { runNode, type StartedNode } from "./run-node.ts";
import type { RuntimeParts } from "./runtime-parts.ts";
import { watchSupervisor } from "./supervisor-link.ts";

/** `restart` replaces this process with a new one, if it can. @throws Error as `runNode` does. */
export async function startNode(
  parts: RuntimeParts,
  config: ServeConfig,
  isStopping: () => boolean,
  restart: () => void,
): Promise<RunningNode> {
  const { logger } = openProcessLog(config);
  // A member is restarted by its supervisor.
  const ownRestart = config.member === null ? restart : undefined;
  const run = async (): Promise<StartedNode> =>
    await runNode(parts, config, {
      env: await createSystemEnv(logger, ownRestart),
      ownsProcess: true,
      isStopping,
    });
  if (config.member === null || !config.untilStdinCloses) return await run();
  return await runSupervised(run, config.member, logger);
}

/** A failure goes to the supervisor, which prints it once for all members. */
async function runSupervised(
  run: () => Promise<StartedNode>,
  place: MemberPlace,
  logger: Logger,
): Promise<RunningNode> {
  await watchSupervisor(logger);
  const node = await run().catch((error: unknown) => {
    const message = error instanceof Error ? error.message : String(error);
    report({ kind: "failed", message, isOwnData: isDataFault(error) });
    return exitWithoutWrites(error instanceof ConfigError ? EXIT.usage : EXIT.failed);
  });
  report({ kind: "started" });
  const duties = startDuties({ node, place, clock: systemClock, logger, report });
  return {
    removed: duties.removed,
    clusterTooOld: duties.clusterTooOld,
    stop: () => {
      duties.stop();
      return node.stop();
    },
  };
}
