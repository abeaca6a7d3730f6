/** Requests to the node, with the tab's access token. */
import { REQUEST_TIMEOUT_MS, TRANSFER_BYTES_PER_SECOND_MIN } from "../model/limits.ts";
import { BASE_URL, withStorage } from "./browser.ts";
import { Store } from "./store.ts";

const TOKEN_ITEM = "gyre-token";

/** Empty if there is none. */
export const accessToken = new Store(
  withStorage("sessionStorage", (storage) => storage.getItem(TOKEN_ITEM)) ?? "",
);

export function setAccessToken(token: string): void {
  withStorage("sessionStorage", (storage) =>
    token === "" ? storage.removeItem(TOKEN_ITEM) : storage.setItem(TOKEN_ITEM, token),
  );
  accessToken.set(token);
}

class ApiError extends Error {
  /** 0 without a response. */
  readonly status: number;
  readonly code: string | undefined;

  constructor(
    message: string,
    options: ErrorOptions & { readonly status: number; readonly code?: string | undefined },
  ) {
    super(message, options);
    this.status = options.status;
    this.code = options.code;
  }
}

export const statusOf = (error: unknown): number | undefined =>
  error instanceof ApiError ? error.status : undefined;

export const codeOf = (error: unknown): string | undefined =>
  error instanceof ApiError ? error.code : undefined;

const isTransientStatus = (status: number): boolean =>
  status === 0 || status === 429 || status >= 500;

export const isTransient = (error: unknown): boolean =>
  error instanceof ApiError && isTransientStatus(error.status);

export const messageOf = (error: unknown): string =>
  error instanceof Error ? error.message : String(error);

export function authorizedFetch(url: string, init: RequestInit): Promise<Response> {
  const headers = new Headers(init.headers);
  if (accessToken.value !== "") headers.set("authorization", `Bearer ${accessToken.value}`);
  return fetch(url, { ...init, headers, cache: "no-store" });
}

interface Reply {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Uint8Array<ArrayBuffer>;
}

/**
 * Times out, unless `init` has its own signal. A request with a method counts as a change, unless it `isRead`.
 * @throws ApiError unless the status is 2xx or in `accepted`.
 */
export async function request(
  target: string,
  init: RequestInit & { readonly signal?: AbortSignal; readonly isRead?: boolean },
  accepted: readonly number[] = [],
): Promise<Reply> {
  const noResponse = (cause: unknown): never => {
    const { isRead = init.method === undefined } = init;
    const outcome = isRead ? "" : ". The change may or may not have been made";
    throw new ApiError(`This node is not responding${outcome}`, { status: 0, cause });
  };
  const { signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS) } = init;
  const response = await authorizedFetch(BASE_URL + target, { ...init, signal }).catch(noResponse);
  const { ok, status, headers } = response;
  const reply = {
    status,
    headers,
    body: new Uint8Array(await response.arrayBuffer().catch(noResponse)),
  };
  if (ok || accepted.includes(status)) return reply;
  throw errorOf(reply);
}

const jsonOf = <T>({ body }: Reply): T => JSON.parse(new TextDecoder().decode(body));

function errorOf(reply: Reply): ApiError {
  const { status } = reply;
  if (!reply.headers.get("content-type")?.startsWith("application/problem+json"))
    return new ApiError(`The node answered ${status}`, { status });
  // An error of the HTTP server, such as that for long headers, has no request id and may have only a title.
  const { title, detail = title, code, requestId } = jsonOf<Record<string, string>>(reply);
  const reference = requestId === undefined ? code : `${code}, ${requestId}`;
  return new ApiError(`${detail} (${reference})`, { status, code });
}

/** The timeout of a request that sends or fetches a value of this size. */
export const transferTimeout = (bytes: number): AbortSignal =>
  AbortSignal.timeout(REQUEST_TIMEOUT_MS + Math.ceil(bytes / TRANSFER_BYTES_PER_SECOND_MIN) * 1000);

export const withTimeout = (signal: AbortSignal): AbortSignal =>
  AbortSignal.any([signal, AbortSignal.timeout(REQUEST_TIMEOUT_MS)]);

export async function getJson<T>(target: string, signal: AbortSignal): Promise<T> {
  return jsonOf(await request(target, { signal: withTimeout(signal) }));
}

const jsonInit = (body: object) => ({
  headers: { "content-type": "application/json" },
  body: JSON.stringify(body),
});

/** A POST that only reads. */
export async function queryJson<T>(target: string, body: object): Promise<T> {
  return jsonOf(await request(target, { method: "POST", isRead: true, ...jsonInit(body) }));
}

export async function sendJson<T>(method: string, target: string, body?: object): Promise<T> {
  return jsonOf(await request(target, { method, ...(body && jsonInit(body)) }));
}

/** A PUT that gets 412 if its target exists. */
export async function createJson(target: string, body: object): Promise<void> {
  const init = jsonInit(body);
  await request(target, {
    method: "PUT",
    ...init,
    headers: { ...init.headers, "if-none-match": "*" },
  });
}
