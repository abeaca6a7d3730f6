import type { KeyData } from "./events.ts";

/** Checks what one reader is told of one key. Each method returns what is wrong, or null. Times are virtual. */
export interface KeyJudge {
  /** Whether any write explains the event. It came on a connection that was opened at `openedMs`. */
  invented(data: KeyData, openedMs: number): string | null;
  /**
   * Takes the event as the reader's state. It must reflect all earlier events and marks. With `mayOmit`, a key that the
   * state has not named may still have a dead row.
   */
  told(data: KeyData, mayOmit: boolean): string | null;
  /** The reader's state must reflect the writes that began after `sinceMs`, and had a majority before `untilMs`. */
  marked(sinceMs: number, untilMs: number): string | null;
  /** Whether the stored state certainly has a write that began after `sinceMs`. */
  hasChanged(sinceMs: number): boolean;
}
