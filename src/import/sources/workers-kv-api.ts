/** Sends requests for one namespace to Cloudflare's REST API, within its rate limit. */
import * as z from "zod";
import { VALUE_BYTES_MAX } from "../../core/base/limits.ts";
import { parseJson } from "../../core/encoding/json-numbers.ts";
import { sleep } from "../../env/worker.ts";
import { CliError, EXIT, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { readAtMost } from "../../program/platform/read-at-most.ts";
import { createBackoff } from "../../program/remote/backoff.ts";
import { textOrUndefined } from "../../program/text/output.ts";
import type { LiveOptions } from "./source.ts";
import { badAddress, parseSourceUrl, quoteServer, SECRET_PLACES } from "./source-secret.ts";
import { ApiQuota, type Settle } from "./workers-kv-quota.ts";

const DEFAULT_API = "https://api.cloudflare.com/client/v4";
/** Includes the download of a value of 25 MiB. */
const REQUEST_TIMEOUT_MS = 120_000;
/** A page of the listing is smaller than the largest value, even if JSON escapes all of it. */
const RESPONSE_BYTES_MAX = VALUE_BYTES_MAX;
/** A rate limit is expected and lasts minutes, so it does not count against --retry-seconds. */
const THROTTLED_MS_MAX = 15 * 60_000;
/** The wait after a 429 without Retry-After doubles up to this. */
const THROTTLE_STEP_MS_MAX = 30_000;
const STOP_POLL_MS = 250;
/** A shorter wait for the quota is not announced. */
const NOTABLE_WAIT_MS = 2000;

const ERRORS = z.object({ errors: z.array(z.object({ code: z.number(), message: z.string() })) });

export interface ApiResponse {
  readonly status: number;
  readonly headers: Headers;
  /** Null if it exceeds RESPONSE_BYTES_MAX after decompression. */
  readonly body: Uint8Array | null;
}

/** Undefined unless the body is JSON of this shape. Numbers keep their notation, as metadata needs. */
export function parseBody<T>(body: Uint8Array | null, schema: z.ZodType<T>): T | undefined {
  if (body === null) return undefined;
  try {
    return schema.parse(parseJson(textOrUndefined(body) ?? "", "notation"));
  } catch {
    return undefined;
  }
}

export function errorOf({ body }: ApiResponse): { code: number; message: string } | undefined {
  return parseBody(body, ERRORS)?.errors[0];
}

export class WorkersKvApi {
  readonly name: string;
  readonly #platform: Platform;
  readonly #options: LiveOptions;
  readonly #base: string;
  readonly #quota: ApiQuota;
  /** Shared by concurrent requests. */
  #throttledUntilMs = 0;
  #wasReached = false;

  /** @throws CliError (usage) */
  constructor(
    platform: Platform,
    address: string,
    apiUrl: string | undefined,
    options: LiveOptions,
  ) {
    const [, account, namespace] = /^workers-kv:\/\/([\w-]+)\/([\w-]+)\/?$/i.exec(address) ?? [];
    if (namespace === undefined) throw badAddress("workers-kv://ACCOUNT_ID/NAMESPACE_ID");
    const wanted = `a --source-url such as ${DEFAULT_API}`;
    const url = parseSourceUrl(apiUrl ?? DEFAULT_API, wanted);
    if (!/^https?:$/.test(url.protocol) || url.username !== "") throw badAddress(wanted);
    const secret = options.secret?.trim();
    if (secret === undefined ? apiUrl === undefined : !/^[\x21-\x7e]+$/.test(secret))
      throw usageError(
        `Cannot read Workers KV: want an API token, and nothing else, in ${SECRET_PLACES}`,
      );
    const api = url.origin + (url.pathname.replace(/\/+$/, "") || "/client/v4");
    this.name = `workers-kv://${account}/${namespace}${api === DEFAULT_API ? "" : ` at ${api}`}`;
    this.#base = `${api}/accounts/${account}/storage/kv/namespaces/${namespace}`;
    this.#quota = new ApiQuota(api === DEFAULT_API);
    this.#platform = platform;
    this.#options = { ...options, secret };
  }

  /** GET, or POST with a JSON body. A server that was never reached is not retried. @throws CliError */
  async request(path: string, json?: unknown): Promise<ApiResponse> {
    let backoff = createBackoff(this.#platform, this.#options.retryBudgetMs);
    let throttledMs = 0;
    for (;;) {
      const settle = await this.#waitForRateLimit();
      const response = await this.#attempt(path, json);
      settle(
        response instanceof CliError ? null : response.headers,
        this.#platform.clock.monotonicMs(),
      );
      if (response instanceof CliError) {
        if (!this.#wasReached || !(await backoff.pause())) throw response;
      } else if (response.status === 429) {
        const waitMs = Math.max(
          1000,
          this.#retryAfterMs(response) ?? Math.min(throttledMs, THROTTLE_STEP_MS_MAX),
        );
        throttledMs += waitMs;
        if (throttledMs > THROTTLED_MS_MAX) throw this.refusal(response);
        await this.#throttle(waitMs, "the source's rate limit is reached");
        backoff = createBackoff(this.#platform, this.#options.retryBudgetMs);
      } else if (response.status < 500 && response.status !== 408) return response;
      else if (!(await backoff.pause())) throw this.refusal(response);
    }
  }

  /** The error for a response that the caller cannot use. */
  refusal(response: ApiResponse): CliError {
    const { status } = response;
    const error = errorOf(response);
    let reason = "not a response of Cloudflare's API";
    if (response.body === null) reason = `the response has more than ${RESPONSE_BYTES_MAX} bytes`;
    if (error !== undefined)
      reason = `${quoteServer(error.message, this.#options.secret)} (code ${error.code})`;
    if (status >= 300 && status < 400)
      reason =
        "a redirect, which is not followed with your token. Give the final address as --source-url";
    if (status === 401 || status === 403)
      reason += `. Put a token that may read Workers KV in ${SECRET_PLACES}`;
    return new CliError(`Cannot read ${this.name}: status ${status}, ${reason}`, {
      exitCode: status === 429 || status >= 500 ? EXIT.notReached : EXIT.failed,
    });
  }

  async #attempt(path: string, json: unknown): Promise<ApiResponse | CliError> {
    const { secret } = this.#options;
    const headers = new Headers(secret === undefined ? {} : { authorization: `Bearer ${secret}` });
    if (json !== undefined) headers.set("content-type", "application/json");
    try {
      const response = await this.#platform.fetch(this.#base + path, {
        ...(json === undefined ? {} : { method: "POST", body: JSON.stringify(json) }),
        headers,
        redirect: "manual",
        signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
      });
      this.#wasReached = true;
      return {
        status: response.status,
        headers: response.headers,
        body:
          response.body === null
            ? new Uint8Array(0)
            : await readAtMost(response.body, RESPONSE_BYTES_MAX),
      };
    } catch (error) {
      const { message, cause } = error as Error;
      const reason = quoteServer((cause instanceof Error && cause.message) || message, secret);
      return new CliError(`Cannot reach ${this.name}: ${reason}`, {
        exitCode: EXIT.notReached,
        cause: error,
      });
    }
  }

  #retryAfterMs({ headers }: ApiResponse): number | null {
    const given = headers.get("retry-after") ?? "";
    const waitMs = /^[\d.]+$/.test(given)
      ? Number(given) * 1000
      : Date.parse(given) - this.#platform.clock.wallMs();
    return Number.isNaN(waitMs) ? null : waitMs;
  }

  async #throttle(waitMs: number, reason: string): Promise<void> {
    const { clock, stderr } = this.#platform;
    const isNew = this.#throttledUntilMs <= clock.monotonicMs();
    this.#throttledUntilMs = Math.max(this.#throttledUntilMs, clock.monotonicMs() + waitMs);
    if (isNew) await stderr.write(`${reason}: waiting ${Math.ceil(waitMs / 1000)} s\n`);
  }

  async #waitForRateLimit(): Promise<Settle> {
    const { clock } = this.#platform;
    while (!this.#options.isStopped()) {
      const nowMs = clock.monotonicMs();
      if (nowMs >= this.#throttledUntilMs) {
        const waitMs = this.#quota.waitMs(nowMs);
        if (waitMs === 0) return this.#quota.take(nowMs);
        if (waitMs >= NOTABLE_WAIT_MS)
          await this.#throttle(waitMs, "leaving the rest of the API's quota to your other tools");
      }
      await sleep(clock, STOP_POLL_MS);
    }
    throw new CliError(`Stopped reading ${this.name}`);
  }
}
