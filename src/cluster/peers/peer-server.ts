/**
 * The receiving side of the peer protocol. It authenticates and decodes a request, dispatches each message to its
 * handler, and responds to all of them in order. No input makes it throw or respond with 500.
 */

import { assert } from "../../core/base/assert.ts";
import type { ClusterId, NodeId } from "../../core/base/ids.ts";
import { CLOCK_GAP_PERCENT, MESSAGE_AGE_PERCENT } from "../../core/base/limits.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { DeadlineEnv } from "../../env/env.ts";
import type { DurabilityBarrier } from "../../env/meta-store.ts";
import type {
  PeerHandler,
  PeerReply,
  PeerRequestFilter,
  PeerResponse,
} from "../../env/transport.ts";
import { withBarrier } from "./durable-response.ts";
import type { Keyring } from "./keyring.ts";
import { LogLimiter } from "./log-limiter.ts";
import { EXPIRED_STATUS, HELLO_PATH, MESSAGES_PATH } from "./peer-auth.ts";
import { type Admitted, PeerAuthenticator, unsigned } from "./peer-authenticator.ts";
import {
  type MessageContext,
  type MessageHandlers,
  type MessageKind,
  PeerError,
  refusalWhenFull,
  type WireFields,
} from "./peer-channel.ts";
import {
  type DecodedRequest,
  decodeRequest,
  encodeResponse,
  UnsupportedVersionError,
} from "./peer-codec.ts";
import { PeerResponses } from "./peer-responses.ts";

/** Messages being handled, over all peers. Further ones are refused with `overloaded`. */
const IN_FLIGHT_MAX = 16_384;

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

  constructor(options: PeerServerOptions) {
    this.#options = options;
    const { env, keyring, self, handlers, barrier } = options;
    const { crypto, random, clock, logger } = env;
    this.#authenticator = new PeerAuthenticator({ crypto, random, clock, logger, keyring, self });
    this.#logLimiter = new LogLimiter(clock);
    for (const [kind, handler] of handlers) {
      assert(!this.#handlers.has(kind.id), `two handlers for peer message ${kind.id}`);
      const waits = barrier !== undefined && kind.skipsBarrier !== "both";
      this.#handlers.set(kind.id, [kind, waits ? withBarrier(handler, barrier) : handler]);
    }
  }

  admit(path: string, auth: string, bodyBytes: number): PeerResponse | null {
    if (path === HELLO_PATH) return bodyBytes === 0 ? null : unsigned(400);
    if (path !== MESSAGES_PATH) return unsigned(404);
    return this.#authenticator.expect(auth, bodyBytes);
  }

  handle(path: string, auth: string, body: Uint8Array): Promise<PeerReply> {
    if (path === HELLO_PATH) {
      const response = body.length === 0 ? this.#authenticator.hello(auth) : unsigned(400);
      return Promise.resolve(response);
    }
    if (path !== MESSAGES_PATH) return Promise.resolve(unsigned(404));
    const admitted = this.#authenticator.admit(auth, body);
    if ("status" in admitted) return Promise.resolve(admitted);
    const agePercent = (100 * admitted.ageMs) / this.#options.messageLifeMs;
    // A caller's time far ahead means that this node was paused, so all ages in this session are wrong.
    if (agePercent > MESSAGE_AGE_PERCENT || agePercent < -CLOCK_GAP_PERCENT) {
      return Promise.resolve(this.#refuseLate(admitted));
    }
    let request: DecodedRequest;
    try {
      request = decodeRequest(body);
    } catch (error) {
      return Promise.resolve(this.#refuseUnreadable(admitted, error));
    }
    const own = this.#options.clusterId();
    // A node that has not joined yet belongs to no cluster. It may talk to any.
    if (own !== undefined && request.clusterId !== "" && request.clusterId !== own) {
      return Promise.resolve(this.#refuseCluster(admitted, request.clusterId, own));
    }
    return this.#run(admitted, request.flat);
  }

  /** Starts all handlers without waiting for each other. Responds at once if all of them are synchronous. */
  #run(admitted: Admitted, request: WireFields): Promise<PeerReply> {
    const messages = request.length / 3;
    const responses = new PeerResponses(messages);
    const { env, messageLifeMs } = this.#options;
    const diesMs = env.clock.monotonicMs() - Math.max(0, admitted.ageMs) + messageLifeMs;
    const whenEncoded = (act: () => void): void => void responses.whenEncoded.push(act);
    for (let index = 0; index < messages; index++) {
      const kind = request[3 * index] as number;
      const timeoutMs = request[3 * index + 1] as number;
      const fields = request[3 * index + 2] as WireFields;
      const context = { from: admitted.from, timeoutMs, diesMs, whenEncoded };
      this.#start(responses, index, kind, fields, context);
    }
    if (responses.missing === 0) return Promise.resolve(this.#respond(admitted, responses));
    return new Promise((resolve) => {
      responses.onComplete = () => resolve(this.#respond(admitted, responses));
    });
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
    if (context.timeoutMs === 0) {
      responses.refuse(index, "expired", "The message had expired when it arrived");
      return;
    }
    if (this.#inFlight >= IN_FLIGHT_MAX) {
      responses.refuse(index, "overloaded", "This node is handling too many messages");
      return;
    }
    try {
      const response = handler(fields, context);
      if (!(response instanceof Promise)) {
        responses.set(index, response);
        return;
      }
      this.#inFlight++;
      response.then(
        (value) => {
          this.#inFlight--;
          responses.set(index, value);
        },
        (error: unknown) => {
          this.#inFlight--;
          this.#refuseWith(responses, index, kind, context, error);
        },
      );
    } catch (error) {
      this.#refuseWith(responses, index, kind, context, error);
    }
  }

  #refuseWith(
    responses: PeerResponses,
    index: number,
    kind: MessageKind,
    context: MessageContext,
    fault: unknown,
  ): void {
    const isFull = fault instanceof DiskFullError;
    if (isFull) this.#options.onDiskFull();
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

  #respond(admitted: Admitted, responses: PeerResponses): PeerReply {
    if (responses.areExpired) return this.#refuseLate(admitted);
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
    return this.#authenticator.respond(admitted, 200, body);
  }

  /** Refuses the whole request, with a signature. The sender knows the secret, so it has another version or a bug. */
  #refuseUnreadable(admitted: Admitted, error: unknown): PeerReply {
    const code = error instanceof UnsupportedVersionError ? "unsupported_version" : "bad_message";
    if (this.#logLimiter.allow(admitted.from)) {
      this.#options.env.logger.warn("peer-message-unreadable", {
        peer: admitted.from,
        error: describe(error),
      });
    }
    return this.#refuseAll(admitted, 400, code, error instanceof Error ? error.message : "");
  }

  /**
   * Refuses a request that is too old: it could resurrect a key whose tombstone was reaped since. Alternatively this
   * node's clock jumped and the whole session looks older than it is, so the caller opens a new session.
   */
  #refuseLate(admitted: Admitted): PeerReply {
    if (this.#logLimiter.allow(admitted.from)) {
      const ageMs = Math.round(admitted.ageMs);
      this.#options.env.logger.warn("peer-message-late", { peer: admitted.from, ageMs });
    }
    return this.#refuseAll(admitted, EXPIRED_STATUS, "expired", "The message is too old");
  }

  #refuseCluster(admitted: Admitted, theirs: string, own: string): PeerReply {
    if (this.#logLimiter.allow(admitted.from)) {
      this.#options.env.logger.warn("peer-of-another-cluster", {
        peer: admitted.from,
        theirs: theirs.slice(0, 32),
        own,
      });
    }
    return this.#refuseAll(admitted, 421, "wrong_cluster", `This node belongs to cluster ${own}`);
  }

  #refuseAll(admitted: Admitted, status: number, code: string, message: string): PeerReply {
    const responses = new PeerResponses(1);
    responses.refuse(0, code, message);
    return this.#authenticator.respond(admitted, status, encodeResponse(responses.flat));
  }
}

function describe(error: unknown): string {
  const text = error instanceof Error ? (error.stack ?? String(error)) : String(error);
  return text.slice(0, 2_000);
}
