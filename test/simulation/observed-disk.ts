/** Lets the ledger see every row that a node writes, including rows that are never committed. */
import type { DiskRow, SideRow } from "../../src/env/disk.ts";
import type { SimDiskHandle } from "./sim-disk.ts";

export interface DiskObserver {
  /** `old` is the previous row, committed or not. */
  wrote(row: DiskRow, old: DiskRow | undefined): void;
  wroteSideRow(row: SideRow, old: SideRow | undefined): void;
  deleted(row: DiskRow): void;
  deletedSideRow(row: SideRow): void;
  /** A meta row was set. */
  noted(name: string): void;
  /** `isDurable` is false if the commit waits for its fsync. */
  committed(isDurable?: boolean): void;
  rolledBack(): void;
}

/** `beforeCommit` may throw, to simulate a crash before the commit. */
export function observedDisk(
  disk: SimDiskHandle,
  observer: DiskObserver,
  beforeCommit: () => void,
): SimDiskHandle {
  const { background } = disk;
  let isSynced = true;
  return {
    uncleanStop: disk.uncleanStop,
    isLazy: disk.isLazy === true,
    get maintenanceDue() {
      return disk.maintenanceDue;
    },
    get isTight() {
      return disk.isTight === true;
    },
    background: background && {
      ...background,
      begin: () => {
        isSynced = false;
        background.begin();
      },
    },
    begin: (full) => {
      isSynced = true;
      disk.begin(full);
    },
    commit: () => {
      beforeCommit();
      disk.commit();
      observer.committed(isSynced);
    },
    rollback: () => {
      disk.rollback();
      observer.rolledBack();
    },
    get: (namespace, key) => disk.get(namespace, key),
    put: (row) => {
      const old = disk.get(row.namespace, row.key);
      disk.put(row);
      observer.wrote(row, old);
    },
    delete: (namespace, key) => {
      const old = disk.get(namespace, key);
      disk.delete(namespace, key);
      if (old !== undefined) observer.deleted(old);
    },
    scan: (range) => disk.scan(range),
    scanMasked: (range) => disk.scanMasked(range),
    namespaceAfter: (namespace) => disk.namespaceAfter(namespace),
    scanPositions: (scan) => disk.scanPositions(scan),
    putSideRow: (row) => {
      const old = disk
        .sideRowsOf(row.namespace, row.key)
        .find((one) => one.sideTable === row.sideTable);
      disk.putSideRow(row);
      observer.wroteSideRow(row, old);
    },
    deleteSideRow: (sideTable, namespace, key) => {
      const old = disk.sideRowsOf(namespace, key).find((one) => one.sideTable === sideTable);
      disk.deleteSideRow(sideTable, namespace, key);
      if (old !== undefined) observer.deletedSideRow(old);
    },
    sideRowsOf: (namespace, key) => disk.sideRowsOf(namespace, key),
    sideRowsAfter: (namespace, key, limit) => disk.sideRowsAfter(namespace, key, limit),
    scanSideTable: (sideTable, after, limit) => disk.scanSideTable(sideTable, after, limit),
    sideTableUsage: () => disk.sideTableUsage(),
    restored: (limit) => disk.restored(limit),
    deleteRestored: (row) => disk.deleteRestored(row),
    usage: () => disk.usage(),
    lastSequence: () => disk.lastSequence(),
    getMeta: (name) => disk.getMeta(name),
    setMeta: (name, value) => {
      disk.setMeta(name, value);
      observer.noted(name);
    },
    deleteMeta: (name) => disk.deleteMeta(name),
    metaNames: (prefix) => disk.metaNames(prefix),
    maintain: () => disk.maintain(),
    condemn: (reason) => disk.condemn(reason),
    disordered: (symptom) => disk.disordered(symptom),
    close: () => disk.close(),
  };
}
