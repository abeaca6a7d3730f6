/** The part of undici's dispatcher interface that the client uses. Node's `fetch` is built on that library. */
import type { Bytes } from "../contract/wire.ts";

/** What Node's `fetch` hands its requests to. */
export interface Dispatcher {
  dispatch(options: DispatchOptions, handler: HandlerV1 | HandlerV2): unknown;
}

export interface DispatchOptions {
  readonly origin: string;
  readonly path: string;
  readonly method: string;
  /** Names and values in turn. */
  readonly headers: readonly string[];
  readonly body: Bytes | string | null;
  readonly maxRedirections: 0;
}

/** A Buffer, or a string over HTTP/2. */
export type RawText = (Uint8Array | string) & { toString(encoding: "latin1"): string };

/** Names and values in turn. Over HTTP/2, a repeated header has a list of values. */
export type RawFields = readonly (RawText | readonly RawText[])[];

/** The callbacks of Node's `fetch` up to undici 7. */
export interface HandlerV1 {
  onConnect(abort: (reason: unknown) => void): void;
  onHeaders(status: number, fields: RawFields, resume: () => void): boolean;
  onData(chunk: Uint8Array): boolean;
  onComplete(): void;
  onError(error: unknown): void;
}

export interface Controller {
  readonly rawHeaders?: unknown;
  abort(reason: unknown): void;
  pause(): void;
  resume(): void;
}

/** The callbacks of Node's `fetch` since undici 8. */
export interface HandlerV2 {
  onRequestStart(controller: Controller): void;
  onResponseStart(controller: Controller, status: number, headers: object): void;
  onResponseData(controller: Controller, chunk: Uint8Array): void;
  onResponseEnd(): void;
  onResponseError(controller: Controller, error: unknown): void;
}

/** Gives a handler the interface of undici 8. */
export class AsHandlerV2 implements HandlerV2 {
  readonly #handler: HandlerV1;

  constructor(handler: HandlerV1) {
    this.#handler = handler;
  }

  onRequestStart(controller: Controller): void {
    this.#handler.onConnect((reason) => controller.abort(reason));
  }

  onResponseStart({ rawHeaders }: Controller, status: number, headers: object): void {
    const fields = Array.isArray(rawHeaders) ? rawHeaders : Object.entries(headers).flat();
    this.#handler.onHeaders(status, fields, ignore);
  }

  onResponseData(_: Controller, chunk: Uint8Array): void {
    this.#handler.onData(chunk);
  }

  onResponseEnd(): void {
    this.#handler.onComplete();
  }

  onResponseError(_: Controller, error: unknown): void {
    this.#handler.onError(error);
  }
}

export function ignore(): void {
  // Nothing is ever paused, and so nothing needs to resume.
}
