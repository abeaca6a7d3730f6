/** What the supervisor of `gyre serve --cores` needs from the system, and what its members tell it. */
import type { MachineListener } from "../../config/config-members.ts";
import type { Files } from "../../env/files.ts";
import type { Logger } from "../../env/logger.ts";

/** How long a shutdown waits for requests in flight and the last commit. */
export const STOP_TIMEOUT_MS = 15_000;

/** Of a fail-stop that cannot use a signal: EX_SOFTWARE of sysexits.h. */
export const FAIL_STOP_EXIT_CODE = 70;

/** A member writes each report as one line of JSON to its standard output. */
export type MemberReport =
  /** It listens. */
  | { readonly kind: "started" }
  /** It could not start, and exits. A single node would print the message. `isOwnData`: its directory is at fault. */
  | { readonly kind: "failed"; readonly message: string; readonly isOwnData?: boolean }
  /** A long call blocks its event loop, and has made progress within the last second. */
  | { readonly kind: "working" }
  /** It has found its cluster, so further members may start. `label` is its machine in the layout. */
  | { readonly kind: "stripes-allowed"; readonly label?: string | undefined }
  /** The cluster's release is too old for this one, and the member exits. */
  | { readonly kind: "cluster-too-old"; readonly reason: string }
  /** It was told to leave, but the cluster cannot do without it. */
  | { readonly kind: "leave-refused"; readonly reason: string }
  /** It was told to leave by an earlier start, is wanted again, and its leave was never ordered. */
  | { readonly kind: "stays" }
  /** It is no member of the cluster, and exits. `isDrained`: its directory has nothing that the cluster lacks. */
  | { readonly kind: "removed"; readonly isDrained: boolean };

export interface MemberExit {
  readonly code: number | null;
  readonly signal: string | null;
}

export interface MemberStart {
  readonly index: number;
  /** How many members share the machine's limits. */
  readonly count: number;
  readonly args: readonly string[];
  /** Set in addition to the supervisor's own environment. */
  readonly variables: Readonly<Record<string, string>>;
  /** Written to its standard input, which stays open. */
  readonly input?: string | undefined;
  onReport(report: MemberReport): void;
  /** Called once, after the last report, and never before `spawn` has returned. */
  onExit(exit: MemberExit): void;
}

export interface MemberProcess {
  /** Undefined if it could not be started. It then reports `failed`, and exits. */
  readonly pid: number | undefined;
  /** Also wakes a member that is paused. */
  terminate(): void;
  kill(): void;
}

/** A machine's data directory, locked against other supervisors. No member of an earlier supervisor still runs. */
export interface MachineHost {
  readonly pid: number;
  /** Absolute. */
  readonly root: string;
  readonly channelDirectory: string;
  /** The members' lines go to the same log. */
  readonly logger: Logger;
  readonly files: Pick<Files, "read" | "write" | "list" | "exists" | "remove">;
  /** Returns the error. If a lack of permission in `root` caused it, it then names the files and the remedy. */
  explained(error: unknown): unknown;
  /**
   * Checks that the addresses are free, and keeps other supervisors off the shared ones until `close`.
   * @throws Error as a node that cannot listen does.
   */
  reserve(listeners: readonly MachineListener[]): Promise<void>;
  /**
   * Begins to speak for these members as one machine: health, metrics and node backups. It kills one that hangs.
   * REQUIRES: called once, before `spawn`. @throws Error as a node that cannot listen does.
   */
  watch(indexes: readonly number[]): Promise<void>;
  /** The member stops by itself when this process ends. */
  spawn(start: MemberStart): MemberProcess;
  /** The machine is not ready from now on. */
  noteStopping(): void;
  /** Deletes a member's directory. After a crash it is either whole or gone. */
  discard(index: number): Promise<void>;
  /** Ends the process as a node does whose directory was replaced, so that systemd does not restart it. */
  endAsReplaced(): never;
  /** REQUIRES: all members have exited. */
  close(): Promise<void>;
}
