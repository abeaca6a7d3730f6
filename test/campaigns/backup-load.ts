/** Backs up a node again and again while it is killed, and checks what the backups leave behind. */
import { existsSync, readdirSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { systemClock } from "../../runtimes/system/system-clock.ts";
import { createSystemFiles } from "../../runtimes/system/system-files.ts";
import { verdictOf, verifyData } from "../../src/offline/data-tools.ts";
import { restoreBackup } from "../../src/storage/directory/restore.ts";
import { ask, jsonOf } from "../support/harness/requests.ts";
import { createTestHasher } from "../support/hasher.ts";
import { systemDriver } from "../support/sqlite-drivers.ts";

const RETRY_MS = 20;

export interface BackupFigures {
  /** Backups that the node acknowledged, and that were sound after the cut. */
  verified: number;
  /** Backups that a cut left without a manifest. */
  interrupted: number;
}

export class BackupLoad {
  readonly figures: BackupFigures = { verified: 0, interrupted: 0 };
  readonly #rowsMin: () => number;
  /** The names of the backups that were acknowledged since the last check. */
  readonly #acknowledged = new Set<string>();

  /** `rowsMin` returns how many rows a backup that begins now must have. */
  constructor(rowsMin: () => number) {
    this.#rowsMin = rowsMin;
  }

  get hasAcknowledged(): boolean {
    return this.#acknowledged.size > 0;
  }

  /** Makes one backup after the other until `work` has ended. @throws Error if one is refused or incomplete. */
  async beside(urlOf: () => string, work: Promise<void>): Promise<void> {
    let isOver = false;
    const repeat = async (): Promise<void> => {
      while (!isOver) await this.#backUp(urlOf());
    };
    const end = (): void => {
      isOver = true;
    };
    await Promise.all([repeat(), work.finally(end)]);
  }

  async #backUp(url: string): Promise<void> {
    const rowsMin = this.#rowsMin();
    const response = await ask(`${url}/v1/backups`, { method: "POST" }).catch((error: unknown) => {
      if (error instanceof TypeError) return null;
      throw error;
    });
    if (response === null || response.body.includes("not_ready")) return await pause(RETRY_MS);
    if (response.status !== 201) throw new Error(`Backup: ${response.status} ${response.body}`);
    const { path, rows } = jsonOf<{ path: string; rows: number }>(response);
    if (rows < rowsMin) throw new Error(`${path} has ${rows} rows, want at least ${rowsMin}`);
    this.#acknowledged.add(basename(path));
  }

  /** Call after a cut. Removes the backups. @throws Error if one that was acknowledged or has a manifest is unsound. */
  async check(data: string): Promise<void> {
    const driver = await systemDriver();
    const files = createSystemFiles(driver);
    const world = { files, driver, hasher: await createTestHasher(), clock: systemClock };
    const directory = join(data, "backups");
    const found = existsSync(directory) ? readdirSync(directory) : [];
    for (const name of new Set([...found, ...this.#acknowledged])) {
      const path = join(directory, name);
      if (!this.#acknowledged.has(name) && !existsSync(join(path, "manifest.json"))) {
        this.figures.interrupted++;
        continue;
      }
      const target = `${path}-restored`;
      await restoreBackup({ ...world, backup: path, target, afresh: null });
      const { findings } = await verifyData(world, target, () => Promise.resolve());
      if (verdictOf(findings) !== "sound")
        throw new Error(`${path} is not sound after the cut: ${JSON.stringify(findings)}`);
      if (this.#acknowledged.has(name)) this.figures.verified++;
    }
    this.#acknowledged.clear();
    rmSync(directory, { recursive: true, force: true });
  }
}
