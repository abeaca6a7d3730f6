/**
 * The receiver's side of peer authentication: it handles hellos, admits each signed request once, and signs responses.
 * A sender without the secret cannot make its state grow.
 */
import { base64UrlEncode } from "../../../core/base/bytes.ts";
import type { NodeId } from "../../../core/base/ids.ts";
import type { DeadlineClock } from "../../../env/clock.ts";
import type { Crypto } from "../../../env/crypto.ts";
import type { Logger } from "../../../env/logger.ts";
import type { Random } from "../../../env/random.ts";
import type { PeerReply, PeerResponse } from "../../../env/transport.ts";
import { Framer } from "../wire/frames.ts";
import type { Keyring } from "./keyring.ts";
import { LogLimiter } from "./log-limiter.ts";
import {
  bodyDigest,
  decodeBase64Url,
  deriveSessionKeys,
  deriveStreamKeys,
  HELLO_PATH,
  helloContext,
  helloResponseContext,
  joinFields,
  MESSAGES_PATH,
  NONCE_BYTES,
  nodeIdOf,
  openHeader,
  type RefusalCode,
  refusalContext,
  requestContext,
  responseContext,
  type SessionKeys,
  sealHeader,
  upgradeContext,
  upgradeResponseContext,
} from "./peer-auth.ts";
import { ReplayWindow } from "./replay-window.ts";

/** Sessions in use. Beyond this the least recently used is evicted, and its caller sends a new hello. */
const SESSIONS_MAX = 4_096;
/** Sessions opened but not used yet. Limited separately, so that replayed hellos only evict each other. */
const OPENED_SESSIONS_MAX = 256;
const EMPTY = new Uint8Array(0);

interface Session {
  readonly id: string;
  readonly source: NodeId;
  /** The header prefix of its requests. */
  readonly prefix: string;
  readonly keys: SessionKeys;
  readonly window: ReplayWindow;
  /** Local monotonic time of the first response to the hello. */
  readonly openedMs: number;
  /** The hello that opened it. A replay gets the same response and opens no session. */
  readonly hello: string;
  readonly helloResponse: string;
  lastUse: number;
}

/** A request with a valid header. The body digest and the replay check are still to come. */
interface Proven {
  readonly session: Session;
  readonly fields: readonly string[];
}

/** What authentication tells about a request. */
export interface Origin {
  readonly from: NodeId;
  /** Age of its oldest message. Never an underestimate, apart from clock drift. */
  readonly ageMs: number;
}

export interface Admitted extends Origin {
  readonly session: Session;
  readonly sequence: number;
}

export interface AdmittedUpgrade {
  /** The `gyre-auth` header of the response. */
  readonly auth: string;
  readonly framer: Framer;
  /** Call for each authentic request frame. */
  readonly admit: (beganMs: number) => Origin;
  readonly onForged: () => void;
}

export interface PeerAuthenticatorOptions {
  readonly crypto: Crypto;
  readonly random: Random;
  readonly clock: DeadlineClock;
  readonly logger: Logger;
  readonly keyring: Keyring;
  readonly self: NodeId;
}

export class PeerAuthenticator {
  readonly #options: PeerAuthenticatorOptions;
  readonly #opened = new Map<string, Session>();
  readonly #used = new Map<string, Session>();
  readonly #byHello = new Map<string, Session>();
  readonly #logLimiter: LogLimiter;
  #uses = 0;

  constructor(options: PeerAuthenticatorOptions) {
    this.#options = options;
    this.#logLimiter = new LogLimiter(options.clock);
  }

  /** Handles a hello: 200 with a session, 421 if it is meant for another node, 401 if it is not authentic. */
  hello(auth: string): PeerResponse {
    const { crypto, keyring, self } = this.#options;
    const [kind, keyId = "", source = "", target = "", nonceText = "", ...rest] = auth.split(".");
    const key = keyring.find("peer-request", keyId)?.key;
    if (kind !== "h1" || rest.length !== 1 || key === undefined) return this.#unauthorized(source);
    if (openHeader(crypto, key, helloContext(), auth) === undefined) {
      return this.#unauthorized(source);
    }
    if (target !== "" && target !== self) {
      return this.#refuse(HELLO_PATH, keyId, 421, "wrong_node", auth);
    }
    const sourceNonce = decodeBase64Url(nonceText);
    const from = nodeIdOf(source);
    if (sourceNonce?.length !== NONCE_BYTES || from === undefined) {
      return this.#unauthorized(source);
    }
    const session = this.#byHello.get(auth) ?? this.#open(auth, keyId, from, sourceNonce);
    return { status: 200, auth: session.helloResponse, body: EMPTY };
  }

  /**
   * Checks a request head. Returns a refusal, or null if the body is worth reading. Reserves the sequence number, so
   * that a replayed head is refused and the body is admitted however late it arrives.
   */
  expect(auth: string, bodyBytes: number): PeerResponse | null {
    const proven = this.#prove(auth, bodyBytes);
    if ("status" in proven) return proven;
    const sequence = Number(proven.fields[5]);
    const isExpected = Number.isSafeInteger(sequence) && sequence >= 1;
    return isExpected && proven.session.window.reserve(sequence) ? null : unsigned(401);
  }

  /** Verifies that a peer signed the header for a body of this length, or returns the refusal. */
  #prove(auth: string, bodyBytes: number): Proven | PeerResponse {
    const fields = auth.split(".");
    const [kind, , source = "", , sessionId = ""] = fields;
    if (kind !== "q1" || fields.length !== 9) return this.#unauthorized("");
    const session = this.#used.get(sessionId) ?? this.#opened.get(sessionId);
    if (session === undefined) return this.#refuseUnknown(auth, fields);
    if (!auth.startsWith(session.prefix)) return this.#unauthorized(source);
    const context = requestContext(MESSAGES_PATH, bodyBytes);
    if (openHeader(this.#options.crypto, session.keys.request, context, auth) === undefined) {
      return this.#unauthorized(source);
    }
    return { session, fields };
  }

  /** Authenticates a request, or returns the refusal. */
  admit(auth: string, body: Uint8Array): Admitted | PeerResponse {
    const { crypto } = this.#options;
    const proven = this.#prove(auth, body.length);
    if ("status" in proven) return proven;
    const { session, fields } = proven;
    const [, , source = "", , , sequenceText = "", beganText, digest] = fields;
    if (bodyDigest(crypto, body) !== digest) return this.#unauthorized(source);
    const sequence = Number(sequenceText);
    if (!Number.isSafeInteger(sequence) || sequence < 1) return this.#unauthorized(source);
    const beganMs = Number(beganText);
    if (!Number.isSafeInteger(beganMs)) return this.#unauthorized(source);
    // Unsigned: a signed refusal would mean "not executed", but the first copy of this request may be running.
    if (!session.window.take(sequence)) return unsigned(401);
    this.#use(session);
    return { from: session.source, session, sequence, ageMs: this.#ageMs(session, beganMs) };
  }

  /** The caller counts from when it received the hello response, so this is an upper bound. */
  #ageMs(session: Session, beganMs: number): number {
    return this.#options.clock.monotonicMs() - session.openedMs - beganMs;
  }

  /** Authenticates a request for a stream, or returns the refusal. It uses up a sequence number like any request. */
  upgrade(upgrade: string): AdmittedUpgrade | PeerResponse {
    const { crypto, random } = this.#options;
    const [kind, sessionId = "", sequenceText, ...rest] = upgrade.split(".");
    if (kind !== "u1" || rest.length !== 2) return this.#unauthorized("");
    const session = this.#used.get(sessionId) ?? this.#opened.get(sessionId);
    // This node has restarted. The caller's next request finds that out.
    if (session === undefined) return unsigned(401);
    if (openHeader(crypto, session.keys.request, upgradeContext(), upgrade) === undefined) {
      return this.#unauthorized(session.source);
    }
    const sequence = Number(sequenceText);
    const isNew = Number.isSafeInteger(sequence) && sequence >= 1 && session.window.take(sequence);
    if (!isNew) return unsigned(401);
    this.#use(session);
    const header = joinFields("s1", base64UrlEncode(random.bytes(NONCE_BYTES)));
    const auth = sealHeader(crypto, session.keys.response, upgradeResponseContext(upgrade), header);
    const keys = deriveStreamKeys(crypto, session.keys, upgrade, auth);
    return {
      auth,
      framer: new Framer(crypto, keys.response, keys.request),
      admit: (beganMs) => {
        this.#use(session);
        return { from: session.source, ageMs: this.#ageMs(session, beganMs) };
      },
      onForged: () => void this.#unauthorized(session.source),
    };
  }

  /** Signs the response to an admitted request. */
  respond(admitted: Admitted, status: number, body: Uint8Array): PeerReply {
    const { crypto } = this.#options;
    const { session, sequence } = admitted;
    const context = responseContext(session.id, sequence, status, body.length);
    const header = joinFields("r1", bodyDigest(crypto, body));
    const auth = sealHeader(crypto, session.keys.response, context, header);
    return { status, auth, body, isCallerProven: true };
  }

  #open(hello: string, keyId: string, source: NodeId, sourceNonce: Uint8Array): Session {
    const { crypto, random, clock, keyring, self } = this.#options;
    const targetNonce = random.bytes(NONCE_BYTES);
    const id = base64UrlEncode(random.bytes(NONCE_BYTES));
    const keys = deriveSessionKeys(crypto, keyring, {
      keyId,
      source,
      target: self,
      sessionId: id,
      sourceNonce,
      targetNonce,
    });
    const key = keyring.find("peer-response", keyId)?.key;
    // The hello was verified with a key of the same secret.
    if (keys === undefined || key === undefined) throw new Error(`Cannot derive keys of ${keyId}`);
    const header = joinFields("a1", self, base64UrlEncode(targetNonce), id);
    const session: Session = {
      id,
      source,
      prefix: `${joinFields("q1", keyId, source, self, id)}.`,
      keys,
      window: new ReplayWindow(),
      openedMs: clock.monotonicMs(),
      hello,
      helloResponse: sealHeader(crypto, key, helloResponseContext(hello), header),
      lastUse: 0,
    };
    const [oldest] = this.#opened.values();
    if (this.#opened.size >= OPENED_SESSIONS_MAX) this.#end(this.#opened, oldest);
    this.#opened.set(id, session);
    this.#byHello.set(hello, session);
    return session;
  }

  #use(session: Session): void {
    if (session.lastUse === 0) {
      this.#opened.delete(session.id);
      if (this.#used.size >= SESSIONS_MAX) this.#end(this.#used, longestUnused(this.#used));
      this.#used.set(session.id, session);
    }
    session.lastUse = ++this.#uses;
  }

  /** Final: its id and keys came from a nonce that is now forgotten, so its requests can never be valid again. */
  #end(sessions: Map<string, Session>, session: Session | undefined): void {
    if (session === undefined) return;
    sessions.delete(session.id);
    this.#byHello.delete(session.hello);
  }

  #refuseUnknown(auth: string, fields: readonly string[]): PeerResponse {
    const [, keyId = "", source = "", target = ""] = fields;
    if (this.#options.keyring.find("peer-request", keyId) === undefined) {
      return this.#unauthorized(source);
    }
    // Unsigned: this node cannot vouch that the intended node did not execute it.
    if (target !== this.#options.self) return unsigned(421);
    return this.#refuse(MESSAGES_PATH, keyId, 401, "rehello", auth);
  }

  #refuse(
    path: string,
    keyId: string,
    status: number,
    code: RefusalCode,
    request: string,
  ): PeerResponse {
    const { crypto, keyring, self } = this.#options;
    const key = keyring.find("peer-response", keyId)?.key;
    if (key === undefined) return unsigned(401);
    const context = refusalContext(path, status, request);
    const auth = sealHeader(crypto, key, context, joinFields("x1", self, code));
    return { status, auth, body: EMPTY };
  }

  #unauthorized(source: string): PeerResponse {
    if (this.#logLimiter.allow(source)) {
      this.#options.logger.warn("peer-unauthorized", {
        peer: source.slice(0, 32),
        hint: "does it have this cluster's secret?",
      });
    }
    return unsigned(401);
  }
}

export function unsigned(status: number): PeerResponse {
  return { status, auth: "", body: EMPTY };
}

function longestUnused(sessions: Map<string, Session>): Session | undefined {
  let longest: Session | undefined;
  for (const session of sessions.values()) {
    if (longest === undefined || session.lastUse < longest.lastUse) longest = session;
  }
  return longest;
}
