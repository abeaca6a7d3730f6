/**
 * Relays each request for a key to the key's home member on this machine. The member that has the connection only finds
 * the partition and relays the bytes. The home member does the rest, from authentication to the metrics.
 */
import { utf8Encode } from "../../core/base/bytes.ts";
import { hashOf } from "../../core/base/key.ts";
import {
  BODY_BYTES_UNTIMED,
  LARGE_VALUE_BYTES,
  RELAYED_BODIES_ARRIVING_BYTES_MAX,
} from "../../core/base/limits.ts";
import type { ChannelError } from "../../env/local-channel.ts";
import { CHANNEL_CALL } from "../../service/machine/machine-messages.ts";
import type { MachineService } from "../../service/machine/machine-service.ts";
import { Refusal } from "../../service/refusal.ts";
import { isCloudflare, refuseCloudflare } from "../cloudflare/cloudflare-routes.ts";
import type { KeyDeps } from "../message/deps.ts";
import { fieldsOf, WireHeaderReader } from "../message/header-reader.ts";
import {
  type HttpRequest,
  isRead,
  lengthOf,
  mayPredatePause,
  problemResponse,
  thrownResponse,
} from "../message/http-request.ts";
import { FLAG, RELAYED_REQUEST, type RequestHead, STREAM_END } from "./relayed-messages.ts";
import { RelayedResponse } from "./relayed-response.ts";
import { requestedKey, writeLabelOf } from "./requested-key.ts";

/** Never throws or rejects. */
export type Serve = (req: HttpRequest) => Response | Promise<Response>;

const NO_BODY = new Uint8Array(0);

export class RequestRelay {
  readonly #deps: KeyDeps;
  readonly #machine: MachineService;
  readonly #serve: Serve;
  /** The announced lengths of the bodies that this member is waiting for. */
  #arrivingBytes = 0;

  /** `serve` handles a request in this member. */
  constructor(deps: KeyDeps, machine: MachineService, serve: Serve) {
    this.#deps = deps;
    this.#machine = machine;
    this.#serve = serve;
  }

  /** Never throws or rejects. */
  handle(req: HttpRequest): Response | Promise<Response> {
    const { router } = this.#machine;
    const named = requestedKey(req);
    const entry = named && this.#deps.membership.layout()?.namespaceByName(named.namespace);
    if (named === null || entry === null || entry === undefined) return this.#serveHere(req);
    const hash = hashOf(this.#deps.env.hasher, entry.id, utf8Encode(named.key));
    const home = router.homeOf({ namespace: entry.id, hash });
    if (home === router.localChannel.index) return this.#serve(req);
    if (!router.localChannel.isReachable(home)) {
      router.counts.fallbacks++;
      return this.#serveHere(req);
    }
    const isAtomic = entry.kind === "atomic";
    const body = arrivedBody(req);
    if (body !== null) return this.#relay(req, home, body, isAtomic);
    if (this.#mayAwaitBody(req)) return this.#relayWhenArrived(req, home, isAtomic);
    // The channel carries whole requests. This member takes the upload, and replication forwards it to the home member.
    router.counts.kept++;
    return this.#serveHere(req);
  }

  /** For a request that may write the keys of other members. */
  #serveHere(req: HttpRequest): Response | Promise<Response> {
    return isRead(req) ? this.#serve(req) : this.#writeHere(req);
  }

  async #writeHere(req: HttpRequest): Promise<Response> {
    const response = await this.#serve(req);
    await this.#machine.staleCache.whenEvicted();
    return response;
  }

  /** A listener reads so short a body even for a refused request, unless the client waits to be asked for it. */
  #mayAwaitBody(req: HttpRequest): boolean {
    const bytes = lengthOf(req);
    if (bytes === undefined || bytes > BODY_BYTES_UNTIMED) return false;
    const hasSpace = this.#arrivingBytes + bytes <= RELAYED_BODIES_ARRIVING_BYTES_MAX;
    return hasSpace && req.headers.get("expect") === null;
  }

  async #relayWhenArrived(req: HttpRequest, home: number, isAtomic: boolean): Promise<Response> {
    const bytes = lengthOf(req) ?? 0;
    this.#arrivingBytes += bytes;
    const buffer = await req.raw.arrayBuffer().catch(() => null);
    this.#arrivingBytes -= bytes;
    // The route cannot read the body either, and refuses the request as it would have.
    if (buffer?.byteLength !== bytes) return await this.#serveHere(req);
    const wireBody = new Uint8Array(buffer);
    return await this.#relay({ ...req, wireBody }, home, wireBody, isAtomic);
  }

  #relay(req: HttpRequest, home: number, body: Uint8Array, isAtomic: boolean): Promise<Response> {
    const { env, config } = this.#deps;
    const { localChannel, counts } = this.#machine.router;
    const relayedMs = env.clock.monotonicMs();
    const message = RELAYED_REQUEST.encode(this.#headOf(req, relayedMs, isAtomic), body);
    return new Promise((resolve) => {
      const relayed = new RelayedResponse(req, config.requestTimeoutMs, resolve);
      const fallBack = (): void => {
        counts.fallbacks++;
        resolve(this.#serveHere({ ...req, relayMs: env.clock.monotonicMs() - relayedMs }));
      };
      const fail = ({ sent }: Pick<ChannelError, "sent">): void => {
        if (relayed.hasBegun) relayed.breakOff();
        else if (sent && !isRead(req)) resolve(this.#unknownOutcome(req));
        else fallBack();
      };
      localChannel
        .call(home, CHANNEL_CALL.request, message, relayed.timeoutMs, relayed)
        .then((response) => {
          if (response.length === 0) return fallBack();
          // The home member has given up a streamed response before its head, as it does if the client has hung up.
          const isStreamEnd = response.length === STREAM_END.broken.length;
          if (isStreamEnd && !relayed.hasBegun) return fail({ sent: true });
          counts.relayed++;
          try {
            relayed.end(response);
          } catch (error) {
            resolve(thrownResponse(req, error));
          }
        }, fail);
    });
  }

  #headOf(req: HttpRequest, nowMs: number, isAtomic: boolean): RequestHead {
    let flags = 0;
    if (req.isHttps) flags |= FLAG.isHttps;
    if (req.isHttp10) flags |= FLAG.isHttp10;
    if (req.isHost) flags |= FLAG.isHost;
    // Only where the service would ask, because asking prolongs the time in which requests count as old.
    if (isAtomic && !isRead(req) && mayPredatePause(req)) flags |= FLAG.mayPredatePause;
    if (this.#machine.isReady()) flags |= FLAG.isCallerReady;
    return [
      req.method,
      req.path,
      req.query,
      fieldsOf(req.headers),
      req.requestId,
      req.addressOf?.(req.raw) ?? null,
      req.responseHeaders,
      Math.round((nowMs - req.startedMs) * 1000),
      flags,
    ];
  }

  async #unknownOutcome(req: HttpRequest): Promise<Response> {
    const refusal = new Refusal(
      "quorum_not_reached",
      "The member of this machine that took the write has stopped responding. It may or may not take effect: read the key to find out. An add to a counter that is repeated may count twice",
      { indeterminate: true, needed: 1, acks: { primary: 0, fallback: 0, of: 0 } },
    );
    const response = isCloudflare(req)
      ? await refuseCloudflare(req, refusal)
      : problemResponse(req, refusal);
    this.#machine.router.counts.lost++;
    this.#deps.service.metrics.count(writeLabelOf(req), response.status, req.startedMs);
    return response;
  }
}

/** The body, if the request has none or the listener has all of a short one. Routes ignore that of a get or delete. */
function arrivedBody(req: HttpRequest): Uint8Array | null {
  const { method, headers, wireBody } = req;
  if (method !== "PUT" && method !== "POST") return NO_BODY;
  if (wireBody !== null) return wireBody.length <= LARGE_VALUE_BYTES ? wireBody : null;
  const bytes = lengthOf(req);
  if (bytes !== undefined) return bytes === 0 ? NO_BODY : null;
  // A request that was made in this process has a body without announcing it.
  const isAnnounced = headers instanceof WireHeaderReader;
  const isEmpty = isAnnounced ? headers.get("transfer-encoding") === null : req.raw.body === null;
  return isEmpty ? NO_BODY : null;
}
