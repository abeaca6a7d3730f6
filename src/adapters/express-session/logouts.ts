/**
 * Makes a logout final for express-session, which sends a new session's cookie before it saves the session.
 *
 * A session that has been loaded or saved is never created again. For one that is not saved yet, a logout leaves a
 * mark under the side name "logout". The logout writes the mark and then deletes the session, and the first save writes
 * the session and then reads the mark, so one of the two sees the other.
 */
import type { AtomicKeyspace } from "../keyspace/atomic-keyspace.ts";
import { failAfterWrite, ignore, inSteps, isAboveQuota } from "../keyspace/failures.ts";
import { sideName } from "../keyspace/names.ts";

/** What this module uses of express-session's request. */
export interface SessionRequest {
  readonly sessionID?: string | undefined;
  readonly session?: object | undefined;
  readonly res?: {
    readonly headersSent: boolean;
    readonly closed?: boolean;
    once(event: "close", listener: () => void): unknown;
  };
}

/** A login that responds for longer than this, without having saved its session, can outlast a logout. */
const MARK_TTL_SECONDS = 86_400;

export class Logouts {
  readonly #keys: AtomicKeyspace;
  /** By id, the first saves that are under way. They never reject. */
  readonly #creating = new Map<string, Promise<void>>();
  /** By id, the sessions that running requests have generated. `cookieId` is the id that the store did not have. */
  readonly #generated = new Map<
    string,
    { request: SessionRequest; cookieId?: string | undefined }
  >();

  constructor(keys: AtomicKeyspace) {
    this.#keys = keys;
  }

  /** Calls `generate`, which gives the request a new session. */
  noteGenerated(request: SessionRequest, generate: () => void): void {
    const cookieId = request.session === undefined ? request.sessionID : undefined;
    generate();
    const { sessionID: id, res } = request;
    if (id === undefined || typeof res?.once !== "function" || res.closed) return;
    this.#generated.set(id, { request, cookieId });
    res.once("close", () => this.#generated.delete(id));
  }

  /** Runs `save`, the first of a request's session, unless the session has been logged out already. */
  async create(id: string, request: SessionRequest, save: () => Promise<void>): Promise<void> {
    while (this.#creating.has(id)) await this.#creating.get(id);
    const created = this.#create(id, request, save);
    const settled = created.catch(ignore).then(() => void this.#creating.delete(id));
    this.#creating.set(id, settled);
    await created;
  }

  async #create(id: string, { res }: SessionRequest, save: () => Promise<void>): Promise<void> {
    // Nobody can log out before the cookie has been sent.
    const isLoggedOut = async () => res?.headersSent === true && (await this.#isMarked(id));
    if (await isLoggedOut()) return;
    await save();
    if (await isLoggedOut().catch(failAfterWrite))
      await this.#keys.delete(id).catch(failAfterWrite);
  }

  async destroy(id: string): Promise<void> {
    const { request, cookieId } = this.#generated.get(id) ?? {};
    const isUnsent = request?.res?.headersSent === false;
    await this.#creating.get(id);
    const existed = await this.#keys.delete(id);
    await inSteps(async (onWritten) => {
      if (existed !== false) onWritten();
      if (!(existed || isUnsent)) await this.#mark(id).then(onWritten);
      // The request that logs out got a new session, because the one of its cookie had not been saved yet.
      if (cookieId && cookieId !== id) await this.#mark(cookieId);
    });
  }

  async #mark(id: string): Promise<void> {
    const { client, namespace } = this.#keys.connection;
    const name = await this.#markName(id);
    await client.put(name, "", { namespace, ttl: MARK_TTL_SECONDS }).catch(async (error) => {
      // Above the quota the mark cannot be written. A session that was saved meanwhile can still be ended.
      if (isAboveQuota(error)) await this.#keys.discard(id);
      throw error;
    });
    await this.#keys.delete(id).catch(failAfterWrite);
  }

  async #isMarked(id: string): Promise<boolean> {
    return (await this.#keys.values.head(await this.#markName(id))) !== undefined;
  }

  async #markName(id: string): Promise<string> {
    return await sideName(
      await this.#keys.nameOf(id),
      "logout",
      this.#keys.connection.client.prefix,
    );
  }
}
