/** What a row of the wide table consists of. */
import type { Redis } from "ioredis";
import type { Etcd } from "./etcd.ts";
import type { Gyre } from "./gyre.ts";

/** The work of one row on one store. Only `call` is measured. */
export interface Job {
  /** Gets a number that never repeats, and the index of its caller. Throws if the result is wrong. */
  call(serial: number, caller: number): Promise<unknown>;
  /** Runs for each call of a round, before the round. */
  prepare?(serial: number): Promise<unknown>;
  beginRound?(): Promise<void>;
  endRound?(): void;
  close?(): unknown;
}

export interface Row {
  /** If it ends in `/key`, the figures are divided by `keys`. */
  readonly name: string;
  /** The keys of one call. A function is asked after the call. */
  readonly keys?: number | (() => number);
  /** Calls in flight. Default: one. */
  readonly callers?: number;
  /** Unmeasured calls that let the compilers finish. */
  readonly warmUps?: number;
  /** The call is long, or cannot be repeated. */
  readonly isMeasuredOnce?: boolean;
  /** Leaves out this process, which only generates load. */
  readonly isServersOnly?: boolean;
  /** The first version that has the call. */
  readonly since?: string;
  gyre(gyre: Gyre): Job | Promise<Job>;
  etcd?(etcd: Etcd): Job | Promise<Job>;
  /** Gets the ports of floor.ts. */
  floor?(ports: readonly number[]): Job | Promise<Job>;
  redis?(redis: Redis): Job | Promise<Job>;
}
