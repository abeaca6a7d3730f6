/** Turns a watch into a call for each changed key, for hosts that know neither `sync` nor `reset`. */
import type { WatchEvent } from "../../client/contract/watch-types.ts";
import type { Keyspace } from "./keyspace.ts";
import { isHashed } from "./names.ts";

export type ChangeListener = (event: "update" | "remove", key: string) => unknown;

export interface Follower {
  readonly onChange: ChangeListener;
  /** Gets what `onChange` throws, and the error that ends the watch for good. */
  readonly onError: (error: unknown) => void;
  readonly signal: AbortSignal;
}

/** Resolves once every later change will be reported. Rejects if the watch cannot start. */
export async function followChanges(keys: Keyspace, follower: Follower): Promise<void> {
  const { client, namespace } = keys.connection;
  const { onChange, onError, signal } = follower;
  const { prefix } = keys;
  const events = client.watch({ namespace, prefix, state: true, omitDeleted: true, signal });
  const report = async (...change: Parameters<ChangeListener>): Promise<void> => {
    if (!signal.aborted) await onChange(...change);
  };
  const tracker = new Tracker(keys, (...change) => report(...change).catch(onError));
  while (!tracker.hasStarted) {
    const { done, value } = await events.next();
    if (done) return;
    await tracker.apply(value);
  }
  const follow = async (): Promise<void> => {
    for await (const event of events) await tracker.apply(event);
  };
  follow().catch(onError);
}

/** Remembers each live key, to tell what has changed when the server sends the whole state again. */
class Tracker {
  hasStarted = false;
  readonly #keys: Keyspace;
  readonly #report: ChangeListener;
  readonly #live = new Map<string, { readonly key: string; readonly etag: string }>();
  /** The ETags of hashed names whose key could not be read. Each `sync` tries again. */
  readonly #unread = new Map<string, string>();
  /** From a `reset` to the next `sync`: the live names that the server has not sent again. */
  #unconfirmed: Set<string> | undefined;

  constructor(keys: Keyspace, report: ChangeListener) {
    this.#keys = keys;
    this.#report = report;
  }

  async apply(event: WatchEvent): Promise<void> {
    switch (event.type) {
      case "put":
        return await this.#put(event.key, event.etag);
      case "delete":
        return this.#delete(event.key);
      case "reset":
        this.#unconfirmed = new Set(this.#live.keys());
        return;
      case "sync":
        for (const name of this.#unconfirmed ?? []) this.#delete(name);
        for (const [name, etag] of [...this.#unread]) await this.#put(name, etag);
        this.#unconfirmed = undefined;
        this.hasStarted = true;
    }
  }

  async #put(name: string, etag: string): Promise<void> {
    this.#unconfirmed?.delete(name);
    this.#unread.delete(name);
    const known = this.#live.get(name);
    if (known?.etag === etag) return;
    let key = known?.key;
    try {
      key ??= await this.#keys.keyOf(name);
    } catch {
      this.#unread.set(name, etag);
    }
    if (key === undefined) return;
    this.#live.set(name, { key, etag });
    if (this.hasStarted) this.#report("update", key);
  }

  #delete(name: string): void {
    let key = this.#live.get(name)?.key;
    // The state may include old deletions. Outside it, the put may have been skipped, though the host saw its value.
    if (this.#unconfirmed === undefined && !isHashed(name))
      key ??= name.slice(this.#keys.prefix.length);
    this.#live.delete(name);
    this.#unread.delete(name);
    if (key !== undefined && this.hasStarted) this.#report("remove", key);
  }
}
