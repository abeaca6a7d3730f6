/** How a node or a supervisor is asked to stop. */
import { EXIT } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";

export interface StopRequests {
  readonly asked: Promise<void>;
  isAsked(): boolean;
}

/** The first signal asks for a clean shutdown. A second SIGINT calls `beforeExit`, and exits immediately. */
export function watchForStop(
  platform: Platform,
  untilStdinCloses: boolean,
  beforeExit?: () => void,
): StopRequests {
  let wasSignalled = false;
  let isAsked = false;
  const { promise: asked, resolve } = Promise.withResolvers<void>();
  const ask = (): void => {
    isAsked = true;
    resolve();
  };
  platform.onStopSignal((signal) => {
    // A closed terminal or a log rotation must not stop a store, and systemd would treat it as a clean exit.
    if (signal === "SIGHUP") return;
    if (wasSignalled && signal === "SIGINT") {
      beforeExit?.();
      platform.exitNow(EXIT.failed);
    }
    wasSignalled = true;
    ask();
  });
  if (untilStdinCloses) stdinEnd(platform).then(ask, ask);
  return { asked, isAsked: () => isAsked };
}

async function stdinEnd(platform: Platform): Promise<void> {
  const reader = platform.stdin.stream().getReader();
  while (!(await reader.read()).done);
}
