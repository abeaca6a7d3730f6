/**
 * The history of client operations, one JSON line each, written when the outcome is known. All clients run in one
 * process and share its monotonic clock, so the order of events is exact.
 */

import { once } from "node:events";
import { createWriteStream, type WriteStream } from "node:fs";

/** How the clients use a key; see workload.ts. */
export type Group = "strict" | "sloppy" | "session" | "set" | "large" | "listed";

/**
 * `ok`: acknowledged. `fail`: nothing was sent, or the server says that nothing was stored. `info`: anything else. Such
 * a write may take effect now, later or never.
 */
export type Outcome = "ok" | "fail" | "info";

/** A set of writes of one key, by their numbers: bit n is write n. */
export type Writes = bigint;

export interface Operation {
  readonly group: Group;
  readonly kind: "get" | "put" | "delete";
  readonly key: string;
  /** The client. It is replaced after an `info`, whose request may still be in flight. */
  readonly process: number;
  /** The session it belongs to; null for none. */
  readonly session: number | null;
  /** The server that was asked, 0 to 5. */
  readonly node: number;
  readonly invokedMs: number;
  readonly completedMs: number;
  readonly outcome: Outcome;
  /** The status, or what went wrong. */
  readonly response: string;
  /** The number of a put among those of its key, also the number in its value; null for gets and deletes. */
  readonly write: number | null;
  /** For a put or delete: all writes that its context covered, directly or transitively. */
  readonly past: Writes;
  /** For a successful get: the writes whose values it returned. */
  readonly shown: readonly number[];
  /** Absent for an ordinary single request. A `stale` get is `cached` if the response had an Age header. */
  readonly via?: "batch" | "stale" | "cached" | "broken-upload";
}

/** How old the result of a get with `stale=` may be. */
export const STALE_MS = 1_000;

export function mayBeStale({ via }: Operation): boolean {
  return via === "stale" || via === "cached";
}

/** All pages of a successful list of the keys of the group `listed`. */
export interface Listing {
  readonly node: number;
  readonly invokedMs: number;
  readonly completedMs: number;
  readonly names: readonly string[];
}

export const NONE: Writes = 0n;

export function has(writes: Writes, write: number): boolean {
  return ((writes >> BigInt(write)) & 1n) === 1n;
}

export function withWrite(writes: Writes, write: number): Writes {
  return writes | (1n << BigInt(write));
}

export class History {
  readonly operations: Operation[] = [];
  readonly listings: Listing[] = [];
  readonly #file: WriteStream;

  constructor(path: string) {
    this.#file = createWriteStream(path);
  }

  add(operation: Operation): void {
    this.operations.push(operation);
    const line = { ...operation, past: operation.past.toString(16) };
    this.#file.write(`${JSON.stringify(line)}\n`);
  }

  addListing(listing: Listing): void {
    this.listings.push(listing);
    this.note("list", { ...listing });
  }

  /** Records an event other than an operation, such as a fault or a verdict. */
  note(event: string, fields: Readonly<Record<string, unknown>> = {}): void {
    this.#file.write(
      `${JSON.stringify({ atMs: Math.round(performance.now()), event, ...fields })}\n`,
    );
  }

  async close(): Promise<void> {
    this.#file.end();
    await once(this.#file, "close");
  }

  byKey(): Map<string, Operation[]> {
    const keys = new Map<string, Operation[]>();
    for (const operation of this.operations) {
      const known = keys.get(operation.key);
      if (known === undefined) keys.set(operation.key, [operation]);
      else known.push(operation);
    }
    return keys;
  }
}
