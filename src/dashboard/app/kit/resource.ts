import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { POLL_MS } from "../model/limits.ts";
import { isTransient } from "./api.ts";
import { sleep, visible } from "./browser.ts";

export interface Resource<T> {
  /** The last result. It outlasts a transient error. */
  readonly value?: T | undefined;
  readonly error?: unknown;
  readonly reload: () => void;
}

/** So that a key that changes all the time is not read in a tight loop. */
const RELOAD_PAUSE_MS = 200;

/**
 * Loads now, after `reload` or a transient error, and every `everyMs`, while the tab is visible. Loads never overlap,
 * and end with the component: give it a `key`, and a late response cannot show up in the wrong place.
 */
export function useResource<T>(
  load: (signal: AbortSignal) => Promise<T>,
  everyMs?: number,
): Resource<T> {
  const [state, setState] = useState<Omit<Resource<T>, "reload">>({});
  const latest = useRef(load);
  latest.current = load;
  const wake = useRef<(() => void) | null>(null);
  const reload = useMemo(() => () => wake.current?.(), []);
  useLayoutEffect(() => {
    const stop = new AbortController();
    const { signal } = stop;
    const run = async (): Promise<void> => {
      while (!signal.aborted) {
        const asked = new Promise<void>((resolve) => {
          wake.current = resolve;
        });
        const result: typeof state = await latest.current(signal).then(
          (value) => ({ value }),
          (error: unknown) => ({ error }),
        );
        if (signal.aborted) return;
        const willRetry = isTransient(result.error);
        setState((old) => (willRetry ? { ...old, ...result } : result));
        const delayMs = willRetry ? POLL_MS : everyMs;
        const due = delayMs === undefined ? asked : Promise.race([asked, sleep(delayMs, signal)]);
        await Promise.all([due, sleep(RELOAD_PAUSE_MS, signal)]);
        await visible(signal);
      }
    };
    void run();
    return () => stop.abort();
  }, [everyMs]);
  return { ...state, reload };
}
