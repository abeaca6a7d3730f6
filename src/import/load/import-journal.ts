/**
 * Records which items were acknowledged, so that an import can resume. The file holds JSON lines: the header
 * `{"gyre":"import journal","version":2,"cluster":ID,"namespace":NAME,"namespaceId":1}`, then one line per run of
 * acknowledged items, `{"from":0,"to":99,"sum":"..."}`. The indices are inclusive, and the checksum of the items' text
 * detects a changed input. Lines are appended after the acknowledgement, so losing the last ones only repeats work.
 *
 * A journal named with --resume is trusted: its items are skipped unchecked. One that was merely left beside the input
 * proves nothing, since keys may have been deleted or the input replaced. It only shows how far the import got, and
 * thus which items to compare with the store. `reached` in the header preserves that when the runs are rewritten.
 */
import * as z from "zod";
import { CliError } from "../../program/platform/errors.ts";
import type { Platform, Sha256 } from "../../program/platform/platform.ts";
import { type BulkTarget, differenceOf } from "../../program/remote/bulk-target.ts";
import type { RawItem } from "../formats/bulk-item.ts";
import {
  expectJournal,
  foreignJournal,
  JournalFile,
  type JournalFileOptions,
  unreadableJournal,
} from "./journal-file.ts";

const HEADER = z.strictObject({
  gyre: z.literal("import journal"),
  version: z.literal(2),
  cluster: z.string(),
  namespace: z.string(),
  namespaceId: z.int(),
  reached: z.int().min(0).optional(),
});
const RUN = z.strictObject({ from: z.int().min(0), to: z.int().min(0), sum: z.string() });
interface Run extends z.infer<typeof RUN> {
  /** Its line in the journal. A higher line was acknowledged later. */
  readonly line: number;
  /** The lowest `line` among this run and all that follow it in the input. */
  readonly oldest: number;
}

type Recorded = { readonly runs: Run[]; readonly reached: number };

const SUM_DIGITS = 32;
const NEWLINE = new Uint8Array([0x0a]);

export interface ImportJournal {
  /** Number of items that earlier imports acknowledged and this one skips. */
  readonly acknowledgedBefore: number;
  /** Number of items that an earlier import may have stored, and that are compared with the store. */
  readonly reached: number;
  /** True for those items. */
  mayBeStored(raw: RawItem): boolean;
  /** True if there is a journal file to resume from. */
  readonly isKept: boolean;
  /** Skipped items verified as unchanged so far. Counts whole runs, because only runs have a checksum. */
  readonly confirmed: number;
  /** The lowest non-zero value that `covers` can still return. Infinite if no acknowledged items remain. */
  readonly oldestAhead: number;
  /**
   * Returns when the item at this index was acknowledged: higher is later, 0 is never. Call it for every item in order,
   * malformed ones included. The item's identity is verified only at the end of its run. @throws CliError if the items
   * differ from those of the earlier import.
   */
  covers(raw: RawItem): number;
  /** Call at the end of the input. @throws CliError if acknowledged items are missing from it. */
  expectEnd(): void;
  /** REQUIRES: the items are not in the journal yet. */
  record(items: readonly RawItem[]): Promise<void>;
  close(): Promise<void>;
  /** Call once everything is acknowledged. */
  remove(): Promise<void>;
}

/** @throws CliError unless the file is the journal of an import into this namespace. */
export async function openJournal(
  platform: Platform,
  path: string,
  target: BulkTarget,
  isTrusted: boolean,
): Promise<ImportJournal> {
  const text = (await platform.files.readLossyText(path)) ?? "";
  expectJournal(path, text);
  // Ignore a line torn by a crash. The next append overwrites it.
  const whole = text.slice(0, text.lastIndexOf("\n") + 1);
  const { runs, reached } =
    whole === "" ? { runs: [], reached: 0 } : parseJournal(path, whole, target);
  const before = isTrusted
    ? { runs, reached: 0, keepBytes: new TextEncoder().encode(whole).length }
    : { runs: [], reached, keepBytes: 0 };
  return new FileJournal(platform, path, {
    ...before,
    header: { version: 2, ...target, ...(before.reached === 0 ? {} : { reached }) },
    isNamed: isTrusted,
    isKept: whole !== "",
  });
}

export const NO_JOURNAL: ImportJournal = {
  acknowledgedBefore: 0,
  reached: 0,
  isKept: false,
  confirmed: 0,
  oldestAhead: Number.POSITIVE_INFINITY,
  mayBeStored: () => false,
  covers: () => 0,
  expectEnd: () => undefined,
  record: () => Promise.resolve(),
  close: () => Promise.resolve(),
  remove: () => Promise.resolve(),
};

function parseJournal(path: string, text: string, target: BulkTarget): Recorded {
  const [first, ...lines] = text.trimEnd().split("\n");
  try {
    const header = HEADER.parse(JSON.parse(first ?? ""));
    const difference = differenceOf(header, target);
    if (difference !== null) throw foreignJournal(path, `into ${difference}`);
    let oldest = Number.POSITIVE_INFINITY;
    let reached = header.reached ?? 0;
    const runs = lines
      .map((line, i) => ({ ...RUN.parse(JSON.parse(line)), line: i + 1 }))
      .sort((a, b) => b.from - a.from)
      .map((run) => {
        oldest = Math.min(oldest, run.line);
        reached = Math.max(reached, run.to + 1);
        return { ...run, oldest };
      })
      .reverse();
    return { runs, reached };
  } catch (error) {
    throw unreadableJournal(path, error);
  }
}

class FileJournal extends JournalFile implements ImportJournal {
  readonly acknowledgedBefore: number;
  readonly reached: number;
  readonly #platform: Platform;
  /** The remaining runs to skip, in input order. */
  readonly #runs: Run[];
  #confirmed = 0;
  #sum: Sha256 | null = null;

  constructor(platform: Platform, path: string, options: JournalFileOptions & Recorded) {
    super(platform, path, options);
    const { runs, reached } = options;
    this.#platform = platform;
    this.#runs = runs;
    this.reached = reached;
    this.acknowledgedBefore = runs.reduce((count, run) => count + run.to - run.from + 1, 0);
  }

  get confirmed(): number {
    return this.#confirmed;
  }

  get oldestAhead(): number {
    return this.#runs[0]?.oldest ?? Number.POSITIVE_INFINITY;
  }

  mayBeStored(raw: RawItem): boolean {
    return raw.index < this.reached;
  }

  covers(raw: RawItem): number {
    const run = this.#runs[0];
    if (run === undefined || raw.index < run.from) return 0;
    // This happens only with overlapping runs, which no import writes.
    if (raw.index > run.to) throw this.#changed(run);
    this.#sum ??= this.#platform.sha256();
    addTo(this.#sum, raw);
    if (raw.index === run.to) {
      if (sumOf(this.#sum) !== run.sum) throw this.#changed(run, ` (up to line ${raw.line})`);
      this.#sum = null;
      this.#runs.shift();
      this.#confirmed += run.to - run.from + 1;
    }
    return run.line;
  }

  expectEnd(): void {
    const run = this.#runs[0];
    if (run !== undefined) throw this.#changed(run, " (the input ends before the last of them)");
  }

  #changed(run: Run, where = ""): CliError {
    return new CliError(
      `The items ${run.from} to ${run.to}${where} differ from those recorded in the journal ${this.path}: ` +
        "the file has changed. Remove the journal to start over",
    );
  }

  record(items: readonly RawItem[]): Promise<void> {
    return this.append(runsOf(this.#platform, items));
  }
}

/** Groups consecutive items into runs. */
function runsOf(platform: Platform, items: readonly RawItem[]): z.infer<typeof RUN>[] {
  const sorted = [...items].sort((a, b) => a.index - b.index);
  const runs: z.infer<typeof RUN>[] = [];
  let sum = platform.sha256();
  let from = sorted[0]?.index ?? 0;
  for (const [i, item] of sorted.entries()) {
    addTo(sum, item);
    if (sorted[i + 1]?.index === item.index + 1) continue;
    runs.push({ from, to: item.index, sum: sumOf(sum) });
    sum = platform.sha256();
    from = sorted[i + 1]?.index ?? 0;
  }
  return runs;
}

function addTo(sum: Sha256, raw: RawItem): void {
  sum.update(raw.text);
  sum.update(NEWLINE);
}

function sumOf(sum: Sha256): string {
  return sum.hex().slice(0, SUM_DIGITS);
}
