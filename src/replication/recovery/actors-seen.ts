/** Remembers how far each peer's database has advanced, so that a stale copy can detect itself (copy-check.ts). */

import { controlMessage, serve } from "../../cluster/peers/wire/control-message.ts";
import type { MessageHandlers } from "../../cluster/peers/wire/peer-channel.ts";
import { count, exactBytes, wireStruct } from "../../cluster/peers/wire/wire-struct.ts";
import { bytesToHex, compareBytes } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { ACTORS_SEEN_MAX } from "../../core/base/limits.ts";
import { BoundedMap } from "../../core/collections/bounded-map.ts";
import { readU64, writeU64 } from "../../core/encoding/big-endian.ts";
import type { Clock } from "../../env/clock.ts";
import { DiskFullError } from "../../env/disk.ts";
import { DATABASE_OF_META, DATABASE_SEEN_META } from "../../storage/contract/meta-names.ts";
import type { RecordStore } from "../../storage/contract/record-store.ts";

const DATABASE_BYTES = 16;
/** A stored value is the epoch end and the newest sequence, 8 bytes each, big-endian. */
const SEEN_BYTES = 16;
/** After a full disk, how long to wait before storing a sequence again. */
const FULL_PAUSE_MS = 10_000;

export interface Seen {
  readonly epochEnd: number;
  readonly sequence: number;
}

const SEEN_FIELDS = { epochEnd: count, sequence: count };

export const ACTOR_SEEN = controlMessage({
  id: 52,
  name: "actorSeen",
  onDiskFull: "nothing-stored",
  request: wireStruct({
    database: exactBytes(DATABASE_BYTES),
    ...SEEN_FIELDS,
    incarnation: count,
  }),
  response: wireStruct<Seen>(SEEN_FIELDS),
});

/** Stored for a database that its node has replaced. Every snapshot of it is behind this, even its last state. */
const RETIRED: Seen = { epochEnd: Number.MAX_SAFE_INTEGER, sequence: Number.MAX_SAFE_INTEGER };

type Store = Pick<RecordStore, "meta" | "setMetaSoon">;

export class ActorsSeen {
  readonly #store: Store;
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** By the name of the meta row. A full disk may still hold an older sequence. */
  readonly #seen = new BoundedMap<string, Seen>(ACTORS_SEEN_MAX);
  /** The latest process of each node that has reported. No message outlives this process, so memory is enough. */
  readonly #incarnations = new Map<NodeId, number>();
  /** The disk is assumed to be full until then. */
  #fullUntilMs = 0;

  constructor(store: Store, clock: Pick<Clock, "monotonicMs">) {
    this.#store = store;
    this.#clock = clock;
  }

  handlers(): MessageHandlers {
    return [
      serve(ACTOR_SEEN, ({ database, incarnation, ...received }, { from }) => {
        const before = this.#learn(metaNameOf(database), received);
        if (before.epochEnd !== RETIRED.epochEnd) {
          this.#retireFormer(from, incarnation, database);
        }
        return before;
      }),
    ];
  }

  /** Returns what was known before. @throws DiskFullError */
  #learn(name: string, received: Seen): Seen {
    const stored = decode(this.#store.meta.get(name));
    const known = this.#seen.get(name) ?? stored;
    const seen = {
      epochEnd: Math.max(received.epochEnd, known.epochEnd),
      sequence: Math.max(received.sequence, known.sequence),
    };
    // A new start is durable before the response. A busy database reports twice a second, and must not cost an fsync
    // on the event loop each time.
    if (seen.epochEnd > known.epochEnd) this.#store.meta.set(name, encode(seen));
    else if (seen.sequence > stored.sequence) {
      this.#ifSpace(() => this.#store.setMetaSoon(name, encode(seen)));
    }
    this.#seen.delete(name);
    this.#seen.set(name, seen);
    return known;
  }

  /** Records the node's current database, and retires the one that it had before. */
  #retireFormer(node: NodeId, incarnation: number, database: Uint8Array): void {
    // A late message of an earlier process must not retire the database of the running one.
    if (incarnation < (this.#incarnations.get(node) ?? 0)) return;
    this.#incarnations.set(node, incarnation);
    const former = this.#store.meta.get(DATABASE_OF_META + node);
    if (former !== undefined && compareBytes(former, database) === 0) return;
    const values = new Map<string, Uint8Array>([[DATABASE_OF_META + node, database.slice()]]);
    if (former !== undefined) values.set(metaNameOf(former), encode(RETIRED));
    if (!this.#ifSpace(() => this.#store.meta.setAll(values))) return;
    for (const name of values.keys()) this.#seen.delete(name);
  }

  /**
   * On a full disk a later report stores the values, which is better than not responding. Retries are rare, because
   * each failure rolls back the open commit batch and is logged.
   */
  #ifSpace(write: () => void): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#fullUntilMs) return false;
    try {
      write();
      return true;
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      this.#fullUntilMs = nowMs + FULL_PAUSE_MS;
      return false;
    }
  }
}

function metaNameOf(database: Uint8Array): string {
  return DATABASE_SEEN_META + bytesToHex(database);
}

function encode({ epochEnd, sequence }: Seen): Uint8Array {
  const bytes = new Uint8Array(SEEN_BYTES);
  writeU64(bytes, 0, epochEnd);
  writeU64(bytes, 8, sequence);
  return bytes;
}

function decode(bytes: Uint8Array | undefined): Seen {
  if (bytes?.length !== SEEN_BYTES) return { epochEnd: 0, sequence: 0 };
  return { epochEnd: readU64(bytes, 0), sequence: readU64(bytes, 8) };
}
