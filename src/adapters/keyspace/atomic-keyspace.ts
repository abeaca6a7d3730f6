import { checkKind } from "../../client/coordination/kinds.ts";
import type { GyreError } from "../../client/errors.ts";
import type { AddResult } from "../../client/types.ts";
import type { Connection } from "./connection.ts";
import { type Entry, Keyspace, type KeyspaceOptions, textOf } from "./keyspace.ts";
import { contentOf, nameOf } from "./names.ts";
import { isOver, ttlOption } from "./ttl.ts";

/** A keyspace of atomic keys. In another kind of namespace every method rejects with WrongKindError. */
export class AtomicKeyspace extends Keyspace {
  readonly #contents: string;
  /** Not a shared promise, because a Worker must not wait for the I/O of another request. */
  #isChecked = false;

  /** `contents` names the data in the error, such as "sessions". */
  constructor(options: KeyspaceOptions, defaultPrefix: string, contents: string) {
    super(options, defaultPrefix);
    this.#contents = contents;
  }

  protected override async open(): Promise<Connection> {
    const { client, namespace } = this.connection;
    if (!this.#isChecked) await checkKind(client, "atomic", this.#contents, { namespace });
    this.#isChecked = true;
    return this.connection;
  }

  /** The TTL applies only if this creates the counter. */
  async increment(key: string, ttlMs: number): Promise<AddResult> {
    if (!(ttlMs > 0))
      throw new RangeError(`Cannot count in a window of ${ttlMs} ms: want a positive duration`);
    const { client, namespace } = await this.open();
    const name = await nameOf(this.prefix, key);
    return await client.add(name, 1, { namespace, ttl: ttlOption(ttlMs) });
  }

  /** Stops at zero, and so never creates a counter. */
  async decrement(key: string): Promise<void> {
    const { client, namespace } = await this.open();
    await client.add(await nameOf(this.prefix, key), -1, { namespace, min: 0 }).catch(allowUnmet);
  }

  async take(key: string): Promise<string | undefined> {
    const { client, namespace } = await this.open();
    const name = await nameOf(this.prefix, key);
    const taken = await client.take(name, { namespace });
    return taken && textOf(contentOf(name, taken.bytes));
  }

  /** Like `set`, but a missing key stays missing. */
  async replace(entry: Entry): Promise<void> {
    await this.set(entry, { ifMatch: "*" }).catch(allowUnmet);
  }

  /** A missing key stays missing. */
  async touch(key: string, ttlMs: number): Promise<void> {
    if (isOver(ttlMs)) return await this.delete(key);
    const { client, namespace } = await this.open();
    await client.touch(await nameOf(this.prefix, key), { namespace, ttl: ttlOption(ttlMs) });
  }
}

/** By code, because a shared client may come from the package's other build, with its own GyreError. */
function allowUnmet(error: Partial<GyreError>): void {
  if (error.code !== "precondition_failed") throw error;
}
