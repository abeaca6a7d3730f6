/** Schedules in which clients write while a pass reads in key order. */
import { KEY_ORDER_START, STARTING_OVER } from "../../../src/core/records/backup-entry.ts";
import { BackupPromise } from "../checkers/backups.ts";
import { STRICT_READ } from "../terms.ts";
import { Appends } from "../workload/appends.ts";
import type { Page, PageEntry } from "../workload/backup-requests.ts";
import { A, B, C, D, type Schedule, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";

const OWNERS = [A, B, C] as const;

function appendsOf(stage: Stage): Appends {
  stage.letWritesReach([Z, A, B, C, D]);
  return new Appends(stage.world, A, () => stage.key.owners);
}

/** @throws Error if the page fails or has a gap. */
async function pageAt(appends: Appends, cursor: string): Promise<Page> {
  const page = await appends.backupPage(cursor);
  if (page === null) throw new Error("A page of the backup has failed");
  return page;
}

async function outrunCopy(stage: Stage, startCopy: () => unknown): Promise<void> {
  const appends = appendsOf(stage);
  await appends.begin();
  await startCopy();
  if (!(await appends.outrunCopy(stage.traffic))) throw new Error("No pass has begun");
}

export const PASS_SCHEDULES = [
  {
    name: "appends-outrun-backup",
    owners: OWNERS,
    play: (stage) => appendsOf(stage).outrunBackup(),
  },
  {
    name: "appends-outrun-rebalance",
    owners: [A],
    async play(stage) {
      const waiting = stage.traffic.hold(({ kind }) => kind === "rowRun");
      await outrunCopy(stage, () => stage.beginRound([D]).then(waiting.lift));
    },
  },
  {
    name: "appends-outrun-rebuild",
    owners: OWNERS,
    play: (stage) => outrunCopy(stage, () => stage.loseDatabase(C)),
  },
  {
    // The backup has begun, and another owner overwrites a key ahead of it. Each dot but the replaced one is new.
    name: "overwrite-ahead-of-backup",
    owners: OWNERS,
    async play(stage) {
      await stage.write([A, B, C], "consistency=all");
      const appends = appendsOf(stage);
      await appends.begin();
      const promise = new BackupPromise(stage.world, "the backup");
      let { cursor } = await pageAt(appends, KEY_ORDER_START);
      await stage.write([B, A, C], STRICT_READ);
      const entries: PageEntry[] = [];
      while (cursor !== null) {
        const page = await pageAt(appends, cursor);
        entries.push(...page.entries.filter(({ name }) => name === stage.key.name));
        cursor = page.cursor;
      }
      promise.judge(entries);
    },
  },
  {
    // Each response is lost, and a key is created in its range before the page is requested again.
    name: "create-in-repeated-page",
    owners: OWNERS,
    async play(stage) {
      const appends = appendsOf(stage);
      await appends.begin();
      let page = await pageAt(appends, KEY_ORDER_START);
      while (page.cursor !== null && page.cursor !== STARTING_OVER.cursor) {
        const last = page.entries.at(-1);
        await pageAt(appends, page.cursor);
        if (last !== undefined) await appends.put([`${last.name}!`]);
        await stage.allow(undefined, 100);
        page = await pageAt(appends, page.cursor);
      }
      if (page.cursor !== null)
        stage.world.violate("backups", "the rows of intact tables were miscounted");
    },
  },
] as const satisfies readonly Schedule[];
