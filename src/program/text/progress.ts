/** Reports progress on stderr: a bar on a terminal, periodic lines elsewhere. */

import { counted } from "../../core/base/counted.ts";
import type { Platform, ProgressBar } from "../platform/platform.ts";

const LINE_INTERVAL_MS = 5_000;
/** An unchanged line is repeated rarely, only to show that the command is still waiting. */
const SAME_LINE_INTERVAL_MS = 60_000;
const BAR_INTERVAL_MS = 100;

export interface Progress {
  /** `done` has the unit of the total given at the start. */
  update(done: number, note: string): void;
  /** Removes the bar. */
  end(note: string): Promise<void>;
}

/** A null `total` is unknown, as for stdin, and gets no bar. */
export function startProgress(
  platform: Platform,
  label: string,
  total: number | null,
  isQuiet: boolean,
): Progress {
  if (isQuiet) return { update: () => undefined, end: () => Promise.resolve() };
  const bar = total === null ? null : platform.progressBar(total, label);
  return bar === null ? plainLines(platform, label, total) : throttled(platform, bar);
}

function throttled(platform: Platform, bar: ProgressBar): Progress {
  let nextMs = 0;
  return {
    update: (done, note) => {
      const nowMs = platform.clock.monotonicMs();
      if (nowMs < nextMs) return;
      nextMs = nowMs + BAR_INTERVAL_MS;
      bar.update(done, note);
    },
    end: (note) => {
      bar.end(note);
      return Promise.resolve();
    },
  };
}

function plainLines(platform: Platform, label: string, total: number | null): Progress {
  let nextMs = platform.clock.monotonicMs() + LINE_INTERVAL_MS;
  let writing: Promise<void> = Promise.resolve();
  let last = "";
  let repeatMs = 0;
  return {
    update: (done, note) => {
      const nowMs = platform.clock.monotonicMs();
      if (nowMs < nextMs) return;
      nextMs = nowMs + LINE_INTERVAL_MS;
      const share = total === null || total === 0 ? "" : ` ${Math.floor((done / total) * 100)} %`;
      const line = `${label}:${share} ${note}\n`;
      if (line === last && nowMs < repeatMs) return;
      last = line;
      repeatMs = nowMs + SAME_LINE_INTERVAL_MS;
      writing = writing.then(() => platform.stderr.write(line)).catch(() => undefined);
    },
    // No final line is needed: the command's summary follows.
    end: () => writing,
  };
}

/** Yields to the event loop on each update, so that progress is shown and a signal can end the command. */
export function yieldingProgress(
  platform: Platform,
  label: string,
  isQuiet: boolean,
): { onProgress(done: number, total: number): Promise<void>; end(): Promise<void> } {
  let progress: Progress | null = null;
  return {
    onProgress: async (done, total) => {
      progress ??= startProgress(platform, label, total, isQuiet);
      progress.update(Math.min(done, total), counted(done, "row"));
      await new Promise<void>((resolve) => platform.clock.endOfTurn(resolve));
    },
    end: async () => {
      await progress?.end("read");
    },
  };
}

/** Runs work on the members of a machine, one after another, each with a progress of its own. */
export async function withMemberProgress<T>(
  platform: Platform,
  label: string,
  isQuiet: boolean,
  work: (
    progressOf: (member: number) => (done: number, total: number) => Promise<void>,
  ) => Promise<T>,
): Promise<T> {
  let current = null as ReturnType<typeof yieldingProgress> | null;
  const result = await work((member) => {
    void current?.end();
    current = yieldingProgress(platform, `${label} member ${member}`, isQuiet);
    return current.onProgress;
  });
  await current?.end();
  return result;
}
