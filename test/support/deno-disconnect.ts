/**
 * Deno disconnects a forked process when it exits, and again if it reads the end of the IPC channel in the same turn.
 * The second call throws, which would end vitest while it stops a worker.
 */
import type { ChildProcess } from "node:child_process";
import { subscribe } from "node:diagnostics_channel";

/** For the processes that are forked from now on. */
export function ignoreSecondDisconnect(): void {
  subscribe("child_process", (message) => {
    const { process: child } = message as { readonly process: ChildProcess };
    child.once("spawn", () => {
      if (!child.connected) return;
      const disconnect = child.disconnect.bind(child);
      child.disconnect = () => {
        if (child.connected) disconnect();
      };
    });
  });
}
