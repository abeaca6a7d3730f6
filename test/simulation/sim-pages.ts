/** Read-ahead that comes and goes, and whose reads are late, fail or never end. */
import type { Clock } from "../../src/env/clock.ts";
import type { DiskPages } from "../../src/env/disk.ts";
import { sleep } from "../../src/env/worker.ts";
import type { SeededRandom } from "./seeded-random.ts";

const CHANCE = { on: 0.7, hangs: 0.002, late: 0.1, fails: 0.1 };
const PHASE_MAX_MS = 3_000;
const READ_MAX_MS = { usual: 2, late: 40 };

export function simPages(
  clock: Clock,
  random: SeededRandom,
  world: { readonly hasSlowDisks: boolean; count(what: string): void },
): DiskPages {
  let phase = { isOn: false, endMs: Number.NEGATIVE_INFINITY };
  const read = async (): Promise<void> => {
    world.count("read-ahead");
    if (random.chance(CHANCE.hangs)) await new Promise(() => undefined);
    await sleep(
      clock,
      random.between(0, READ_MAX_MS[random.chance(CHANCE.late) ? "late" : "usual"]),
    );
    if (random.chance(CHANCE.fails)) throw new Error("simulated: a read-ahead failed");
  };
  const times = {
    waitMs: 0,
    get isOn(): boolean {
      if (!world.hasSlowDisks) return false;
      const nowMs = clock.monotonicMs();
      if (nowMs >= phase.endMs) {
        phase = { isOn: random.chance(CHANCE.on), endMs: nowMs + random.between(1, PHASE_MAX_MS) };
      }
      return phase.isOn;
    },
  };
  return { times, pagesRead: 0, readMs: 0, readRow: read, readRange: read };
}
