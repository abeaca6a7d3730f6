/** The heads of a relayed request and of its response (docs/internals/channel.md). */
import { messageCodec } from "../../service/machine/machine-messages.ts";
import type { WireHeaders } from "../message/header-reader.ts";
import type { HeaderRecord } from "../message/http-request.ts";

/** The request, and all that its listener knew. Its host and origin have been checked. */
export type RequestHead = readonly [
  method: string,
  path: string,
  query: string,
  headers: WireHeaders,
  requestId: string,
  address: string | null,
  responseHeaders: Readonly<HeaderRecord> | null,
  /** Whole microseconds from the start of the request to its relaying. */
  elapsedUs: number,
  flags: number,
];

/** Where a RequestHead has its flags. */
export const FLAGS_INDEX = 8;

export const RELAYED_REQUEST = messageCodec<RequestHead>();

export const FLAG = {
  isHttps: 1,
  isHost: 2,
  /** It may have waited through a long pause of the member that received it. */
  mayPredatePause: 4,
  /** That member could serve it too. */
  isCallerReady: 8,
  isHttp10: 16,
} as const;

export type ResponseHead = readonly [
  status: number,
  headers: HeaderRecord,
  hasBody: boolean,
  /** "" for the usual one. */
  reasonPhrase: string,
];

export const RELAYED_RESPONSE = messageCodec<ResponseHead>();

/** A streamed response travels in parts: its head, then its chunks. The call's response is one of these. */
export const STREAM_END = { whole: Uint8Array.of(1), broken: Uint8Array.of(0) } as const;
