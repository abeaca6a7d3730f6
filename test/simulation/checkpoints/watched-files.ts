import { closeSync, openSync, renameSync, writeFileSync, writeSync } from "node:fs";
import type { Files } from "../../../src/env/files.ts";
import type { Device } from "./device.ts";

/** The same operations without real fsyncs. Each commit of a database over them syncs itself, or seems to. */
export function unsyncedFiles({ openSynced: _, ...files }: Files): Files {
  return {
    ...files,
    write: (path, bytes) => writeFileSync(path, bytes),
    rename: renameSync,
    sync: () => undefined,
    rewrite: () => undefined,
  };
}

/** Tells the device what the store does to the log without SQLite. */
export function watchedFiles(files: Files, device: Device): Files {
  const { log } = device;
  return {
    ...unsyncedFiles(files),
    rewrite: () => {
      log.observe(log.read(), () => true);
      device.onWrite("the rewrite of the log");
      device.syncLogNow();
    },
    openSynced: (path) => ({
      sync: (done) => {
        const covered = log.unsynced;
        device.later(() => done(device.syncLog(covered)));
      },
      syncNow: () => device.syncLogNow(),
      readStart: (length) => log.read().subarray(0, length),
      writeStart: (bytes) => {
        const file = openSync(path, "r+");
        writeSync(file, bytes, 0, bytes.length, 0);
        closeSync(file);
        log.observe();
        device.onWrite("the erasure of the header");
      },
      close: () => undefined,
    }),
  };
}
