/** Figures of the whole process. Each is null where the platform cannot tell. */
export interface ProcessStats {
  /** User and system time. */
  readonly cpuSeconds: number;
  readonly residentBytes: number | null;
  /** In ms since 1970. */
  readonly startedAtMs: number;
  /** Sockets included. */
  readonly openFiles: number | null;
  readonly openFilesMax: number | null;
}
