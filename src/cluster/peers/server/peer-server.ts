/**
 * The receiving side of the peer protocol. It authenticates and decodes a request, dispatches each message to its
 * handler, and responds to all of them in order. No input makes it throw or respond with 500.
 */

import { assert } from "../../../core/base/assert.ts";
import type { ClusterId, NodeId } from "../../../core/base/ids.ts";
import { CLOCK_GAP_PERCENT, MESSAGE_AGE_PERCENT } from "../../../core/base/limits.ts";
import { DiskFullError } from "../../../env/disk.ts";
import type { DeadlineEnv } from "../../../env/env.ts";
import type { DurabilityBarrier } from "../../../env/meta-store.ts";
import type {
  PeerHandler,
  PeerReply,
  PeerRequestFilter,
  PeerResponse,
} from "../../../env/transport.ts";
import type { Keyring } from "../auth/keyring.ts";
import { LogLimiter } from "../auth/log-limiter.ts";
import { EXPIRED_STATUS, HELLO_PATH, MESSAGES_PATH, STREAM_PATH } from "../auth/peer-auth.ts";
import { type Origin, PeerAuthenticator, unsigned } from "../auth/peer-authenticator.ts";
import { NO_WAIT, wouldWait } from "../queues/read-bypass.ts";
import {
  type MessageContext,
  type MessageHandler,
  type MessageHandlers,
  type MessageKind,
  PeerError,
  refusalWhenFull,
  type WireFields,
} from "../wire/peer-channel.ts";
import {
  type DecodedRequest,
  decodeRequest,
  encodeResponse,
  UnsupportedVersionError,
} from "../wire/peer-codec.ts";
import { withBarrier } from "./durable-response.ts";
import { PeerResponses } from "./peer-responses.ts";
import { type Respond, ServedStream } from "./served-stream.ts";

/** Messages being handled, over all peers. Further ones get `overloaded`, except reads that need not wait. */
const IN_FLIGHT_MAX = 16_384;
/** Any other kind may always have this many, so that messages which wait for the disk shut out no scan or piece. */
const RESERVED_PER_KIND = 1_024;

export interface PeerServerOptions {
  readonly env: DeadlineEnv;
  readonly self: NodeId;
  /** Undefined until this node has created or joined a cluster. */
  readonly clusterId: () => ClusterId | undefined;
  readonly keyring: Keyring;
  readonly handlers: MessageHandlers;
  /** D: see MESSAGE_LIFE_MS. */
  readonly messageLifeMs: number;
  /** See MessageKind.skipsBarrier. */
  readonly barrier?: DurabilityBarrier;
  /** The error for a message that must not be exchanged with this node, or null. See VersionGate. */
  readonly refusalOf?: (node: NodeId, kind: MessageKind) => PeerError | null;
  /** Called when a message is refused because the disk is full. */
  readonly onDiskFull: () => void;
}

export interface PeerReceiver {
  readonly admit: PeerRequestFilter;
  readonly handle: PeerHandler;
}

export function createPeerServer(options: PeerServerOptions): PeerReceiver {
  const server = new PeerServer(options);
  return {
    admit: (head) => server.admit(head.path, head.auth, head.bodyBytes),
    handle: (request) => server.handle(request.path, request.auth, request.body),
  };
}

class PeerServer {
  readonly #options: PeerServerOptions;
  readonly #authenticator: PeerAuthenticator;
  readonly #handlers = new Map<number, MessageHandlers[number]>();
  readonly #logLimiter: LogLimiter;
  #inFlight = 0;
  readonly #inFlightByKind: Uint32Array;

  constructor(options: PeerServerOptions) {
    this.#options = options;
    const { env, keyring, self, handlers, barrier } = options;
    const { crypto, random, clock, logger } = env;
    this.#authenticator = new PeerAuthenticator({ crypto, random, clock, logger, keyring, self });
    this.#logLimiter = new LogLimiter(clock);
    this.#handlers.set(NO_WAIT.id, [NO_WAIT, (fields, context) => this.#noWait(fields, context)]);
    for (const [kind, handler] of handlers) {
      assert(!this.#handlers.has(kind.id), `two handlers for peer message ${kind.id}`);
      const waits = barrier !== undefined && kind.skipsBarrier !== "both";
      this.#handlers.set(kind.id, [kind, waits ? withBarrier(handler, barrier) : handler]);
    }
    this.#inFlightByKind = new Uint32Array(Math.max(...this.#handlers.keys()) + 1);
  }

  admit(path: string, auth: string, bodyBytes: number): PeerResponse | null {
    if (path === MESSAGES_PATH) return this.#authenticator.expect(auth, bodyBytes);
    if (path !== HELLO_PATH && path !== STREAM_PATH) return unsigned(404);
    return bodyBytes === 0 ? null : unsigned(400);
  }

  handle(path: string, auth: string, body: Uint8Array): Promise<PeerReply> {
    const authenticator = this.#authenticator;
    if (path !== MESSAGES_PATH) {
      const refusal = this.admit(path, auth, body.length);
      if (refusal !== null) return Promise.resolve(refusal);
      return Promise.resolve(path === HELLO_PATH ? authenticator.hello(auth) : this.#upgrade(auth));
    }
    const admitted = authenticator.admit(auth, body);
    if ("status" in admitted) return Promise.resolve(admitted);
    return new Promise((resolve) =>
      this.#serve(admitted, body, (status, response) =>
        resolve(authenticator.respond(admitted, status, response)),
      ),
    );
  }

  #upgrade(upgrade: string): PeerReply {
    const admitted = this.#authenticator.upgrade(upgrade);
    if ("status" in admitted) return admitted;
    const { auth, framer, admit, onForged } = admitted;
    const serve = (beganMs: number, body: Uint8Array, respond: Respond): void =>
      this.#serve(admit(beganMs), body, respond);
    return {
      ...unsigned(101),
      auth,
      isCallerProven: true,
      accept: (socket) => new ServedStream({ socket, framer, serve, onForged }),
    };
  }

  /** Serves an authenticated request, whether it came by HTTP or in a frame. */
  #serve(origin: Origin, body: Uint8Array, respond: Respond): void {
    const agePercent = (100 * origin.ageMs) / this.#options.messageLifeMs;
    // A caller's time far ahead means that this node was paused, so all ages in this session are wrong.
    if (agePercent > MESSAGE_AGE_PERCENT || agePercent < -CLOCK_GAP_PERCENT) {
      this.#refuseLate(origin, respond);
      return;
    }
    let request: DecodedRequest;
    try {
      request = decodeRequest(body);
    } catch (error) {
      this.#refuseUnreadable(origin, error, respond);
      return;
    }
    const own = this.#options.clusterId();
    // A node that has not joined yet belongs to no cluster. It may talk to any.
    if (own !== undefined && request.clusterId !== "" && request.clusterId !== own) {
      this.#refuseCluster(origin, request.clusterId, own, respond);
    } else this.#run(origin, request.flat, respond);
  }

  /** Starts all handlers without waiting for each other. Responds at once if all of them are synchronous. */
  #run(origin: Origin, request: WireFields, respond: Respond): void {
    const messages = request.length / 3;
    const responses = new PeerResponses(messages);
    const { env, messageLifeMs } = this.#options;
    const diesMs = env.clock.monotonicMs() - Math.max(0, origin.ageMs) + messageLifeMs;
    const whenEncoded = (act: () => void): void => void responses.whenEncoded.push(act);
    for (let index = 0; index < messages; index++) {
      const kind = request[3 * index] as number;
      const timeoutMs = request[3 * index + 1] as number;
      const fields = request[3 * index + 2] as WireFields;
      const context = { from: origin.from, timeoutMs, diesMs, ageMs: origin.ageMs, whenEncoded };
      this.#start(responses, index, kind, fields, context);
    }
    if (responses.missing === 0) this.#respond(origin, responses, respond);
    else responses.onComplete = () => this.#respond(origin, responses, respond);
  }

  #start(
    responses: PeerResponses,
    index: number,
    id: number,
    fields: WireFields,
    context: MessageContext,
  ): void {
    const [kind, handler] = this.#handlers.get(id) ?? [];
    if (kind === undefined || handler === undefined) {
      responses.refuse(index, "unknown_kind", `This node knows no messages of kind ${id}`);
      return;
    }
    const refusal = this.#options.refusalOf?.(context.from, kind) ?? null;
    if (refusal !== null) {
      responses.refuse(index, refusal.code, refusal.message);
      return;
    }
    if (context.timeoutMs === 0) {
      responses.refuse(index, "expired", "The message had expired when it arrived");
      return;
    }
    const isFull = this.#inFlight >= IN_FLIGHT_MAX;
    const mustNotWait = isFull && kind.isRead?.(fields) === true;
    if (isFull && !mustNotWait && (this.#inFlightByKind[id] ?? 0) >= RESERVED_PER_KIND) {
      responses.refuse(index, "overloaded", "This node is handling too many messages");
      return;
    }
    try {
      const response = mustNotWait
        ? withoutWaiting(handler, fields, context)
        : handler(fields, context);
      if (!(response instanceof Promise)) {
        responses.set(index, response);
        return;
      }
      this.#count(id, 1);
      response.then(
        (value) => {
          this.#count(id, -1);
          responses.set(index, value);
        },
        (error: unknown) => {
          this.#count(id, -1);
          this.#refuseWith(responses, index, kind, context, error);
        },
      );
    } catch (error) {
      this.#refuseWith(responses, index, kind, context, error);
    }
  }

  #count(id: number, change: number): void {
    this.#inFlight += change;
    this.#inFlightByKind[id] = (this.#inFlightByKind[id] ?? 0) + change;
  }

  /** @throws PeerError */
  #noWait(request: WireFields, context: MessageContext): WireFields {
    const { kind: id, fields } = NO_WAIT.request.decode(request);
    const [kind, handler] = this.#handlers.get(id) ?? [];
    if (handler === undefined || kind?.isRead?.(fields) !== true) {
      throw new PeerError("refused", "unknown_kind", `This node knows no such read of kind ${id}`);
    }
    return withoutWaiting(handler, fields, context);
  }

  #refuseWith(
    responses: PeerResponses,
    index: number,
    kind: MessageKind,
    context: MessageContext,
    fault: unknown,
  ): void {
    const isFull = fault instanceof DiskFullError;
    if (isFull && !fault.isCounted) this.#options.onDiskFull();
    const error = isFull ? refusalWhenFull(kind, fault) : fault;
    if (error instanceof PeerError && error.outcome === "refused") {
      responses.refuse(index, error.code, error.message, error.detail);
      return;
    }
    const { logger } = this.#options.env;
    logger.error("peer-handler-failed", {
      kind: kind.id,
      from: context.from,
      error: describe(error),
    });
    responses.refuse(index, "internal", "The handler failed; the log of the peer says why");
  }

  #respond(origin: Origin, responses: PeerResponses, respond: Respond): void {
    if (responses.areExpired) {
      this.#refuseLate(origin, respond);
      return;
    }
    let body: Uint8Array;
    responses.fit();
    try {
      body = encodeResponse(responses.flat);
    } catch (error) {
      // Some handler returned an unencodable value, which is a bug. The error does not say which one.
      this.#options.env.logger.error("peer-answer-unencodable", { error: describe(error) });
      for (let index = 0; index < responses.count; index++) {
        responses.refuse(index, "internal", "A response could not be encoded");
      }
      body = encodeResponse(responses.flat);
    }
    for (const act of responses.whenEncoded) act();
    respond(200, body);
  }

  /** Refuses the whole request, with a signature. The sender knows the secret, so it has another version or a bug. */
  #refuseUnreadable(origin: Origin, error: unknown, respond: Respond): void {
    const code = error instanceof UnsupportedVersionError ? "unsupported_version" : "bad_message";
    if (this.#logLimiter.allow(origin.from)) {
      this.#options.env.logger.warn("peer-message-unreadable", {
        peer: origin.from,
        error: describe(error),
      });
    }
    refuseAll(respond, 400, code, error instanceof Error ? error.message : "");
  }

  /**
   * Refuses a request that is too old: it could resurrect a key whose tombstone was reaped since. Alternatively this
   * node's clock jumped and the whole session looks older than it is, so the caller opens a new session.
   */
  #refuseLate(origin: Origin, respond: Respond): void {
    if (this.#logLimiter.allow(origin.from)) {
      const ageMs = Math.round(origin.ageMs);
      this.#options.env.logger.warn("peer-message-late", { peer: origin.from, ageMs });
    }
    refuseAll(respond, EXPIRED_STATUS, "expired", "The message is too old");
  }

  #refuseCluster(origin: Origin, theirs: string, own: string, respond: Respond): void {
    if (this.#logLimiter.allow(origin.from)) {
      this.#options.env.logger.warn("peer-of-another-cluster", {
        peer: origin.from,
        theirs: theirs.slice(0, 32),
        own,
      });
    }
    refuseAll(respond, 421, "wrong_cluster", `This node belongs to cluster ${own}`);
  }
}

/** @throws PeerError */
function withoutWaiting(
  read: MessageHandler,
  fields: WireFields,
  context: MessageContext,
): WireFields {
  const response = read(fields, { ...context, mustNotWait: true });
  if (!(response instanceof Promise)) return response;
  // It waits for something other than the disk, such as a layout. A read may be abandoned.
  response.catch(() => undefined);
  throw wouldWait();
}

function refuseAll(respond: Respond, status: number, code: string, message: string): void {
  const responses = new PeerResponses(1);
  responses.refuse(0, code, message);
  respond(status, encodeResponse(responses.flat));
}

function describe(error: unknown): string {
  const text = error instanceof Error ? (error.stack ?? String(error)) : String(error);
  return text.slice(0, 2_000);
}
