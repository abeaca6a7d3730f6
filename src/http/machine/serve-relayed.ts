/** Serves the requests that other members have relayed to this one. They arrive only through the local channel. */
import { isBytes, utf8Encode } from "../../core/base/bytes.ts";
import { BODY_BYTES_UNTIMED } from "../../core/base/limits.ts";
import type { ChannelCall } from "../../env/local-channel.ts";
import { CHANNEL_CALL, DECLINED, isOverdue } from "../../service/machine/machine-messages.ts";
import type { MachineService } from "../../service/machine/machine-service.ts";
import type { KeyDeps } from "../message/deps.ts";
import { WireHeaderReader } from "../message/header-reader.ts";
import type { Bodies, HeaderRecord, HttpRequest, Respond } from "../message/http-request.ts";
import type { PauseBacklog } from "../message/pause-backlog.ts";
import type { Serve } from "./relay-requests.ts";
import {
  FLAG,
  FLAGS_INDEX,
  RELAYED_REQUEST,
  RELAYED_RESPONSE,
  type RequestHead,
  type ResponseHead,
  STREAM_END,
} from "./relayed-messages.ts";

/** What this member's own requests share. */
export interface RequestState {
  readonly bodies: Bodies;
  readonly backlog: PauseBacklog;
}

/** Stands in for a Response, of which the routes read only the status. */
interface ResponseParts {
  readonly status: number;
  readonly headers: HeaderRecord;
  readonly body: Parameters<Respond>[2];
}

const keepParts: Respond = (status, headers, body) => {
  const parts: ResponseParts = { status, headers, body };
  return parts as unknown as Response;
};

const ALWAYS_OLD: HttpRequest["backlog"] = { includes: () => true };

/** `serve` must handle a request in this member, so that none is relayed twice. */
export function serveRelayedRequests(
  deps: KeyDeps,
  machine: MachineService,
  state: RequestState,
  serve: Serve,
): void {
  const { localChannel, counts } = machine.router;
  localChannel.handle(CHANNEL_CALL.request, (bytes, call) => {
    const { head, body } = RELAYED_REQUEST.decode(bytes);
    const isCallerReady = (head[FLAGS_INDEX] & FLAG.isCallerReady) !== 0;
    const isCallerBetter = isCallerReady && !machine.isReady();
    if (isCallerBetter || isOverdue(call.ageMs, deps.config.requestTimeoutMs)) return DECLINED;
    counts.served++;
    const req = requestOf(deps, state, head, body, call);
    const response = serve(req);
    if (response instanceof Promise) return response.then((late) => send(req, late, call));
    return send(req, response, call);
  });
}

function requestOf(
  { env, service }: KeyDeps,
  { bodies, backlog }: RequestState,
  [
    method,
    path,
    query,
    headers,
    requestId,
    address,
    responseHeaders,
    elapsedUs,
    flags,
  ]: RequestHead,
  body: Uint8Array,
  call: ChannelCall,
): HttpRequest {
  return {
    raw: new ArrivedBody(body) as unknown as Request,
    method,
    headers: new WireHeaderReader(headers),
    path,
    query,
    requestId,
    startedMs: env.clock.monotonicMs() - call.ageMs - elapsedUs / 1000,
    relayMs: call.ageMs,
    isHost: (flags & FLAG.isHost) !== 0,
    isHttps: (flags & FLAG.isHttps) !== 0,
    isHttp10: (flags & FLAG.isHttp10) !== 0,
    backlog: (flags & FLAG.mayPredatePause) === 0 ? backlog : ALWAYS_OLD,
    respond: keepParts,
    env,
    audit: service.audit,
    breakOff: null,
    isGone: () => call.isGone,
    addressOf: () => address ?? undefined,
    isBodyOurs: false,
    // A long body is stored without a copy, and must not keep other messages alive.
    wireBody: body.length > BODY_BYTES_UNTIMED ? body.slice() : body,
    statusLine: { statusMessage: "" },
    bodies,
    heldBytes: 0,
    lease: null,
    responseHeaders,
  };
}

/** Stands in for a Request, from which the routes read only a body that has no announced length. */
class ArrivedBody {
  readonly #bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get body(): ReadableStream<Uint8Array> {
    return new ReadableStream({
      start: (controller) => {
        controller.enqueue(this.#bytes);
        controller.close();
      },
    });
  }

  arrayBuffer(): Promise<ArrayBuffer> {
    return Promise.resolve(this.#bytes.slice().buffer);
  }
}

function send(
  req: HttpRequest,
  response: Response,
  call: ChannelCall,
): Uint8Array | Promise<Uint8Array> {
  const { status, headers, body } = response as unknown as ResponseParts;
  const head: ResponseHead = [status, headers, body !== null, req.statusLine?.statusMessage ?? ""];
  if (body === null) return RELAYED_RESPONSE.encode(head);
  if (typeof body === "string") return RELAYED_RESPONSE.encode(head, utf8Encode(body));
  return isBytes(body) ? RELAYED_RESPONSE.encode(head, body) : sendStream(head, body, call);
}

async function sendStream(
  head: ResponseHead,
  body: ReadableStream<Uint8Array>,
  call: ChannelCall,
): Promise<Uint8Array> {
  const reader = body.getReader();
  // The stream fails by itself if the client reads nothing for too long.
  const failed = new Promise<false>((resolve) => reader.closed.catch(() => resolve(false)));
  try {
    let part = RELAYED_RESPONSE.encode(head);
    while (await Promise.race([call.sendPart(part), failed])) {
      const next = await reader.read();
      if (next.done) return STREAM_END.whole;
      part = next.value;
    }
    await reader.cancel();
  } catch {
    // The stream has logged why it failed, and closed its values.
  }
  return STREAM_END.broken;
}
