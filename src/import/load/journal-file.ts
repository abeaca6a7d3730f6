/** Appends JSON lines to the journal of an import. The file is created with the first of them. */
import { CliError, usageError } from "../../program/platform/errors.ts";
import type { FileWriter, Platform } from "../../program/platform/platform.ts";

/** The start of every journal. */
const MARK = '{"gyre":"import journal"';

/** The journal is overwritten and finally removed, so `--resume users.json` must not destroy that file. */
export function expectJournal(path: string, start: string): void {
  if (MARK.startsWith(start.slice(0, MARK.length))) return;
  throw usageError(`${path} is not the journal of an import: name another file with --resume`);
}

export function foreignJournal(path: string, difference: string): CliError {
  return new CliError(
    `The journal ${path} belongs to an import ${difference}; remove it or name another one with --resume`,
  );
}

export function unreadableJournal(path: string, cause: unknown): CliError {
  if (cause instanceof CliError) return cause;
  return new CliError(`Cannot parse the journal ${path}; remove it to start over`, { cause });
}

export interface JournalFileOptions {
  /** The fields of the first line, if the file is written from its start. */
  readonly header: object;
  /** The file is truncated to this length before the first append. */
  readonly keepBytes: number;
  /** The user named this journal with --resume. */
  readonly isNamed: boolean;
  readonly isKept: boolean;
}

export class JournalFile {
  readonly path: string;
  /** True if there is a file to resume from. */
  isKept: boolean;
  readonly #platform: Platform;
  readonly #options: JournalFileOptions;
  #isDisabled = false;
  #writer: FileWriter | null = null;
  #tail: Promise<void> = Promise.resolve();

  constructor(platform: Platform, path: string, options: JournalFileOptions) {
    this.#platform = platform;
    this.path = path;
    this.#options = options;
    this.isKept = options.isKept;
  }

  append(lines: readonly object[]): Promise<void> {
    // Batches settle concurrently, so serialize the appends.
    this.#tail = this.#tail.then(() => this.#write([...lines]));
    return this.#tail;
  }

  async #write(lines: object[]): Promise<void> {
    if (lines.length === 0 || this.#isDisabled) return;
    if (this.#writer === null) {
      this.#writer = await this.#open();
      if (this.#writer === null) return;
      if (this.#options.keepBytes === 0)
        lines.unshift({ gyre: "import journal", ...this.#options.header });
    }
    await this.#writer.write(lines.map((line) => `${JSON.stringify(line)}\n`).join(""));
    this.isKept = true;
  }

  /** Returns null if the default path is not writable, as on a read-only disk or with `<(zcat FILE)`. */
  async #open(): Promise<FileWriter | null> {
    try {
      return await this.#platform.files.openWrite(this.path, this.#options.keepBytes);
    } catch (cause) {
      const reason = (cause as Error).message;
      const advice = "Choose a path for the journal with --resume FILE";
      if (this.#options.isNamed) throw new CliError(`${reason}. ${advice}`, { cause });
      this.#isDisabled = true;
      await this.#platform.stderr.write(
        `${reason}. ${advice}: without a journal, an interrupted import starts over\n`,
      );
      return null;
    }
  }

  async close(): Promise<void> {
    await this.#writer?.close();
    this.#writer = null;
  }

  async remove(): Promise<void> {
    await this.close();
    if (this.#isDisabled) return;
    await this.#platform.files.remove(this.path);
    this.isKept = false;
  }
}
