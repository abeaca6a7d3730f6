/** Loads and saves sessions, and decides whether a save creates one or changes one. */
import { isObject } from "../../client/contract/checks.ts";
import type { AtomicKeyspace } from "../keyspace/atomic-keyspace.ts";
import { ignore, isAboveQuota, isTooLarge, isUncertain } from "../keyspace/failures.ts";
import type { Snapshot } from "../keyspace/values.ts";
import { type SessionData, textOf } from "./edits.ts";
import { Logouts, type SessionRequest } from "./logouts.ts";
import { type Origin, Origins } from "./origins.ts";
import { type Lifetimes, type Save, Saves } from "./saves.ts";

export class Sessions {
  readonly logouts: Logouts;
  readonly #keys: AtomicKeyspace;
  readonly #saves: Saves;
  readonly #origins = new Origins();
  /** The latest write of each session object. It never rejects. */
  readonly #writes = new WeakMap<object, Promise<void>>();

  constructor(keys: AtomicKeyspace, lifetimes: Lifetimes) {
    this.logouts = new Logouts(keys);
    this.#keys = keys;
    this.#saves = new Saves(keys, lifetimes);
  }

  async get<Data>(id: string): Promise<Data | null> {
    const snapshot = await this.#keys.snapshot(id);
    if (snapshot.stored === undefined) return null;
    return this.#loaded(id, this.#saves.parse(snapshot.stored) as Data, snapshot);
  }

  async all<Data>(): Promise<Record<string, Data>> {
    const sessions: [string, Data][] = [];
    for await (const [id, text] of this.#keys.entries())
      sessions.push([id, this.#loaded(id, JSON.parse(text))]);
    return Object.fromEntries(sessions);
  }

  #loaded<Data>(id: string, data: Data, snapshot?: Snapshot): Data {
    if (isObject(data)) this.#origins.note(data, { id, base: JSON.stringify(data), snapshot });
    return data;
  }

  /** express-session has made `session` of the stored `data`. */
  noteBuilt(id: string, session: object, data: object): void {
    this.#origins.note(
      session,
      this.#origins.of(id, data) ?? { id, base: JSON.stringify(session) },
    );
  }

  async set(id: string, session: SessionData): Promise<void> {
    const text = textOf(session);
    await this.#inTurn(session, () => this.#set(id, session, text)).catch(async (error) => {
      // The response has usually been sent, and no later save could bring the stored session up to date either.
      if (isTooLarge(error) || isAboveQuota(error)) await this.#keys.discard(id);
      throw error;
    });
  }

  async #set(id: string, session: SessionData, text: string): Promise<void> {
    const origin = this.#origins.of(id, session);
    if (origin === undefined) return await this.#create({ id, session, text, base: undefined });
    const exists = await this.#change(origin, session, text);
    // Either a logout, or the first save was lost. Only the first would be a success.
    if (!exists && origin.failure !== undefined) throw origin.failure;
  }

  /** Returns false if the session is gone. */
  async #change(origin: Origin, session: SessionData, text: string): Promise<boolean> {
    const { id, attempts = [] } = origin;
    try {
      const exists = await this.#saves.save({ ...origin, session, text });
      if (exists) this.#origins.note(session, { id, base: text });
      return exists;
    } catch (error) {
      const unsure = { ...origin, attempts: [...attempts, text], snapshot: undefined };
      if (isUncertain(error)) this.#origins.note(session, unsure);
      throw error;
    }
  }

  async #create(save: Save): Promise<void> {
    const { id, session, text } = save;
    const { req } = session as { readonly req?: SessionRequest };
    // Data that a program passes to the store by itself belongs to no request.
    if (req === undefined) return await this.#keys.set({ key: id, ...this.#saves.whole(save) });
    try {
      await this.logouts.create(id, req, () => this.#saves.create(save));
    } catch (failure) {
      if (isUncertain(failure)) this.#origins.note(session, { id, base: text, failure });
      throw failure;
    }
    this.#origins.note(session, { id, base: text });
  }

  /** express-session touches a session, and does not save it, if nothing but its cookie has changed. */
  async touch(id: string, session: SessionData): Promise<void> {
    await this.#inTurn(session, async () => {
      const origin = this.#origins.of(id, session);
      if (origin === undefined) return await this.#saves.renew(id, session);
      const last = JSON.parse(origin.attempts?.at(-1) ?? origin.base);
      await this.#change(origin, session, JSON.stringify({ ...last, cookie: session.cookie }));
    });
  }

  /** Each write of an object is the base of its next one, so they must not overlap. */
  #inTurn(session: object, write: () => Promise<void>): Promise<void> {
    const written = this.#writes.get(session)?.then(write) ?? write();
    this.#writes.set(session, written.catch(ignore));
    return written;
  }
}
