/** A store over a simulated disk whose commit batches end when the test says so. */

import { utf8Encode } from "../../src/core/base/bytes.ts";
import type { Hasher } from "../../src/core/base/hasher.ts";
import { actorIdFromBytes, parseNamespaceId } from "../../src/core/base/ids.ts";
import { type Key, makeKey } from "../../src/core/base/key.ts";
import { writeU32 } from "../../src/core/encoding/big-endian.ts";
import { bytesOfValue } from "../../src/core/records/large-value.ts";
import type { CausalRecord } from "../../src/core/records/version.ts";
import type { Clock, Timer } from "../../src/env/clock.ts";
import type { Disk } from "../../src/env/disk.ts";
import type { LogFields, Logger } from "../../src/env/logger.ts";
import type { Random } from "../../src/env/random.ts";
import { Scheduler } from "../../src/env/scheduler.ts";
import { WalkCursor } from "../../src/storage/contract/row-walk.ts";
import { SqliteDisk } from "../../src/storage/sqlite/sqlite-disk.ts";
import { Store } from "../../src/storage/store.ts";
import type { StoreOptions } from "../../src/storage/store-options.ts";
import { SimValueFiles } from "../simulation/sim-value-files.ts";
import { siblingOf } from "./arbitraries.ts";

/** Ends turns one at a time; its time stands still but for what a test adds. */
export class TurnClock implements Clock {
  nowMs = 0;
  #ends: (() => void)[] = [];

  wallMs(): number {
    return this.nowMs;
  }

  monotonicMs(): number {
    return this.nowMs;
  }

  /** Nothing is ever late here. */
  after(_delayMs: number, act: () => void): Timer {
    queueMicrotask(act);
    return { cancel: () => undefined };
  }

  endOfTurn(act: () => void): void {
    this.#ends.push(act);
  }

  /** Runs the registered callbacks, and returns how many ran. Callbacks that they register wait for the next turn. */
  endTurn(): number {
    const ends = this.#ends;
    this.#ends = [];
    for (const act of ends) act();
    return ends.length;
  }
}

/** The rows of a slice under a clock on which work takes no time. */
export const BUSY_SLICE_ROWS = 64;
export const IDLE_SLICE_ROWS = 256;

/** Runs each slice in a promise job, so that a test can await a worker's step without ending a turn. */
export function eagerScheduler(clock = new TurnClock()): Scheduler {
  clock.endOfTurn = (act) => queueMicrotask(act);
  return new Scheduler(clock, () => 0);
}

export class FailStop extends Error {
  override readonly name = "FailStop";
}

export interface LogLine {
  readonly level: string;
  readonly event: string;
  readonly fields: LogFields;
}

export function recordingLogger(): Logger & { readonly lines: LogLine[] } {
  const lines: LogLine[] = [];
  const at =
    (level: string) =>
    (event: string, fields: LogFields = {}): void => {
      lines.push({ level, event, fields });
    };
  return { lines, debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error") };
}

/** Counts upwards: different each time and the same each run. */
function countingRandom(): Random {
  let next = 1;
  return {
    bytes: (count) => {
      const bytes = new Uint8Array(count);
      writeU32(bytes, count - 4, next++);
      return bytes;
    },
    below: (limit) => next++ % limit,
  };
}

export interface StoreBench {
  readonly store: Store;
  readonly clock: TurnClock;
  readonly logger: ReturnType<typeof recordingLogger>;
  readonly hasher: Hasher;
  key(text: string): Key;
  /** Writes a record of one sibling whose value is the text, and returns its sequence. */
  write(key: string, value: string): number;
  /** The values under the key, or the state when it is no record. */
  values(key: string): readonly string[] | "absent" | "unknown";
}

const NAMESPACE = parseNamespaceId(1);
const random = countingRandom();

/** A real fsync would end after the test's turn. */
function syncAtOnce({ background }: Disk): void {
  if (background === undefined) return;
  background.sync = (done) => {
    background.syncNow();
    done(null);
  };
}

export function storeOver(
  hasher: Hasher,
  disk: Disk,
  options: Partial<StoreOptions> = {},
): StoreBench {
  const clock = new TurnClock();
  const logger = recordingLogger();
  if (disk instanceof SqliteDisk && options.clock === undefined) syncAtOnce(disk);
  const store = Store.open({
    disk,
    valueFiles: new SimValueFiles().open(),
    clock,
    scheduler: eagerScheduler(),
    hasher,
    random,
    logger,
    failStop: (reason, cause) => {
      throw new FailStop(reason, { cause });
    },
    cacheBytes: 1024 * 1024,
    digestKey: new Uint8Array(32).fill(3),
    ...options,
  });
  // As a node does when it starts.
  store.syncNow();
  const key = (text: string): Key => makeKey(hasher, NAMESPACE, text);
  let counter = 0;
  return {
    store,
    clock,
    logger,
    hasher,
    key,
    write: (text, value) => {
      counter++;
      const minted = { actor: store.actorId, epoch: 1, counter };
      return store.write(key(text), recordOf(hasher, counter, value), minted);
    },
    values: (text) => {
      const found = store.read(key(text));
      if (found.state !== "record") return found.state;
      return found.record.siblings.map((sibling) =>
        new TextDecoder().decode(bytesOfValue(sibling)),
      );
    },
  };
}

/** Gives each visitor of the walk one slice. False once all are done. */
export function walkSome({ walk }: Store, rows = 512): boolean {
  for (const cursor of walk.cursors) cursor.scan(rows);
  return walk.cursors.some(({ isDone }) => !isDone);
}

/** Reads namespace 1 as the trees do. */
export function walkAsTrees({ walk }: Store, rows: number, slicesMax: number): void {
  const visitor = { work: () => "trees" as const, visit: () => undefined, namespaces: () => [1] };
  const cursor = new WalkCursor({ ...walk, cursors: [] }, "trees", visitor);
  for (let slices = 0; !cursor.isDone; slices++) {
    if (slices >= slicesMax) throw new Error("the walk does not end");
    cursor.scan(rows);
  }
}

export function recordOf(hasher: Hasher, counter: number, text: string): CausalRecord {
  const dot = { actor: actorIdFromBytes(new Uint8Array(16).fill(9)), epoch: 1, counter };
  const value = utf8Encode(text);
  return {
    context: [dot],
    siblings: [
      siblingOf(dot, { value, valueBytes: value.length, valueHash: hasher.hash64(value) }),
    ],
  };
}
