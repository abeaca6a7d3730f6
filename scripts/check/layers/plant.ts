/** A violation of one rule, to be planted in a copy of the project. */
export interface Plant {
  readonly rule: string;
  /** A file that does not exist otherwise. */
  readonly file: string;
  readonly text: string;
  readonly tool: "tsc" | "biome" | "knip" | "tidy";
  /** Must match the tool's report for the file. */
  readonly expected: RegExp;
}
