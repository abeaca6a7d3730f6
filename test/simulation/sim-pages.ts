/** Read-ahead that comes and goes, and whose reads are late, fail or never end. At times the disk falls far behind. */
import type { Clock } from "../../src/env/clock.ts";
import type { DiskPages } from "../../src/env/disk.ts";
import { sleep } from "../../src/env/worker.ts";
import type { SeededRandom } from "./seeded-random.ts";

const CHANCE = { on: 0.7, hangs: 0.002, late: 0.1, fails: 0.1, crawls: 0.1 };
const PHASE_MAX_MS = 3_000;
const READ_MAX_MS = { usual: 2, late: 40, crawling: 600 };
/** A crawling fetch may outlast a request, although its pages keep arriving. */
const CRAWLING_PAGES_MAX = 16;

interface DiskWorld {
  readonly hasSlowDisks: boolean;
  readonly mayDisksCrawl: boolean;
  readonly mayDisksHang: boolean;
  count(what: string): void;
}

export function simPages(clock: Clock, random: SeededRandom, world: DiskWorld): DiskPages {
  let phase = { isOn: false, isCrawling: false, endMs: Number.NEGATIVE_INFINITY };
  const readPage = async (mostMs: number): Promise<void> => {
    const tookMs = random.between(0, mostMs);
    await sleep(clock, tookMs);
    pages.pagesRead++;
    pages.reads++;
    pages.readMs += tookMs;
  };
  const read = async (): Promise<void> => {
    world.count("read-ahead");
    if (random.chance(CHANCE.hangs) && world.mayDisksHang) await new Promise(() => undefined);
    if (phase.isCrawling) {
      const count = random.between(0, CRAWLING_PAGES_MAX);
      for (let page = 0; page < count && world.mayDisksCrawl; page++)
        await readPage(READ_MAX_MS.crawling);
    }
    await readPage(READ_MAX_MS[random.chance(CHANCE.late) ? "late" : "usual"]);
    if (random.chance(CHANCE.fails)) throw new Error("simulated: a read-ahead failed");
  };
  const times = {
    waitMs: 0,
    get isOn(): boolean {
      if (!world.hasSlowDisks) return false;
      const nowMs = clock.monotonicMs();
      if (nowMs >= phase.endMs) {
        phase = {
          isOn: random.chance(CHANCE.on),
          isCrawling: random.chance(CHANCE.crawls),
          endMs: nowMs + random.between(1, PHASE_MAX_MS),
        };
      }
      return phase.isOn;
    },
  };
  const pages = { times, pagesRead: 0, reads: 0, readMs: 0, readRow: read, readRange: read };
  return pages;
}
