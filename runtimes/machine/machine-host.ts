/** The system as a supervisor sees it. It loads neither SQLite nor the node. */

import { resolve } from "node:path";
import process from "node:process";
import type { ServeConfig } from "../../src/config/config.ts";
import { PATH_REPLACED } from "../../src/env/env.ts";
import { refuseCopiedBackup } from "../../src/offline/machine-directory.ts";
import type { MachineHost } from "../../src/program/platform/supervision.ts";
import { openProcessLog } from "../startup/process-log.ts";
import { explainDenial } from "../system/denied-access.ts";
import { keepingOwner, keepOwnerOfEntries } from "../system/directory-owner.ts";
import { endAbruptly } from "../system/exit.ts";
import { ignoreInGit } from "../system/git-ignore.ts";
import { refuseNewNodeWithoutDisk } from "../system/missing-disk.ts";
import { createSystemFiles } from "../system/system-files.ts";
import { discardMember, finishDiscards } from "./discards.ts";
import type { HeldSocket } from "./held-socket.ts";
import { MachineWatch } from "./machine-watch.ts";
import { type Surroundings, spawnMember } from "./member-process.ts";
import { endOrphans } from "./orphans.ts";
import { reservePorts } from "./reserve-ports.ts";
import { lockRunDirectory } from "./run-directory.ts";

/** Only locks and the checks of open databases use the driver. */
const NO_SQLITE = {
  name: "none",
  open: (): never => {
    throw new Error("A supervisor opens no database");
  },
};

/** @throws Error with advice for the operator. */
export async function openMachineHost(
  command: Surroundings["command"],
  config: ServeConfig,
): Promise<MachineHost> {
  const log = openProcessLog(config);
  const { logger } = log;
  const root = resolve(config.dataDirectory);
  const { files } = keepingOwner({ files: createSystemFiles(NO_SQLITE), driver: NO_SQLITE }, root);
  refuseNewNodeWithoutDisk(root);
  refuseCopiedBackup(files, root);
  const explained = (error: unknown): unknown => explainDenial(error, root);
  const run = await lockRunDirectory(root).catch((error) => Promise.reject(explained(error)));
  const held: HeldSocket[] = [];
  try {
    keepOwnerOfEntries(root, run.path);
    ignoreInGit(root);
    await endOrphans(run.path, root, logger);
    finishDiscards(files, root, logger);
  } catch (error) {
    run.release();
    throw explained(error);
  }
  const watch = new MachineWatch({ config, root, channelDirectory: run.path, files, logger });
  return {
    pid: process.pid,
    root,
    channelDirectory: run.path,
    logger,
    files,
    explained,
    reserve: (listeners) => reservePorts(listeners, held),
    watch: (indexes) => watch.open(indexes).finally(() => keepOwnerOfEntries(root, run.path)),
    spawn: (start) =>
      watch.follow(start, (watched) =>
        spawnMember({ command, log, runDirectory: run.path }, watched),
      ),
    noteStopping: () => watch.noteStopping(),
    discard: (index) => discardMember(files, root, index, logger),
    endAsReplaced: () => {
      logger.flush?.();
      return endAbruptly(PATH_REPLACED);
    },
    close: async () => {
      await watch.close();
      for (const socket of held) socket.close();
      run.release();
    },
  };
}
