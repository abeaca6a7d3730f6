/** The entry point of gyre-client/express-session. */

import { checkType, wrongType } from "../client/contract/checks.ts";
import type { SessionData } from "./express-session/edits.ts";
import type { SessionRequest } from "./express-session/logouts.ts";
import { Sessions } from "./express-session/sessions.ts";
import { AtomicKeyspace } from "./keyspace/atomic-keyspace.ts";
import type { KeyspaceOptions, OwnOptions } from "./keyspace/keyspace.ts";
import { logError } from "./keyspace/log.ts";

export type SessionStoreOptions = KeyspaceOptions & {
  /**
   * Seconds that an unused session is kept if its cookie has no expiry. Default: one day. A function decides for every
   * session, whatever its cookie says.
   */
  readonly ttl?: number | TtlOf["ttl"] | undefined;
  /** Only a save renews a session's expiry. */
  readonly disableTouch?: boolean | undefined;
  /** Sessions are kept until they are destroyed. */
  readonly disableTTL?: boolean | undefined;
};

/** A method, so that a function of the application's own session type fits. */
interface TtlOf {
  ttl(session: SessionData): number;
}

export type { SessionData };

type Callback<Result = void> = (error: unknown, result?: Result) => void;

/** Without a callback, a failure is the store's `error` event, or goes to console.error if nobody listens. */
export interface SessionStore {
  /** The type Data is not checked. */
  get<Data = SessionData>(id: string, callback: Callback<Data | null>): void;
  /**
   * Of a session that was loaded or saved before, this writes only what has changed since, and nothing if the session
   * has been destroyed or has expired.
   */
  set(id: string, session: SessionData, callback?: Callback): void;
  /** Renews the expiry, and writes what has changed in the cookie, if the session still exists. */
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

const ENTRY_POINT = "gyre-client/express-session";
const OPTIONS: OwnOptions<SessionStoreOptions> = {
  ttl: true,
  disableTouch: true,
  disableTTL: true,
};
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
  const keys = new AtomicKeyspace(options, {
    entryPoint: ENTRY_POINT,
    defaultPrefix: "session:",
    options: OPTIONS,
    contents: "sessions",
  });
  const ttlMsOf = lifetimeOf(options);
  const isTouched = !(options.disableTouch || options.disableTTL);
  const followsCookie = typeof options.ttl !== "function";
  const store = new (host.Store as new () => Base)();
  const sessions = new Sessions(keys, { ttlMsOf, followsCookie });
  observe(store, sessions);
  const run = <Result>(act: () => Promise<Result>, given: Callback<Result> | undefined) => {
    const callback: Callback<Result> =
      typeof given === "function" ? given : (error) => error && report(store, error);
    act().then((result) => callback(null, result), callback);
  };
  const methods: SessionStore = {
    get: <Data>(id: string, callback: Callback<Data | null>) =>
      run(() => sessions.get<Data>(id), callback),
    set: (id, session, callback) => run(() => sessions.set(id, session), callback),
    touch: (id, session, callback) =>
      run(async () => (isTouched ? await sessions.touch(id, session) : undefined), callback),
    destroy: (id, callback) => run(() => sessions.logouts.destroy(id), callback),
    all: <Data>(callback: Callback<Record<string, Data>>) =>
      run(() => sessions.all<Data>(), callback),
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

/** A session's TTL in ms. @throws TypeError or RangeError for wrong options. */
function lifetimeOf(options: SessionStoreOptions): (session: SessionData) => number {
  const { ttl = DEFAULT_TTL_SECONDS, disableTTL } = options;
  if (typeof ttl !== "function") {
    checkType("ttl", ttl, "number");
    if (ttl <= 0)
      throw new RangeError(`Cannot use ${ttl} as ttl: want a positive number of seconds`);
  }
  const ttlMsOf = (session: SessionData): number => {
    if (typeof ttl === "function") return ttl(session) * 1000;
    const expires = session.cookie?.expires;
    return expires ? new Date(expires).getTime() - Date.now() : ttl * 1000;
  };
  return (session) => {
    const ttlMs = ttlMsOf(session);
    return disableTTL && ttlMs > 0 ? Number.POSITIVE_INFINITY : ttlMs;
  };
}

function report(store: BaseStore, error: unknown): void {
  try {
    if (store.emit("error", error)) return;
  } catch {
    // An emitter throws an error that nobody listens for, which would end the process.
  }
  logError(ENTRY_POINT, "a call without a callback failed", error);
}

/** Tells `sessions` of each one that express-session builds from stored data, or generates. */
function observe(store: BaseStore, sessions: Sessions): void {
  const createSession = store.createSession.bind(store);
  store.createSession = (request, data) => {
    const session = createSession(request, data);
    sessions.noteBuilt(request.sessionID, session, data);
    return session;
  };
  // The middleware assigns `generate` when it is given the store.
  let observed: ((request: SessionRequest) => void) | undefined;
  Object.defineProperty(store, "generate", {
    configurable: true,
    enumerable: true,
    get: () => observed,
    set: (generate: (request: SessionRequest) => void) => {
      observed = (request) =>
        sessions.logouts.noteGenerated(request, () => generate.call(store, request));
    },
  });
}
