import { type ActorId, actorIdFromBytes } from "../core/base/ids.ts";
import type { Disk, Minted } from "../env/disk.ts";
import type { Random } from "../env/random.ts";
import { ACTOR_META, DATABASE_META, REBUILDING_META } from "./contract/meta-names.ts";
import type { MetaChanges, MetaRows } from "./rows/meta-rows.ts";

const ACTOR_BYTES = 16;

export interface ActorParts {
  readonly disk: Disk;
  readonly random: Random;
  readonly meta: MetaRows;
}

/**
 * A database's two ids. Peers know it by the stored `databaseId`. Dots are minted under `actorId`, which each start
 * generates and never stores, so a copy or a snapshot cannot issue a dot twice. Version 0.1.0 minted under the stored
 * id, so this version never does.
 */
export class Actor {
  readonly #parts: ActorParts;
  #actorId: ActorId;
  #databaseId: ActorId;
  /** The last epoch taken since this start. */
  #epoch = 0;
  /** In earlier epochs, dots may have left the node that its rows do not record. */
  #firstEpoch = 0;

  /** Generates a database id if the disk has none. @throws DiskFullError */
  constructor(parts: ActorParts) {
    this.#parts = parts;
    const { disk } = parts;
    // Version 0.1.0 kept the id in DATABASE_META while it minted under a temporary actor.
    const stored = disk.getMeta(DATABASE_META) ?? disk.getMeta(ACTOR_META);
    const isNamed = disk.getMeta(ACTOR_META)?.length === ACTOR_BYTES;
    this.#databaseId =
      isNamed && stored?.length === ACTOR_BYTES ? actorIdFromBytes(stored) : this.#begin(new Map());
    this.#actorId = this.#fresh();
  }

  get actorId(): ActorId {
    return this.#actorId;
  }

  get databaseId(): ActorId {
    return this.#databaseId;
  }

  /** See RecordStore.renewActor. The rebuilding mark and the new id share a commit, so no crash can separate them. */
  renew(): void {
    this.#databaseId = this.#begin(new Map([[REBUILDING_META, new Uint8Array([1])]]));
    this.#actorId = this.#fresh();
  }

  takeEpoch(): number {
    return ++this.#epoch;
  }

  mayCountOn(minted: Minted | null): boolean {
    return minted !== null && minted.epoch >= this.#firstEpoch;
  }

  /** Call when rows were rolled back after their dots had left the node. */
  endEpochs(): void {
    this.#firstEpoch = this.#epoch + 1;
  }

  #fresh(): ActorId {
    return actorIdFromBytes(this.#parts.random.bytes(ACTOR_BYTES));
  }

  /** Stores a new database id, and `also` in the same commit. */
  #begin(also: MetaChanges): ActorId {
    const { random, meta } = this.#parts;
    const fresh = random.bytes(ACTOR_BYTES);
    meta.change(new Map([[ACTOR_META, fresh], [DATABASE_META, null], ...also]));
    return actorIdFromBytes(fresh);
  }
}
