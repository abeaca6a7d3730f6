/** What a step of `npm run test:release` consists of. steps.ts lists them. */

export interface Step {
  readonly name: string;
  /** For the table of evidence. */
  readonly what: string;
  /** The sum over its runs, on two cores. An estimate for `--list`; record.jsonl has the measured times. */
  readonly minutes: number;
  /** Programs, or the conditions of needs.ts. The step fails without running if one is missing. */
  readonly needs: readonly string[];
  /** Its runs use no fixed port and judge no speed, so two such runs may share the machine. */
  readonly sharesMachine?: true;
  /** An interrupted step resumes at the first run that has not passed. */
  readonly runs: readonly Run[];
  readonly figures: readonly Figure[];
}

export interface Run {
  /** Unique within its step. */
  readonly name: string;
  readonly command: readonly [string, ...string[]];
  /** An exception to `sharesMachine`. */
  readonly isAlone?: boolean;
  readonly env?: Readonly<Record<string, string>>;
}

/** A number that each run prints, and that is added up over the step. A run that does not print it fails. */
export interface Figure {
  readonly unit: string;
  /** Its first group is the number. The last match counts. */
  readonly pattern: RegExp;
  /** The step's last run fails if the sum is lower. */
  readonly goal?: number;
}
