/** The page's address, storage and timers. */
import { onAbort } from "../../../client/transport/signals.ts";
import { hashOf, parseRoute, type Route } from "../model/route.ts";
import { Store } from "./store.ts";

const MOUNT_PATH = location.pathname.replace(/\/+$/, "");
/** An application may mount the node under a path, which is then the path of this page. */
export const BASE_URL = location.origin + MOUNT_PATH;

export const currentRoute = new Store(parseRoute(location.hash));
addEventListener("hashchange", () => currentRoute.set(parseRoute(location.hash)));

export function navigate(route: Route): void {
  location.hash = hashOf(route);
}

/** Does nothing if storage is blocked, or under an application's path, whose other pages could read it. */
export function withStorage<T>(
  kind: "sessionStorage" | "localStorage",
  act: (storage: Storage) => T,
): T | undefined {
  try {
    return MOUNT_PATH === "" ? act(window[kind]) : undefined;
  } catch {
    return undefined;
  }
}

/** Never settles after an abort, which ends the loop that waits for it. */
export function sleep(delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => {
      stopListening();
      resolve();
    }, delayMs);
    const stopListening = onAbort(signal, () => clearTimeout(timer));
  });
}

/** Resolves when the tab is visible. */
export async function visible(signal: AbortSignal): Promise<void> {
  if (!document.hidden) return;
  await new Promise((resolve) =>
    document.addEventListener("visibilitychange", resolve, { once: true, signal }),
  );
}
