/** Collects what an import leaves out or converts, so that its summary can say so. */

const EXAMPLES_MAX = 5;
const EXAMPLE_CHARS_MAX = 100;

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

  get skippedCount(): number {
    return [...this.skipped.values()].reduce((sum, { count }) => sum + count, 0);
  }

  skip(reason: string, key: string): void {
    add(this.skipped, reason, key);
  }

  convert(conversion: string, key: string): void {
    add(this.converted, conversion, key);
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
