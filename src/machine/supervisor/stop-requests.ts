/** How a node or a supervisor is asked to stop. */
import { EXIT } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";

/** A longer first line counts as none. */
const LINE_CHARACTERS_MAX = 1024 * 1024;

export interface StopRequests {
  readonly asked: Promise<void>;
  isAsked(): boolean;
  /** Of the standard input that is watched. Null if it ends without one, or is not watched. */
  readonly firstLine: Promise<string | null>;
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
  const firstLine = Promise.withResolvers<string | null>();
  const onEnd = (): void => {
    firstLine.resolve(null);
    ask();
  };
  if (untilStdinCloses) readToEnd(platform, firstLine.resolve).then(onEnd, onEnd);
  else firstLine.resolve(null);
  return { asked, isAsked: () => isAsked, firstLine: firstLine.promise };
}

async function readToEnd(
  platform: Platform,
  onFirstLine: (line: string | null) => void,
): Promise<void> {
  const reader = platform.stdin.stream().getReader();
  const decoder = new TextDecoder();
  let text = "";
  while (!text.includes("\n") && text.length <= LINE_CHARACTERS_MAX) {
    const { done, value } = await reader.read();
    if (done) return;
    text += decoder.decode(value, { stream: true });
  }
  onFirstLine(text.includes("\n") ? text.slice(0, text.indexOf("\n")) : null);
  while (!(await reader.read()).done);
}
