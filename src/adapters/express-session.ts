/** The entry point of gyre/express-session. */
import { checkType, wrongType } from "../client/checks.ts";
import { AtomicKeyspace } from "./keyspace/atomic-keyspace.ts";
import { type KeyspaceOptions, type Stored, textOf } from "./keyspace/keyspace.ts";

export type SessionStoreOptions = KeyspaceOptions & {
  /** Seconds that an unused session is kept if its cookie has no expiry. Default: one day. */
  readonly ttl?: number | undefined;
};

export interface SessionData {
  readonly cookie: { readonly expires?: Date | string | null | undefined };
}

type Callback<Result = void> = (error: unknown, result?: Result) => void;

/** Without a callback, a write reports its failure as the store's `error` event. */
export interface SessionStore {
  /** The type Data is not checked. */
  get<Data = SessionData>(id: string, callback: Callback<Data | null>): void;
  /** Does nothing for a session that was loaded from the store, and has been destroyed or has expired since. */
  set(id: string, session: SessionData, callback?: Callback): void;
  /** Renews the expiry, if the session still exists. */
  touch(id: string, session: SessionData, callback?: Callback): void;
  destroy(id: string, callback?: Callback): void;
  all<Data = SessionData>(callback: Callback<Record<string, Data>>): void;
  length(callback: Callback<number>): void;
  clear(callback?: Callback): void;
}

/** What this module uses of express-session's Store. */
export interface BaseStore {
  createSession(request: { readonly sessionID: string }, data: SessionData): object;
  emit(event: string, error: unknown): unknown;
}

const DEFAULT_TTL_SECONDS = 86_400;

/**
 * `host` is the express-session module, whose Store class the result extends. Needs an atomic namespace. The default
 * prefix is `session:`.
 * @throws TypeError or RangeError for wrong options.
 */
export function createSessionStore<Base extends BaseStore>(
  host: { readonly Store: abstract new () => Base },
  options: SessionStoreOptions,
): Base & SessionStore {
  if (typeof host?.Store !== "function")
    throw wrongType("the first argument", host, "the express-session module");
  const keys = new AtomicKeyspace(options, "session:", "sessions");
  const { ttl = DEFAULT_TTL_SECONDS } = options;
  checkType("ttl", ttl, "number");
  if (ttl <= 0) throw new RangeError(`Cannot use ${ttl} as ttl: want a positive number of seconds`);
  const ttlMsOf = ({ cookie }: SessionData): number =>
    cookie?.expires ? new Date(cookie.expires).getTime() - Date.now() : ttl * 1000;

  const store = new (host.Store as new () => Base)();
  const loadedIds = trackLoaded(store);
  const emitError: Callback<unknown> = (error) => error && store.emit("error", error);
  const run = <Result>(act: () => Promise<Result>, callback: Callback<Result> = emitError) => {
    act().then((result) => callback(null, result), callback);
  };
  const methods: SessionStore = {
    get: <Data>(id: string, callback: Callback<Data | null>) =>
      run(async () => parseSession<Data>(await keys.get(id)), callback),
    set: (id, session, callback) =>
      run(async () => {
        const entry = { key: id, value: JSON.stringify(session), ttlMs: ttlMsOf(session) };
        // A request that was under way during a logout must not bring the session back.
        await (loadedIds.get(session) === id ? keys.replace(entry) : keys.set(entry));
      }, callback),
    touch: (id, session, callback) =>
      run(async () => await keys.touch(id, ttlMsOf(session)), callback),
    destroy: (id, callback) => run(() => keys.delete(id), callback),
    all: (callback) =>
      run(async () => {
        const sessions = [];
        for await (const [id, text] of keys.entries()) sessions.push([id, JSON.parse(text)]);
        return Object.fromEntries(sessions);
      }, callback),
    length: (callback) =>
      run(async () => {
        let count = 0;
        for await (const page of keys.keys()) count += page.length;
        return count;
      }, callback),
    clear: (callback) => run(() => keys.clear(), callback),
  };
  return Object.assign(store, methods);
}

function parseSession<Data>(stored: Stored | undefined): Data | null {
  if (stored === undefined) return null;
  const session = JSON.parse(textOf(stored.bytes));
  // A touch renews only the key. With the cookie's old expiry, `req.session.save()` would end a live session.
  if (session.cookie?.expires && stored.expires !== null)
    session.cookie.expires = new Date(stored.expires * 1000).toISOString();
  return session;
}

/** The id of each session that was built from stored data. express-session makes new ones without `createSession`. */
function trackLoaded(store: BaseStore): WeakMap<object, string> {
  const ids = new WeakMap<object, string>();
  const createSession = store.createSession.bind(store);
  store.createSession = (request, data) => {
    const session = createSession(request, data);
    ids.set(session, request.sessionID);
    return session;
  };
  return ids;
}
