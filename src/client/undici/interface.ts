/** The part of undici's dispatcher interface that the client uses. Node's `fetch` is built on that library. */
import type { Bytes } from "../contract/wire.ts";

/** What Node's `fetch` hands its requests to. */
export interface Dispatcher {
  dispatch(options: DispatchOptions, handler: Handler): unknown;
  readonly request?: (options: object, callback: () => void) => unknown;
}

export interface DispatchOptions {
  readonly origin: string;
  readonly path: string;
  readonly method: string;
  /** Names and values in turn. */
  readonly headers: readonly string[];
  readonly body: Bytes | string | null;
  readonly maxRedirections: 0;
  /** False keeps the request on HTTP/1.1. */
  readonly allowH2?: boolean | undefined;
}

/** A Buffer, or a string over HTTP/2. */
export type RawText = (Uint8Array | string) & { toString(encoding: "latin1"): string };

/** Names and values in turn. Over HTTP/2, a repeated header has a list of values. */
export type RawFields = readonly (RawText | readonly RawText[])[];

export interface Controller {
  readonly rawHeaders?: unknown;
  abort(reason: unknown): void;
  pause(): void;
  resume(): void;
}

/** The callbacks of one request. */
export interface Handler {
  onRequestStart(controller: Controller): void;
  onResponseStart(controller: Controller, status: number, headers: object): void;
  onResponseData(controller: Controller, chunk: Uint8Array): void;
  onResponseEnd(): void;
  onResponseError(controller: Controller, error: unknown): void;
}
