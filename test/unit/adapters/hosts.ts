/** What the adapters' tests need of express-session, and of the console. */
import { spyOn } from "bun:test";
import { EventEmitter } from "node:events";
import { promisify } from "node:util";
import {
  createSessionStore,
  type SessionData,
  type SessionStoreOptions,
} from "../../../src/adapters/express-session.ts";

class Store extends EventEmitter {
  createSession(_request: { sessionID: string }, data: SessionData): SessionData {
    return { ...data };
  }
}

/** `create` may be that of a release. */
export function sessionsOf(options: SessionStoreOptions, create = createSessionStore) {
  const store = create({ Store }, options);
  return {
    store,
    get: promisify(store.get<SessionData>),
    set: promisify(store.set),
    touch: promisify(store.touch),
    destroy: promisify(store.destroy),
    all: promisify(store.all<SessionData>),
    length: promisify(store.length),
  };
}

/** The lines that `act` prints at this level. */
export async function logged(level: "warn" | "error", act: () => unknown): Promise<string[]> {
  const lines: string[] = [];
  const spy = spyOn(console, level).mockImplementation(
    (...parts) => void lines.push(parts.join(" ")),
  );
  try {
    await act();
  } finally {
    spy.mockRestore();
  }
  return lines;
}
