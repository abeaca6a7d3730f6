import type { ProgressBar } from "../../src/program/platform/platform.ts";

const BAR_COLUMNS = 24;
/** Returns to the first column and clears the line. */
const CLEAR = "\r\x1b[K";

/** Redraws one line of a terminal. It never reads the keyboard, so that Ctrl-C stays a signal. */
export function createProgressBar(
  terminal: { write(text: string): unknown; readonly columns: number },
  total: number,
  label: string,
): ProgressBar {
  return {
    update: (done, note) => {
      const share = total === 0 ? 1 : Math.min(1, done / total);
      const bar = "━".repeat(Math.round(share * BAR_COLUMNS)).padEnd(BAR_COLUMNS, "·");
      const line = `${label} ${bar} ${Math.floor(share * 100)} %  ${note}`;
      // A line that wraps could not be cleared.
      terminal.write(CLEAR + line.slice(0, Math.max(0, (terminal.columns || 80) - 1)));
    },
    end: () => {
      terminal.write(CLEAR);
    },
  };
}
