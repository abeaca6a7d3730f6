/** A broken promise, and where to find it in the history. */
export interface Violation {
  readonly checker: string;
  readonly key: string;
  readonly text: string;
}
