/** What the machine's processors did in a stretch of time. A virtual machine's host may take them away, and no latency means much without knowing that. */
import { readFileSync } from "node:fs";

/** Columns of the first line of /proc/stat, after its name. Those that follow are counted in these already. */
const IDLE = 3;
const WAITING_FOR_DISK = 4;
const STOLEN = 7;

/** The stretch begins when this is made. */
export class Processors {
  readonly #before = ticks();

  /** What the host took until now; 0 where that is not known. */
  get stolenPercent(): number {
    return this.#percents()[STOLEN] ?? 0;
  }

  /** Until now, in words. */
  toString(): string {
    const percents = this.#percents();
    if (percents.length === 0) return "nothing known of the processors";
    const percent = (column: number): number => percents[column] ?? 0;
    const busy = 100 - percent(IDLE) - percent(WAITING_FOR_DISK) - percent(STOLEN);
    return `processors ${busy.toFixed(0)} % busy, ${percent(STOLEN).toFixed(1)} % taken by the host`;
  }

  #percents(): readonly number[] {
    const spent = ticks().map((now, column) => now - (this.#before[column] ?? 0));
    const all = spent.reduce((sum, one) => sum + one, 0);
    return all === 0 ? [] : spent.map((one) => (100 * one) / all);
  }
}

/** None but on Linux. */
function ticks(): readonly number[] {
  try {
    const [, ...columns] = readFileSync("/proc/stat", "utf8").split(/\s+/, STOLEN + 2);
    return columns.map(Number);
  } catch {
    return [];
  }
}
