/** The caller's side of peer authentication: it sends hellos, signs requests and verifies every response's MAC. */
import { base64UrlEncode } from "../../../core/base/bytes.ts";
import type { NodeId } from "../../../core/base/ids.ts";
import type { MachineClock } from "../../../env/clock.ts";
import type { Crypto } from "../../../env/crypto.ts";
import type { Random } from "../../../env/random.ts";
import type { PeerResponse } from "../../../env/transport.ts";
import { Framer } from "../wire/frames.ts";
import type { Keyring } from "./keyring.ts";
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
  refusalContext,
  requestContext,
  responseContext,
  type SessionKeys,
  sealHeader,
  upgradeContext,
  upgradeResponseContext,
} from "./peer-auth.ts";

/** What the caller and all its sessions share. */
export interface CallerIdentity {
  /** Stops while the machine sleeps, so messages may look older than they are, but never younger. */
  readonly clock: MachineClock;
  readonly crypto: Crypto;
  readonly random: Random;
  readonly keyring: Keyring;
  readonly self: NodeId;
}

export interface Hello {
  /** The `gyre-auth` header of the request to HELLO_PATH, whose body is empty. */
  readonly auth: string;
  readonly keyId: string;
  readonly nonce: Uint8Array;
  /** Null if the node at the address is not known yet. */
  readonly target: NodeId | null;
}

/** Signs with the keyring's first secret. */
export function makeHello(identity: CallerIdentity, target: NodeId | null): Hello {
  const { keyId, key } = identity.keyring.active("peer-request");
  const nonce = identity.random.bytes(NONCE_BYTES);
  const header = joinFields("h1", keyId, identity.self, target ?? "", base64UrlEncode(nonce));
  const auth = sealHeader(identity.crypto, key, helloContext(), header);
  return { auth, keyId, nonce, target };
}

/** Returns the new session, `wrong_node` if another node responded, or undefined if the response is not authentic. */
export function readHelloResponse(
  identity: CallerIdentity,
  hello: Hello,
  response: PeerResponse,
): CallerSession | "wrong_node" | undefined {
  const { crypto, keyring } = identity;
  const key = keyring.find("peer-response", hello.keyId)?.key;
  if (key === undefined) return undefined;
  if (response.auth.startsWith("x1.")) {
    const context = refusalContext(HELLO_PATH, response.status, hello.auth);
    const refusal = openHeader(crypto, key, context, response.auth);
    return refusal?.endsWith(".wrong_node") === true ? "wrong_node" : undefined;
  }
  const header = openHeader(crypto, key, helloResponseContext(hello.auth), response.auth);
  const [kind, node = "", nonceText = "", sessionId = "", ...rest] = header?.split(".") ?? [];
  if (kind !== "a1" || rest.length > 0 || response.status !== 200) return undefined;
  const targetNonce = decodeBase64Url(nonceText);
  const target = nodeIdOf(node);
  if (targetNonce?.length !== NONCE_BYTES || target === undefined) return undefined;
  if (hello.target !== null && hello.target !== target) return "wrong_node";
  const keys = deriveSessionKeys(crypto, keyring, {
    keyId: hello.keyId,
    source: identity.self,
    target,
    sessionId,
    sourceNonce: hello.nonce,
    targetNonce,
  });
  if (keys === undefined) return undefined;
  return new CallerSession(identity, target, hello.keyId, sessionId, keys);
}

/** Send it at once and never keep it: its age is relative to the session. */
export interface SignedRequest {
  readonly auth: string;
  readonly sequence: number;
}

/**
 * `response`: signed by the peer for this request. `rehello`: the peer signed that it does not know the session, and so
 * did not execute the request. `forged`: not signed with the secret; the request may have been executed.
 */
export type ResponseVerdict = "response" | "rehello" | "forged";

export class CallerSession {
  readonly peer: NodeId;
  /** Local monotonic time at which the hello response arrived. */
  readonly openedMs: number;
  readonly #clock: MachineClock;
  readonly #crypto: Crypto;
  readonly #random: Random;
  readonly #keys: SessionKeys;
  readonly #refusalKey: Uint8Array | undefined;
  readonly #sessionId: string;
  readonly #prefix: string;
  #sequence = 0;

  constructor(
    identity: CallerIdentity,
    peer: NodeId,
    keyId: string,
    sessionId: string,
    keys: SessionKeys,
  ) {
    this.peer = peer;
    this.#clock = identity.clock;
    this.openedMs = identity.clock.monotonicMs();
    this.#crypto = identity.crypto;
    this.#random = identity.random;
    this.#keys = keys;
    this.#refusalKey = identity.keyring.find("peer-response", keyId)?.key;
    this.#sessionId = sessionId;
    this.#prefix = joinFields("q1", keyId, identity.self, peer, sessionId);
  }

  /** The session time at which a message of this age began. */
  beganMs(ageMs: number): number {
    return Math.floor(this.#clock.monotonicMs() - ageMs - this.openedMs);
  }

  /** `ageMs` is the age of the oldest message in the body. */
  sign(body: Uint8Array, ageMs: number): SignedRequest {
    const sequence = ++this.#sequence;
    const header = joinFields(
      this.#prefix,
      String(sequence),
      String(this.beganMs(ageMs)),
      bodyDigest(this.#crypto, body),
    );
    const context = requestContext(MESSAGES_PATH, body.length);
    return { auth: sealHeader(this.#crypto, this.#keys.request, context, header), sequence };
  }

  verify(request: SignedRequest, response: PeerResponse): ResponseVerdict {
    if (response.auth.startsWith("x1.")) return this.#verifyRefusal(request, response);
    const { status, body } = response;
    const context = responseContext(this.#sessionId, request.sequence, status, body.length);
    const header = openHeader(this.#crypto, this.#keys.response, context, response.auth);
    if (header === undefined) return "forged";
    return header === joinFields("r1", bodyDigest(this.#crypto, body)) ? "response" : "forged";
  }

  /** The `gyre-auth` header of a request to STREAM_PATH, whose body is empty. */
  signUpgrade(): string {
    const nonce = base64UrlEncode(this.#random.bytes(NONCE_BYTES));
    const header = joinFields("u1", this.#sessionId, String(++this.#sequence), nonce);
    return sealHeader(this.#crypto, this.#keys.request, upgradeContext(), header);
  }

  /** Takes the headers of an upgrade and its response. Undefined if the response is not authentic. */
  verifyUpgrade(upgrade: string, response: string): Framer | undefined {
    const context = upgradeResponseContext(upgrade);
    const header = openHeader(this.#crypto, this.#keys.response, context, response);
    if (header === undefined) return undefined;
    const keys = deriveStreamKeys(this.#crypto, this.#keys, upgrade, response);
    return new Framer(this.#crypto, keys.request, keys.response);
  }

  #verifyRefusal(request: SignedRequest, response: PeerResponse): ResponseVerdict {
    if (this.#refusalKey === undefined) return "forged";
    const context = refusalContext(MESSAGES_PATH, response.status, request.auth);
    const header = openHeader(this.#crypto, this.#refusalKey, context, response.auth);
    // Check the peer's id: a reflected request would get a valid refusal from its own sender.
    return header === joinFields("x1", this.peer, "rehello") ? "rehello" : "forged";
  }
}
