/** Holds log lines, in order, while their reader does not keep up (docs/guides/sharing-a-cluster.md). */
import { Buffer } from "node:buffer";
import type { Clock } from "../../src/env/clock.ts";
import type { LineKind, LostLines } from "../../src/env/logger.ts";

const MIB = 2 ** 20;
/** A line is dropped if the buffer would hold more with it. So no kind can take the space of a more important one. */
const BYTES_MAX: Readonly<Record<LineKind, number>> = {
  other: 4 * MIB,
  write: 13 * MIB,
  error: 14 * MIB,
  admin: 16 * MIB,
};
/** Written at a time, so that requests go on while a full buffer drains. */
const LINES_PER_WRITE = 512;
/** Until the next attempt. A pipe may get a new reader, and a disk free space. */
const RETRY_MS = { behind: 5, broken: 1_000 } as const;

export interface LogOutput {
  /** Never blocks. Returns how many bytes were written, 0 if none fit. @throws if the output is broken. */
  write(bytes: Uint8Array): number;
  /** The line that reports a loss. */
  report(lost: LostLines): string;
}

interface Line {
  /** What is left of it. Null for the report of a loss, which is worded when its turn comes. */
  bytes: Buffer | null;
  next: Line | null;
}

const noLines = (): Record<LineKind, number> => ({ admin: 0, error: 0, write: 0, other: 0 });

export class LogBuffer {
  readonly #output: LogOutput;
  readonly #clock: Pick<Clock, "after">;
  readonly #lost = noLines();
  /** Null unless a report is waiting. */
  #unreported: Record<LineKind, number> | null = null;
  #first: Line | null = null;
  #last: Line | null = null;
  #heldBytes = 0;
  #hasTimer = false;

  constructor(output: LogOutput, clock: Pick<Clock, "after">) {
    this.#output = output;
    this.#clock = clock;
  }

  /** Since the start. */
  get lost(): LostLines {
    return this.#lost;
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** Writes the line before it returns, unless the reader is behind. `text` has no newline. */
  add(text: string, kind: LineKind): void {
    const bytes = Buffer.from(`${text}\n`);
    if (this.#heldBytes + bytes.length <= BYTES_MAX[kind]) this.#append(bytes);
    else {
      if (this.#unreported === null) this.#append(null);
      this.#unreported ??= noLines();
      this.#unreported[kind]++;
      this.#lost[kind]++;
    }
    this.#writeOrRetry();
  }

  /** Writes some lines, and says what has become of the rest. */
  write(): "empty" | "behind" | "broken" {
    for (let lines = 0; this.#first !== null; lines++) {
      if (lines === LINES_PER_WRITE) return "behind";
      const line = this.#first;
      line.bytes ??= this.#takeReport();
      let written: number;
      try {
        written = this.#output.write(line.bytes);
      } catch {
        return "broken";
      }
      this.#heldBytes -= written;
      if (written < line.bytes.length) {
        line.bytes = line.bytes.subarray(written);
        return "behind";
      }
      this.#first = line.next;
    }
    this.#last = null;
    return "empty";
  }

  #append(bytes: Buffer | null): void {
    const line = { bytes, next: null };
    if (this.#last === null) this.#first = line;
    else this.#last.next = line;
    this.#last = line;
    this.#heldBytes += bytes?.length ?? 0;
  }

  #takeReport(): Buffer {
    const bytes = Buffer.from(`${this.#output.report(this.#unreported ?? noLines())}\n`);
    this.#unreported = null;
    this.#heldBytes += bytes.length;
    return bytes;
  }

  #writeOrRetry(): void {
    const state = this.write();
    if (state === "empty" || this.#hasTimer) return;
    this.#hasTimer = true;
    this.#clock.after(RETRY_MS[state], () => {
      this.#hasTimer = false;
      this.#writeOrRetry();
    });
  }
}
