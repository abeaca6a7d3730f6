/** The retry budget and the signal handling shared by `import`, `export`, and the backup and restore of a cluster. */
import type { ConsistencyName } from "../../client/contract/types.ts";
import { EXIT } from "../platform/errors.ts";
import type { Platform } from "../platform/platform.ts";
import { type ConnectionFlags, parseCount } from "./connection.ts";

export interface BulkFlags extends ConnectionFlags {
  readonly "retry-seconds"?: string | undefined;
  readonly quiet?: boolean | undefined;
  readonly json?: boolean | undefined;
  readonly consistency?: ConsistencyName | undefined;
}

/** @throws CliError (usage) */
export function retryBudgetMsOf(flags: BulkFlags): number {
  return 1000 * (parseCount("--retry-seconds", flags["retry-seconds"], 0, 86_400) ?? 60);
}

/** The first stop signal sets `asked`. A second one exits immediately. */
export function watchForStop(platform: Platform): { asked: boolean; forget(): void } {
  const stop = { asked: false, forget: (): void => undefined };
  stop.forget = platform.onStopSignal(() => {
    if (stop.asked) platform.exitNow(EXIT.failed);
    stop.asked = true;
  });
  return stop;
}
