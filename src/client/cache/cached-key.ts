/** The requests of one `getOrSet`: on its key, and on the claim that tells other processes of a load. */

import type { GetOrSetOptions } from "../contract/cache-types.ts";
import { GyreError, isClientError } from "../contract/errors.ts";
import type { CallOptions, GetResult, GyreClient, WriteResult } from "../contract/types.ts";
import { JSON_TYPE } from "../contract/wire.ts";
import type { Link } from "../transport/request.ts";
import { after } from "../transport/system-world.ts";
import { ifAvailable, ignoring } from "./optional-store.ts";

/** As If-Match, with the context of a miss: the key has been neither written nor deleted since. */
const MISSING_ETAG = '"missing"';
/** Long enough for a hedge, which leaves after a second. */
const REQUEST_MS = 2_000;
/** The put of a large value gets more time. */
const CHARS_PER_MS = 1_000;
/** How long other processes wait for a load, and so for one whose process has died. */
export const CLAIM_MS = 3_000;

export class CachedKey {
  readonly #link: Link;
  readonly #client: GyreClient;
  readonly #group: string;
  readonly #key: string;
  readonly #claimKey: string;
  readonly #ttl: number;
  /** Without the signal, because other callers may depend on these requests. */
  readonly #call: CallOptions & { readonly timeoutMs: number };
  readonly #hasTimeout: boolean;

  /** `group` names the cluster, the credentials and the namespace. */
  constructor(
    link: Link,
    client: GyreClient,
    group: string,
    key: string,
    options: GetOrSetOptions,
  ) {
    const { namespace, timeoutMs, ttl } = options;
    this.#link = link;
    this.#client = client;
    this.#group = group;
    this.#key = key;
    this.#claimKey = `${key}#loading`;
    this.#ttl = ttl;
    this.#call = { namespace, timeoutMs: timeoutMs ?? Math.min(REQUEST_MS, client.timeoutMs) };
    this.#hasTimeout = timeoutMs !== undefined;
  }

  /** Undefined if the store is unavailable. */
  read(signal?: AbortSignal): Promise<GetResult | undefined> {
    const get = () => this.#client.get(this.#key, { ...this.#call, signal, fresh: true });
    return ifAvailable(this.#link, `read ${this.#group}`, get, signal);
  }

  /** Reads may work while writes hang, so the two are paused separately. */
  #write<T>(send: () => Promise<T>): Promise<T | undefined> {
    return ifAvailable(this.#link, `write ${this.#group}`, send);
  }

  /** Stores the JSON, unless the key has been written or deleted since `got`. */
  async store(text: string, got: GetResult): Promise<void> {
    const extraMs = this.#hasTimeout ? 0 : Math.floor(text.length / CHARS_PER_MS);
    const put = (condition: { ifMatch: string } | { ifNoneMatch: "*" }): Promise<WriteResult> =>
      this.#client.put(this.#key, text, {
        ...this.#call,
        ...condition,
        timeoutMs: this.#call.timeoutMs + extraMs,
        ttl: this.#ttl,
        contentType: JSON_TYPE,
        context: got.context,
      });
    // A proxy may hide the context from a browser.
    const create = (): Promise<WriteResult> =>
      put(got.context ? { ifMatch: MISSING_ETAG } : { ifNoneMatch: "*" }).catch((error) => {
        // A node of 0.8.0 takes the tag for that of a value. It cannot notice a delete.
        if (error instanceof GyreError && error.reason === "absent")
          return put({ ifNoneMatch: "*" });
        throw error;
      });
    await this.#write(() =>
      (got.status === "missing" ? create() : put({ ifMatch: got.etag })).catch(ignoring(412, 413)),
    );
  }

  /** "taken" if another process is loading. Undefined if there can be no claim, which only costs more loads. */
  claim(): Promise<WriteResult | "taken" | undefined> {
    const options = {
      ...this.#call,
      ifNoneMatch: "*",
      ttl: CLAIM_MS / 1000,
      contentType: JSON_TYPE,
    };
    return this.#write(() =>
      this.#client.put(this.#claimKey, "null", options).catch((error) =>
        // The key may have no room for the suffix, and a token may be for the key alone.
        error?.status === 412 ? ("taken" as const) : ignoring(400, 403, 413, 414)(error),
      ),
    );
  }

  async release({ context }: WriteResult): Promise<void> {
    // Without a context the delete could remove a later claim. One that stays expires.
    if (context === null) return;
    const remove = () => this.#client.delete(this.#claimKey, { ...this.#call, context });
    await this.#write(() => remove().catch(ignoring(403, 412)));
  }

  /** Waits until the claim is gone, for at most CLAIM_MS. A watch is one request, however long the load takes. */
  async released(): Promise<void> {
    const stop = new AbortController();
    const stopTimer = after(this.#link.world, CLAIM_MS, () => stop.abort());
    const { namespace } = this.#call;
    const options = {
      namespace,
      key: this.#claimKey,
      state: true,
      retries: 0,
      signal: stop.signal,
    };
    let isClaimed = false;
    try {
      for await (const { type } of this.#client.watch({
        ...options,
        onRetry: () => stop.abort(),
      })) {
        isClaimed ||= type === "put";
        if (type === "delete" || (type === "sync" && !isClaimed)) return;
      }
    } catch (error) {
      if (!isClientError(error)) throw error;
    } finally {
      stopTimer();
    }
  }
}
