/** Vitest's global setup: builds the bundle first, or each worker would build it within its first test's timeout. */
import { gyreCommand } from "../../support/harness/dev-cluster.ts";

export function setup(): void {
  gyreCommand("node");
}
