/** One client: what it remembers of each key, and its session. */
import { streamOf } from "../seeded-random.ts";

/** A world has few keys, so most get sessions that are small enough to overflow. */
export function sessionConfig(seed: number): { readonly sessionEntriesMax?: number } {
  const random = streamOf(seed, "entries of sessions");
  return random.chance(0.7) ? { sessionEntriesMax: random.pick([1, 1, 2, 3, 5]) } : {};
}

/**
 * A session evicts what less than a majority holds only if it has little else. So in half of the worlds with small
 * sessions, their clients write at `consistency=one`.
 */
export function sessionsWriteOne(seed: number): boolean {
  return sessionConfig(seed).sessionEntriesMax !== undefined && seed % 2 === 0;
}

/** What a client remembers of a key, from the newest response that had a context. */
export interface Known {
  readonly token: string;
  readonly seen: ReadonlySet<number>;
  readonly etag: string | null;
  /** The writes whose values came with the ETag. */
  readonly tagged: readonly number[];
}

/** A session token and, by key, the writes that every later response in the session must reflect. */
export interface Session {
  readonly token: string;
  readonly seen: ReadonlyMap<string, ReadonlySet<number>>;
}

export class Client {
  readonly known = new Map<string, Known>();
  /** Null if the client has none. Requests may overlap here, so each continues from the token it was sent with. */
  session: Session | null;

  constructor(hasSession: boolean) {
    this.session = hasSession ? { token: "new", seen: new Map() } : null;
  }
}

/** The session after a response with this token. */
export function sessionAfter(
  before: Session,
  token: string,
  key: string,
  shown: Iterable<number>,
): Session {
  const seen = new Map(before.seen);
  seen.set(key, new Set([...(before.seen.get(key) ?? []), ...shown]));
  return { token, seen };
}
