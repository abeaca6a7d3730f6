/**
 * Tells which value a write is based on. better-auth does not say which request makes a call, but it writes a value
 * back with no I/O after reading it. So the base of a write is the last value that was returned for its key.
 */
import type { ClientWorld } from "../../client/contract/http.ts";
import type { Snapshot } from "../keyspace/values.ts";
import { Recent } from "./recent.ts";

export interface Read {
  /** Undefined for a missing value. */
  readonly text: string | undefined;
  readonly snapshot: Snapshot;
}

/** An entry is needed for less than a turn of the event loop. Without it, a write counts as changing every field. */
const CHARACTERS_MAX = 4 * 1024 * 1024;

export class Reads {
  readonly #last = new Recent<Read>(CHARACTERS_MAX);
  readonly #world: ClientWorld;

  constructor(world: ClientWorld) {
    this.#world = world;
  }

  async read(key: string, fetch: () => Promise<Read>): Promise<Read> {
    let known = this.#last.get(key);
    const read = await fetch();
    // Another reader may have got another value in this same turn. It must begin its write before this one goes on.
    for (let last = this.#last.get(key); last !== known; last = this.#last.get(key)) {
      if (last === undefined || last.text === read.text) break;
      known = last;
      await this.#world.sleep(0);
    }
    this.#last.set(key, read, read.text?.length);
    return read;
  }

  /** Calls `write` with its base. That then is the base of no later write, unless the key is read again. */
  async write<T>(key: string, write: (base: Read | undefined) => Promise<T>): Promise<T> {
    const base = this.#last.get(key);
    try {
      return await write(base?.text === undefined ? undefined : base);
    } finally {
      if (this.#last.get(key) === base) this.#last.delete(key);
    }
  }
}
