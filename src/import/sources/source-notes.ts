/** Collects what an import leaves out or converts, so that its summary can say so. */

const EXAMPLES_MAX = 5;
const EXAMPLE_CHARS_MAX = 100;

/** What an import may lose although no item fails. docs/guides/moving-in/README.md describes each. */
export const IMPORT_LOSSES = [
  "repeated-keys",
  "titles",
  "links",
  "types",
  "databases",
  "other-nodes",
  "queue",
  "conversions",
] as const;
export type ImportLoss = (typeof IMPORT_LOSSES)[number];

export interface NoteTally {
  count: number;
  /** The first few keys. */
  readonly examples: string[];
}

export class SourceNotes {
  /** Keys that were not imported, by reason. */
  readonly skipped = new Map<string, NoteTally>();
  /** Keys that were imported in another form, by conversion. */
  readonly converted = new Map<string, NoteTally>();
  /** About the source as a whole. */
  readonly warnings = new Set<string>();
  /** The kinds of loss among all these notes. */
  readonly losses = new Set<ImportLoss>();

  get skippedCount(): number {
    return [...this.skipped.values()].reduce((sum, { count }) => sum + count, 0);
  }

  /** `loss` is null if the source has nothing to copy there. */
  skip(reason: string, key: string, loss: ImportLoss | null): void {
    add(this.skipped, reason, key);
    if (loss !== null) this.losses.add(loss);
  }

  /** `loss` is null if the original can be told from the new form. */
  convert(conversion: string, key: string, loss: ImportLoss | null): void {
    add(this.converted, conversion, key);
    if (loss !== null) this.losses.add(loss);
  }

  /** For a part of the source that is no single key. */
  leaveOut(warning: string, loss: ImportLoss): void {
    this.warnings.add(warning);
    this.losses.add(loss);
  }
}

function add(tallies: Map<string, NoteTally>, name: string, key: string): void {
  const tally = tallies.getOrInsertComputed(name, () => ({ count: 0, examples: [] }));
  tally.count += 1;
  if (tally.examples.length === EXAMPLES_MAX) return;
  tally.examples.push(
    key.length > EXAMPLE_CHARS_MAX ? `${key.slice(0, EXAMPLE_CHARS_MAX)}...` : key,
  );
}
