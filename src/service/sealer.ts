/**
 * Seals the state that clients hand back: causal contexts, cursors and sessions. All three are authenticated. A forged
 * context would delete data, a forged cursor would read outside its range, and a forged session would make keys
 * unreadable and clocks jump. docs/internals/protocol/tokens.md has a worked example:
 *
 *     token   = base64url( version 1 byte | key id 6 bytes | payload | MAC 16 bytes )
 *     MAC     = first half of HMAC-SHA-256( key of that purpose, version | key id | binding | payload )
 *
 * The binding is the key or range that the token is valid for. It is not in the token: the next request supplies it.
 */
import type { KeyPurpose, NamedKey } from "../cluster/peers/auth/keyring.ts";
import {
  base64UrlDecode,
  base64UrlEncode,
  byteString,
  bytesToHex,
  concatBytes,
  hexToBytes,
} from "../core/base/bytes.ts";
import type { ActorId } from "../core/base/ids.ts";
import type { Key } from "../core/base/key.ts";
import type { KeyRange } from "../core/base/key-range.ts";
import { TOKEN_BYTES_MAX, TOKEN_ENTRIES_MAX } from "../core/base/limits.ts";
import { orNull } from "../core/base/or-null.ts";
import { Memo } from "../core/collections/memo.ts";
import { ByteReader } from "../core/encoding/byte-reader.ts";
import { ByteWriter } from "../core/encoding/byte-writer.ts";
import { validateContext } from "../core/records/context.ts";
import { newestStamp } from "../core/records/record.ts";
import type { Session, SessionTime } from "../core/records/session.ts";
import { decodeSession, encodeSession } from "../core/records/session-codec.ts";
import type { CausalRecord, Context, Dot, Stamp } from "../core/records/version.ts";
import type { Env } from "../env/env.ts";
import { Refusal } from "./refusal.ts";

export interface TokenKeys {
  active(purpose: KeyPurpose): NamedKey;
  find(purpose: KeyPurpose, keyId: string): NamedKey | undefined;
}

export interface ContextValue {
  readonly entries: Context;
  readonly newestStamp: Stamp;
}

/** The listing that a cursor continues. */
export interface CursorRange extends KeyRange {
  readonly reverse: boolean;
}

const VERSION = 1;
const KEY_ID_BYTES = 6;
const HEAD_BYTES = 1 + KEY_ID_BYTES;
const MAC_BYTES = 16;
/** Length of the longest token in base64. */
const TOKEN_CHARS_MAX = Math.ceil((TOKEN_BYTES_MAX * 4) / 3);
/** A session spans keys and namespaces, and grants no right to any of them. */
const NO_BINDING = new Uint8Array(0);
/** Long enough for a person to page through a list, short enough to retire signing keys. */
export const CURSOR_LIFE_MS = 3_600_000;
/** The expiry of a cursor issued by a node whose clock is unconfirmed. */
const END_UNKNOWN = 0;

export class Sealer {
  readonly #env: Env;
  readonly #keys: TokenKeys;
  readonly #confirmedWallMs: () => number | null;
  /** Records are immutable and hot ones live long, so their tokens are cached. */
  readonly #ofRecord = new Memo<CausalRecord, { readonly keyId: string; readonly token: string }>();
  readonly #heads = new WeakMap<NamedKey, Uint8Array>();

  constructor(env: Env, keys: TokenKeys, confirmedWallMs: () => number | null) {
    this.#env = env;
    this.#keys = keys;
    this.#confirmedWallMs = confirmedWallMs;
  }

  /** Seals a record's context and newest stamp. */
  ofRecord(key: Key, record: CausalRecord): string {
    const known = this.#ofRecord.get(record);
    if (known !== undefined && known.keyId === key.id) return known.token;
    const value = { entries: record.context, newestStamp: newestStamp(record) };
    const dots = record.siblings.map((sibling) => sibling.dot);
    const token = this.ofContext(key, value, dots);
    this.#ofRecord.set(record, { keyId: key.id, token });
    return token;
  }

  /**
   * With too many entries the token covers only part of the context. That is safe: a write with it replaces less. The
   * entries that cover `dots` are kept first, so that such a write still replaces those siblings.
   */
  ofContext(key: Key, value: ContextValue, dots: readonly Dot[] = []): string {
    const entries = someEntries(value.entries, dots, TOKEN_ENTRIES_MAX);
    return this.#seal("context", contextBinding(key), contextPayload(entries, value.newestStamp));
  }

  /** @throws Refusal invalid_context unless this cluster issued the token for this key. */
  readContext(key: Key, token: string): ContextValue {
    const value = this.#open("context", contextBinding(key), token, readContextPayload);
    if (value !== null) return value;
    throw new Refusal(
      "invalid_context",
      "Cannot read the causal context: pass it unchanged from a response for this same key, or omit it for a blind write",
    );
  }

  /** Seals a cursor that continues after `lastKey`, or before it in reverse. */
  ofCursor(range: CursorRange, lastKey: Uint8Array): string {
    const payload = new ByteWriter(16 + lastKey.length);
    const nowMs = this.#confirmedWallMs();
    payload.varint(nowMs === null ? END_UNKNOWN : Math.ceil(nowMs + CURSOR_LIFE_MS));
    payload.bytes(lastKey);
    return this.#seal("cursor", cursorBinding(range), payload.finish());
  }

  /** Returns the last key of the previous page. @throws Refusal invalid_cursor */
  readCursor(range: CursorRange, token: string): Uint8Array {
    const cursor = this.#open("cursor", cursorBinding(range), token, readCursorPayload);
    if (cursor === null) {
      throw new Refusal(
        "invalid_cursor",
        "Cannot read the cursor: pass it unchanged from the previous page, with the same prefix, start, end and reverse",
      );
    }
    // Another node may have issued the cursor, so it expires only if both clocks are confirmed.
    const nowMs = this.#confirmedWallMs();
    if (nowMs !== null && cursor.expiresAtMs !== END_UNKNOWN && cursor.expiresAtMs <= nowMs) {
      throw new Refusal(
        "invalid_cursor",
        `The cursor is older than an hour: continue with ${range.reverse ? "end" : "start"}= and the last key that you received`,
      );
    }
    return cursor.lastKey;
  }

  ofSession(session: Session): string {
    return this.#seal("session", NO_BINDING, encodeSession(session, this.#sessionTime()));
  }

  /** A session from an earlier day counts as new. @throws Refusal invalid_session unless this cluster issued it. */
  readSession(token: string): Session {
    const decode = (payload: Uint8Array) => decodeSession(payload, this.#sessionTime());
    const session = this.#open("session", NO_BINDING, token, decode);
    if (session !== null) return session;
    throw new Refusal(
      "invalid_session",
      "Cannot read the session: pass it unchanged from the session's last response, or begin one with the word new",
    );
  }

  /** The clock that stamps session entries. */
  sessionNowMs(): number {
    return Math.floor(this.#env.clock.monotonicMs());
  }

  #sessionTime(): SessionTime {
    const confirmedMs = this.#confirmedWallMs();
    return {
      nowMs: this.sessionNowMs(),
      confirmedMs: confirmedMs === null ? null : Math.floor(confirmedMs),
    };
  }

  #seal(purpose: KeyPurpose, binding: Uint8Array, payload: Uint8Array): string {
    const named = this.#keys.active(purpose);
    const head = this.#headOf(named);
    const mac = this.#env.crypto.hmacSha256(named.key, head, binding, payload);
    // Cut after the copy: a view of the MAC itself would make V8 allocate a buffer for it.
    const tokenBytes = head.length + payload.length + MAC_BYTES;
    return base64UrlEncode(concatBytes(head, payload, mac).subarray(0, tokenBytes));
  }

  /** The version and key id, which all tokens signed with one key share. */
  #headOf(named: NamedKey): Uint8Array {
    const known = this.#heads.get(named);
    if (known !== undefined) return known;
    const head = new Uint8Array(HEAD_BYTES);
    head[0] = VERSION;
    head.set(hexToBytes(named.keyId), 1);
    this.#heads.set(named, head);
    return head;
  }

  /** Null for a forged token, and for an authentic one that cannot be decoded: it is from a future version. */
  #open<T>(
    purpose: KeyPurpose,
    binding: Uint8Array,
    text: string,
    decode: (payload: Uint8Array) => T,
  ): T | null {
    if (text.length > TOKEN_CHARS_MAX) return null;
    const token = orNull(() => base64UrlDecode(text));
    if (token === null || token.length < HEAD_BYTES + MAC_BYTES || token[0] !== VERSION)
      return null;
    const head = token.subarray(0, HEAD_BYTES);
    const named = this.#keys.find(purpose, bytesToHex(head.subarray(1)));
    if (named === undefined) return null;
    const { crypto } = this.#env;
    const payload = token.subarray(HEAD_BYTES, -MAC_BYTES);
    const mac = crypto.hmacSha256(named.key, head, binding, payload).subarray(0, MAC_BYTES);
    return crypto.equal(mac, token.subarray(-MAC_BYTES)) ? orNull(() => decode(payload)) : null;
  }
}

function someEntries(entries: Context, dots: readonly Dot[], limit: number): Context {
  if (entries.length <= limit) return entries;
  const covers = (entry: Dot): boolean =>
    dots.some((dot) => dot.actor === entry.actor && dot.epoch === entry.epoch);
  const needed = entries.filter(covers).slice(0, limit);
  const others = entries.filter((entry) => !covers(entry)).slice(0, limit - needed.length);
  // Filter the original again to keep the canonical order.
  const kept = new Set([...needed, ...others]);
  return entries.filter((entry) => kept.has(entry));
}

function contextBinding(key: Key): Uint8Array {
  const binding = new ByteWriter(8 + key.bytes.length);
  binding.u32(key.namespace);
  binding.varint(key.bytes.length);
  binding.bytes(key.bytes);
  return binding.finish();
}

/** stamp | actor count | for each: 16 bytes | epoch count | for each: epoch, counter. All numbers are varints. */
function contextPayload(entries: Context, stamp: Stamp): Uint8Array {
  const payload = new ByteWriter(16 + entries.length * 25);
  payload.varint(stamp);
  // A context is sorted, so the columns of an actor are adjacent.
  const actors: [Dot, ...Dot[]][] = [];
  for (const entry of entries) {
    const columns = actors.at(-1);
    if (columns?.[0].actor === entry.actor) columns.push(entry);
    else actors.push([entry]);
  }
  payload.varint(actors.length);
  for (const columns of actors) {
    payload.byteString(columns[0].actor);
    payload.varint(columns.length);
    for (const column of columns) {
      payload.varint(column.epoch);
      payload.varint(column.counter);
    }
  }
  return payload.finish();
}

function readContextPayload(payload: Uint8Array): ContextValue {
  const reader = new ByteReader(payload);
  const stamp = reader.varint();
  const entries: Dot[] = [];
  for (let actors = reader.varint(TOKEN_ENTRIES_MAX); actors > 0; actors--) {
    const actor = byteString(reader.bytes(16)) as ActorId;
    for (let columns = reader.varint(TOKEN_ENTRIES_MAX); columns > 0; columns--) {
      entries.push({ actor, epoch: reader.varint(), counter: reader.varint() });
    }
  }
  reader.expectEnd();
  validateContext(entries);
  return { entries, newestStamp: stamp };
}

function cursorBinding(range: CursorRange): Uint8Array {
  const end = range.end ?? new Uint8Array(0);
  const binding = new ByteWriter(16 + range.start.length + end.length);
  binding.u32(range.namespace);
  binding.u8((range.reverse ? 1 : 0) | (range.end === null ? 2 : 0));
  binding.varint(range.start.length);
  binding.bytes(range.start);
  binding.varint(end.length);
  binding.bytes(end);
  return binding.finish();
}

function readCursorPayload(payload: Uint8Array): { expiresAtMs: number; lastKey: Uint8Array } {
  const reader = new ByteReader(payload);
  return { expiresAtMs: reader.varint(), lastKey: reader.bytes(reader.remaining) };
}
