/** Remembers why the node last ended itself, so that a repair that did not help is not tried again. */
import { utf8Decode, utf8Encode } from "../../core/base/bytes.ts";
import { REPAIR_MEMORY_MS, REPAIR_PROBATION_MS } from "../../core/base/limits.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { asObject, count, text } from "./json-fields.ts";

export const REPAIR_HISTORY_FILE = "gyre.db.last-exit";

const STAGES = ["requested", "made", "failed", "replacement-failed"] as const;

export interface LastExit {
  /** The error, and the row if it is known. */
  readonly symptom: string;
  /** When the stage began, by the wall clock. */
  readonly atMs: number;
  /**
   * The state of the repair.
   * - `requested`: the next start makes it.
   * - `made`: a start has made it.
   * - `failed`: the node ended itself again.
   * - `replacement-failed`: a new database replaced a damaged one, and was damaged in turn.
   */
  readonly stage: (typeof STAGES)[number];
}

type Parts = Pick<DataDirectoryOptions, "path" | "files" | "clock" | "logger">;

/**
 * A repair has failed if the process that made it ends itself within REPAIR_PROBATION_MS, or if any process does so for
 * the same symptom within REPAIR_MEMORY_MS. Stops and kills do not count.
 */
export class RepairHistory {
  readonly #parts: Parts;
  readonly #file: string;
  /** What this process did at its start, and when by the monotonic clock. */
  #probation: { readonly of: "repair" | "replacement"; readonly sinceMs: number } | null = null;
  #isEnding = false;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#file = `${parts.path}/${REPAIR_HISTORY_FILE}`;
  }

  /** Undefined if there was none, or if the record is expired or unreadable. */
  get lastExit(): LastExit | undefined {
    const { files, clock } = this.#parts;
    const last = decodeLastExit(files.read(this.#file));
    const isRecent = last !== undefined && Math.abs(clock.wallMs() - last.atMs) < REPAIR_MEMORY_MS;
    return isRecent ? last : undefined;
  }

  /** Call when a start has succeeded. `isReplaced`: it moved a damaged database aside. */
  started(isReplaced: boolean): void {
    const sinceMs = this.#parts.clock.monotonicMs();
    const last = this.lastExit;
    if (isReplaced) this.#probation = { of: "replacement", sinceMs };
    else if (last === undefined) this.forget();
    else if (last.stage !== "made") {
      this.#probation = { of: "repair", sinceMs };
      this.#write(last.symptom, "made");
    }
  }

  /** Call before the process ends. `isDamage` is false if the failure may have another cause than the file. */
  ending(symptom: string, isDamage: boolean): void {
    // In an embedded node the exit is an exception, which causes further failures.
    if (this.#isEnding) return;
    this.#isEnding = true;
    const probation = this.#probation;
    const isOnProbation =
      probation !== null &&
      this.#parts.clock.monotonicMs() - probation.sinceMs < REPAIR_PROBATION_MS;
    if (isOnProbation && probation.of === "replacement") {
      this.#write(symptom, isDamage ? "replacement-failed" : "requested");
      return;
    }
    const last = this.lastExit;
    const hasFailed = isOnProbation || (last?.symptom === symptom && last.stage !== "requested");
    this.#write(symptom, hasFailed ? "failed" : "requested");
  }

  forget(): void {
    if (this.#parts.files.exists(this.#file)) this.#parts.files.remove(this.#file);
  }

  /** A failure must not keep the node from starting or from ending. */
  #write(symptom: string, stage: LastExit["stage"]): void {
    const { files, clock, logger } = this.#parts;
    const exit: LastExit = { symptom, atMs: Math.floor(clock.wallMs()), stage };
    try {
      files.write(this.#file, utf8Encode(`${JSON.stringify(exit)}\n`));
    } catch (error) {
      logger.warn("suspicion-not-written", { file: this.#file, reason: String(error) });
    }
  }
}

/** Undefined for a missing or damaged file, which costs at most one more repair. */
export function decodeLastExit(bytes: Uint8Array | undefined): LastExit | undefined {
  if (bytes === undefined) return undefined;
  try {
    const fields = asObject(JSON.parse(utf8Decode(bytes)));
    const stage = STAGES.find((known) => known === fields["stage"]);
    return stage && { symptom: text(fields, "symptom"), atMs: count(fields, "atMs"), stage };
  } catch {
    return undefined;
  }
}
