/** Connects a supervisor's monitor to the members' processes and to `--health-listen`. */
import { resolve } from "node:path";
import type { ServeConfig } from "../../src/config/config.ts";
import type { Files } from "../../src/env/files.ts";
import type { Logger } from "../../src/env/logger.ts";
import { startWorker } from "../../src/env/worker.ts";
import {
  type MachineBackups,
  MachineMonitor,
  machineBackups,
} from "../../src/machine/monitor/machine-monitor.ts";
import type { MemberProcess, MemberStart } from "../../src/program/platform/supervision.ts";
import { listenHealth, SignsOfLife } from "../http-server/listen-health.ts";
import { channelToMember } from "../startup/monitor-channel.ts";
import { listening, type Opened, takeDown } from "../startup/opened.ts";
import { processStats } from "../system/process-stats.ts";
import { systemClock as clock } from "../system/system-clock.ts";

interface Parts {
  readonly config: ServeConfig;
  readonly root: string;
  readonly channelDirectory: string;
  readonly files: Files;
  readonly logger: Logger;
}

export class MachineWatch {
  readonly #parts: Parts;
  readonly #backups: MachineBackups;
  readonly #monitor: MachineMonitor;
  readonly #opened: Opened[] = [];

  constructor(parts: Parts) {
    const { config, root: path, files, logger } = parts;
    const { backupDirectory: given } = config;
    const place = { path, ...(given !== null && { backupDirectory: resolve(given) }) };
    this.#parts = parts;
    this.#backups = machineBackups({ ...place, files, logger, clock });
    this.#monitor = new MachineMonitor({
      clock,
      logger,
      processStats,
      backup: this.#backups.backup,
    });
  }

  /** See `MachineHost.watch`. */
  async open(indexes: readonly number[]): Promise<void> {
    const { config, channelDirectory, logger } = this.#parts;
    const monitor = this.#monitor;
    void this.#backups.removeUnfinished();
    for (const index of indexes) {
      const { channel, connect, close } = channelToMember(channelDirectory, index, {
        clock,
        logger,
      });
      monitor.add(index, channel);
      await connect();
      this.#opened.push({ stop: close });
    }
    this.#opened.push(startWorker(clock, logger, monitor, 0));
    if (config.healthListen === null) return;
    // `/livez` then tells whether the supervisor runs. It restarts members by itself.
    const signs = new SignsOfLife();
    signs.enter("serving");
    const how = { listen: listenHealth, options: { fetch: monitor.fetch, signs } };
    this.#opened.push(await listening("health checks", config.healthListen, how));
  }

  /** Runs `spawn`, and tells the monitor what becomes of the process. */
  follow(start: MemberStart, spawn: (start: MemberStart) => MemberProcess): MemberProcess {
    const monitor = this.#monitor;
    let wasRemoved = false;
    const member = spawn({
      ...start,
      onReport: (report) => {
        wasRemoved ||= report.kind === "removed";
        if (report.kind === "working") monitor.progressed(start.index);
        start.onReport(report);
      },
      onExit: (exit) => {
        monitor.exited(start.index, wasRemoved);
        start.onExit(exit);
      },
    });
    monitor.started(start.index, member.kill);
    return member;
  }

  noteStopping(): void {
    this.#monitor.stopping();
  }

  close(): Promise<void> {
    return takeDown(this.#opened, "stop");
  }
}
