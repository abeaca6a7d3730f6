/** How any thread of a member tells its supervisor something. */
import { writeSync } from "node:fs";
import type { MemberReport } from "../../src/program/platform/supervision.ts";

const STDOUT = 1;

/** Synchronous, because the member may exit next, or its event loop may be blocked. */
export function report(report: MemberReport): void {
  try {
    writeSync(STDOUT, `${JSON.stringify(report)}\n`);
  } catch {
    // The supervisor is gone, and has closed standard input too.
  }
}
