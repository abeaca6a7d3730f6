import type { AddResult } from "../../client/contract/types.ts";
import { callFor, worldOf } from "../../client/coordination/algorithm.ts";
import { demandKind } from "../../client/coordination/kinds.ts";
import type { Connection } from "./connection.ts";
import { ignore } from "./failures.ts";
import { writeHotKey } from "./hot-keys.ts";
import { type Adapter, type Entry, Keyspace, type KeyspaceOptions, writeOf } from "./keyspace.ts";
import { isOver, ttlOption } from "./ttl.ts";
import type { Snapshot, Stored } from "./values.ts";

/** A new value, only a new TTL, or undefined to leave the key alone. A TTL of zero or less deletes it. */
export type Change = Omit<Entry, "key"> | { readonly ttlMs: number } | undefined;

/** A repeat waits up to this many times as long as the attempt took, so that many writers spread out. */
const BACKOFF_FACTOR_MAX = 8;
/** Bounds that wait if an attempt was slow. */
const BACKOFF_MS_MAX = 1_000;

/** A keyspace of atomic keys. In another kind of namespace every method rejects with WrongKindError. */
export class AtomicKeyspace extends Keyspace {
  readonly #contents: string;
  #isChecked = false;

  /** `contents` names the data in the error, such as "sessions". */
  constructor(options: KeyspaceOptions, adapter: Adapter & { readonly contents: string }) {
    super(options, adapter);
    this.#contents = adapter.contents;
  }

  override async open(): Promise<Connection> {
    const { client, namespace } = this.connection;
    await demandKind(client, "atomic", this.#contents, { namespace });
    this.#isChecked = true;
    return this.connection;
  }

  /** Adds 1 to the counter with this name. The TTL applies only if this creates it. */
  async increment(name: string, ttlMs: number): Promise<AddResult> {
    checkWindow(ttlMs);
    const connection = await this.open();
    const ttl = ttlOption(ttlMs);
    return await writeHotKey(connection, (call) =>
      connection.client.add(name, 1, { ...call, ttl }),
    );
  }

  /** Returns whether the key existed, or undefined if the token may not know. */
  override async delete(key: string): Promise<boolean | undefined> {
    return await this.values.delete(await this.nameOf(key), true);
  }

  /** Deletes the value that a failed write should have replaced, if it can. The caller reports the write's error. */
  async discard(key: string): Promise<void> {
    if (this.#isChecked) await this.delete(key).catch(ignore);
  }

  async take(key: string): Promise<Stored | undefined> {
    return await this.values.take(await this.nameOf(key));
  }

  async snapshot(key: string): Promise<Snapshot> {
    return await this.values.snapshot(await this.nameOf(key));
  }

  /**
   * Compare-and-swap. `change` is called again whenever the key has changed under it. The first call gets `known`, if
   * given, which spares a read, and is not checked if `change` leaves the key alone.
   * @throws GyreError with `contended` if other writers win until the client's timeout. Nothing was written then.
   */
  async update(
    key: string,
    change: (stored: Stored | undefined) => Change,
    known?: Snapshot,
  ): Promise<void> {
    const name = await this.nameOf(key);
    const { client } = this.connection;
    const world = worldOf(client);
    const call = callFor({}, client.timeoutMs, () => world.nowMs());
    if (known && (await this.#apply(name, key, change(known.stored), known))) return;
    for (let lost = 0; ; lost++) {
      const startMs = world.nowMs();
      const snapshot = await this.values.snapshot(name);
      if (await this.#apply(name, key, change(snapshot.stored), snapshot)) return;
      const spreadMs = (world.nowMs() - startMs) * Math.min(2 ** lost, BACKOFF_FACTOR_MAX);
      await world.sleep(world.chance() * Math.min(spreadMs, BACKOFF_MS_MAX));
      call("write");
    }
  }

  /** Returns false if the key is no longer as in the snapshot. */
  async #apply(name: string, key: string, change: Change, { version }: Snapshot): Promise<boolean> {
    if (change === undefined) return true;
    const write = "value" in change ? writeOf(name, { ...change, key }) : undefined;
    if (write !== undefined) return await this.values.swap(write, version);
    if (version === undefined) return true;
    const { ttlMs = 0 } = change;
    if (isOver(ttlMs)) return await this.values.deleteVersion(name, version);
    return await this.values.touch(name, ttlOption(ttlMs), version);
  }
}

/** @throws RangeError */
export function checkWindow(windowMs: number): void {
  if (!(windowMs > 0))
    throw new RangeError(`Cannot count in a window of ${windowMs} ms: want a positive duration`);
}
