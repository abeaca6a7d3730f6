/** The values that better-auth reads and writes back, and how a write joins what others have stored meanwhile. */
import { type Fields, isFields, isSame, mergeFields } from "../keyspace/merge.ts";

/** The starts of better-auth's keys: a user's sessions, the time before which all are revoked, and one-time tokens. */
export const LIST_PREFIX = "active-sessions-";
export const REVOCATION_PREFIX = "revoked-sessions-before-";
export const VERIFICATION_PREFIX = "verification:";

/** An entry of a user's list. */
export interface Listed {
  readonly token: string;
  /** In ms since 1970. */
  readonly expiresAt: number;
}

/** The value under a session's token. */
export interface Session {
  readonly session: Fields;
  /** A copy of the user's row. Without it, better-auth reads the row from its database. */
  readonly user?: Fields | null | undefined;
  /** Set when the adapter drops `user` as copies conflict: their latest `updatedAt`, in ms since 1970. */
  readonly userInDoubtAt?: number | undefined;
}

/** `updatedAt` comes from the clock of an application server, before its update. Closer times do not tell the order. */
const ORDER_MARGIN_MS = 1_000;
/** Of two overlapping renewals whose expiries are closer than this, the second is dropped. */
const RENEWALS_APART_MS_MIN = 60_000;

export function fieldsIn(text: string | undefined): Fields | undefined {
  const value = parse(text);
  return isFields(value) ? value : undefined;
}

export function sessionIn(key: string, text: string | undefined): Session | undefined {
  const value = fieldsIn(text);
  const session = value?.["session"];
  if (!isFields(session) || !(value?.["user"] || session["token"] === key)) return undefined;
  return { ...value, session };
}

export function listIn(text: string | undefined): readonly Listed[] | undefined {
  const value = parse(text);
  const isListed = (entry: Partial<Listed> | null): boolean =>
    typeof entry?.token === "string" && typeof entry.expiresAt === "number";
  return Array.isArray(value) && value.every(isListed) ? value : undefined;
}

function parse(text: string | undefined): unknown {
  try {
    return JSON.parse(text ?? "null");
  } catch {
    return undefined;
  }
}

/** Each token that has not expired, with its latest expiry, soonest first. */
export function liveEntries(entries: readonly Listed[], nowMs: number): Listed[] {
  const sorted = entries.toSorted((one, other) => one.expiresAt - other.expiresAt);
  const latest = new Map(sorted.map((entry) => [entry.token, entry]));
  return sorted.filter((entry) => entry.expiresAt > nowMs && latest.get(entry.token) === entry);
}

/** `base` is what the writer has read, if that is known. */
export function mergeSessions(base: Session | undefined, mine: Session, stored: Session): Session {
  const { user: _user, userInDoubtAt: _userInDoubtAt, ...others } = mine;
  return {
    ...others,
    session: mergeFields(
      (base ?? stored).session,
      withoutRepeat(base, mine, stored),
      stored.session,
    ),
    ...mergeUsers(base, mine, stored),
  };
}

/** A page's many requests all make the daily renewal. The first one is enough, and the others then need no write. */
function withoutRepeat(base: Session | undefined, mine: Session, stored: Session): Fields {
  const { expiresAt, updatedAt } = stored.session;
  const apartMs = Date.parse(String(mine.session["expiresAt"])) - Date.parse(String(expiresAt));
  const isRenewed = base !== undefined && base.session["expiresAt"] !== expiresAt;
  if (!(isRenewed && Math.abs(apartMs) < RENEWALS_APART_MS_MIN)) return mine.session;
  return { ...mine.session, expiresAt, updatedAt };
}

/** Keeps a copy only if it is surely the newer one, because the other may hold a role that has been taken away. */
function mergeUsers(
  base: Session | undefined,
  { user }: Session,
  stored: Session,
): Omit<Session, "session"> {
  const storedAt = stored.user ? updatedAtOf(stored.user) : stored.userInDoubtAt;
  if (!user || isSame(user, base?.user) || isSame(user, stored.user))
    return stored.user ? { user: stored.user } : { userInDoubtAt: storedAt };
  const updatedAt = updatedAtOf(user);
  if (updatedAt > (storedAt ?? Date.now()) + ORDER_MARGIN_MS) return { user };
  return { userInDoubtAt: Math.max(updatedAt, storedAt ?? updatedAt) };
}

function updatedAtOf(user: Fields): number {
  return Date.parse(String(user["updatedAt"])) || Date.now();
}

/** Whether both are states of one token, and not two tokens that were issued under one identifier. */
export function isSameVerification(one: Fields, other: Fields): boolean {
  if (one["createdAt"] === undefined) return false;
  return one["createdAt"] === other["createdAt"] && one["id"] === other["id"];
}
