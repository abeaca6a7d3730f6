/** Requests to the node, with the tab's access token. */
import { READ_TIMEOUT_MS } from "../model/limits.ts";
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

  constructor(message: string, options: ErrorOptions & { readonly status: number }) {
    super(message, options);
    this.status = options.status;
  }
}

export const statusOf = (error: unknown): number | undefined =>
  error instanceof ApiError ? error.status : undefined;

export function isTransient(error: unknown): boolean {
  const status = statusOf(error);
  return status !== undefined && (status === 0 || status === 429 || status >= 500);
}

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

/** @throws ApiError unless the status is 2xx or in `accepted`. */
export async function request(
  target: string,
  init: RequestInit,
  accepted: readonly number[] = [],
): Promise<Reply> {
  const noResponse = (cause: unknown): never => {
    const outcome = init.method === undefined ? "" : ". The change may or may not have been made";
    throw new ApiError(`This node is not responding${outcome}`, { status: 0, cause });
  };
  const response = await authorizedFetch(BASE_URL + target, init).catch(noResponse);
  const { ok, status, headers } = response;
  const reply = {
    status,
    headers,
    body: new Uint8Array(await response.arrayBuffer().catch(noResponse)),
  };
  if (ok || accepted.includes(status)) return reply;
  throw new ApiError(problemText(reply), { status });
}

const jsonOf = <T>({ body }: Reply): T => JSON.parse(new TextDecoder().decode(body));

function problemText(reply: Reply): string {
  if (!reply.headers.get("content-type")?.startsWith("application/problem+json"))
    return `The node answered ${reply.status}`;
  const { detail, code, requestId } = jsonOf<Record<string, string>>(reply);
  return `${detail} (${code}, ${requestId})`;
}

export const withTimeout = (signal: AbortSignal): AbortSignal =>
  AbortSignal.any([signal, AbortSignal.timeout(READ_TIMEOUT_MS)]);

export async function getJson<T>(target: string, signal: AbortSignal): Promise<T> {
  return jsonOf(await request(target, { signal: withTimeout(signal) }));
}

export async function sendJson<T>(method: string, target: string, body?: object): Promise<T> {
  const headers = { "content-type": "application/json" };
  return jsonOf(
    await request(target, { method, ...(body && { headers, body: JSON.stringify(body) }) }),
  );
}
