import type { AddResult } from "../../client/contract/types.ts";
import { fromUtf8 } from "../../client/contract/wire.ts";
import { checkKind } from "../../client/coordination/kinds.ts";
import type { Connection } from "./connection.ts";
import { ignore } from "./failures.ts";
import { writeHotKey } from "./hot-keys.ts";
import { type Adapter, type Entry, Keyspace, type KeyspaceOptions } from "./keyspace.ts";
import { isOver, ttlOption } from "./ttl.ts";

/** A keyspace of atomic keys. In another kind of namespace every method rejects with WrongKindError. */
export class AtomicKeyspace extends Keyspace {
  readonly #contents: string;
  /** Not a shared promise, because a Worker must not wait for the I/O of another request. */
  #isChecked = false;

  /** `contents` names the data in the error, such as "sessions". */
  constructor(options: KeyspaceOptions, adapter: Adapter & { readonly contents: string }) {
    super(options, adapter);
    this.#contents = adapter.contents;
  }

  override async open(): Promise<Connection> {
    const { client, namespace } = this.connection;
    if (!this.#isChecked) await checkKind(client, "atomic", this.#contents, { namespace });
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

  async take(key: string): Promise<string | undefined> {
    const taken = await this.values.take(await this.nameOf(key));
    return taken && fromUtf8(taken.bytes);
  }

  /** Like `set`, but a missing key stays missing. Returns false in that case. */
  replace(entry: Entry): Promise<boolean> {
    return this.write(entry, true);
  }

  /** A missing key stays missing. */
  async touch(key: string, ttlMs: number): Promise<void> {
    if (isOver(ttlMs)) await this.delete(key);
    else await this.values.touch(await this.nameOf(key), ttlOption(ttlMs));
  }
}

/** @throws RangeError */
export function checkWindow(windowMs: number): void {
  if (!(windowMs > 0))
    throw new RangeError(`Cannot count in a window of ${windowMs} ms: want a positive duration`);
}
