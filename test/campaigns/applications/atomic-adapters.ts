/** The adapters that need an atomic namespace, set up as their host libraries do it. */
import { EventEmitter } from "node:events";
import { promisify } from "node:util";
import {
  createSecondaryStorage,
  type SecondaryStorage,
} from "../../../src/adapters/better-auth.ts";
import { createSessionStore, type SessionData } from "../../../src/adapters/express-session.ts";
import {
  createRateLimitStore,
  type RateLimitStore,
} from "../../../src/adapters/rate-limit-store.ts";
import type { GyreClient } from "../../../src/client/client.ts";

/** Longer than any run. */
export const LIFE_SECONDS = 86_400;

export type Session = SessionData & Record<string, unknown>;

export interface Sessions {
  load(id: string): Promise<Session | null>;
  save(id: string, session: Session): Promise<unknown>;
  touch(id: string, session: Session): Promise<unknown>;
  destroy(id: string): Promise<unknown>;
}

export interface AtomicAdapters {
  readonly sessions: Sessions;
  readonly auth: SecondaryStorage;
  readonly limits: RateLimitStore;
}

/** What the adapter uses of express-session's class. */
class Store extends EventEmitter {
  createSession(_request: { readonly sessionID: string }, data: SessionData): Session {
    return { ...data };
  }
}

export function atomicAdapters(client: GyreClient, namespace: string): AtomicAdapters {
  const store = createSessionStore({ Store }, { client, namespace });
  const limits = createRateLimitStore({ client, namespace, prefix: "logins:" });
  limits.init({ windowMs: LIFE_SECONDS * 1000 });
  return {
    sessions: {
      load: async (id) => {
        const data = await promisify(store.get<SessionData>)(id);
        return data ? store.createSession({ sessionID: id }, data) : null;
      },
      save: promisify(store.set),
      touch: promisify(store.touch),
      destroy: promisify(store.destroy),
    },
    auth: createSecondaryStorage({ client, namespace }),
    limits,
  };
}
