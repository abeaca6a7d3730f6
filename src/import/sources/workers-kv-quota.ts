/**
 * Keeps an import within the request quota of Cloudflare's API, and leaves a part of it to the user. One request too
 * many blocks all of that user's API calls, the dashboard's included, for five minutes
 * (https://developers.cloudflare.com/fundamentals/api/reference/limits/).
 */

/** The import uses a quota until this share of it is left. */
const RESERVED_SHARE = 0.2;
/** The documented limits. No header announces the one per second. */
const PER_USER = { requests: 1200, windowMs: 300_000 };
const PER_ADDRESS = { requests: 200, windowMs: 1000 };
/** Bounds the reset time that a header may announce. */
const RESET_MS_MIN = 1000;
const RESET_MS_MAX = 15 * 60_000;

interface Announced {
  readonly quota: number;
  /** The import may have sent this many requests in all before it must wait. */
  readonly sentMax: number;
  readonly resetMs: number;
}

/** Call once, when the request has ended. Null if there was no response. */
export type Settle = (headers: Headers | null, nowMs: number) => void;

/** All times are monotonic. */
export class ApiQuota {
  readonly #isCloudflare: boolean;
  /** By policy name. */
  readonly #announced = new Map<string, Announced>();
  /** When the latest requests were sent, oldest first. */
  readonly #sentMs: number[] = [];
  #sent = 0;
  #settled = 0;

  /** Any other server has only the limits that it announces. */
  constructor(isCloudflare: boolean) {
    this.#isCloudflare = isCloudflare;
  }

  /** The least time until the next request may be sent. Zero if it may be sent now. */
  waitMs(nowMs: number): number {
    const waits = [0];
    for (const { sentMax, resetMs } of this.#announced.values()) {
      if (this.#sent < sentMax) continue;
      // Others share the quota, so after a reset a single request finds out how much of it there is.
      waits.push(resetMs - nowMs, this.#sent > this.#settled ? 1 : 0);
    }
    if (this.#isCloudflare) {
      const limits = this.#announced.size === 0 ? [PER_ADDRESS, PER_USER] : [PER_ADDRESS];
      for (const { requests, windowMs } of limits) {
        const oldestMs = this.#sentMs.at(reserveOf(requests) - requests);
        if (oldestMs !== undefined) waits.push(oldestMs + windowMs - nowMs);
      }
    }
    return Math.max(...waits);
  }

  /** Counts a request. REQUIRES: `waitMs` has just returned zero. */
  take(nowMs: number): Settle {
    this.#sent += 1;
    if (this.#sentMs.push(nowMs) > PER_USER.requests) this.#sentMs.shift();
    // Responses overtake each other. This one is sure to count only itself and the requests that have ended.
    const counted = this.#settled + 1;
    return (headers, endMs) => {
      this.#settled += 1;
      const policies = itemsOf(headers?.get("ratelimit-policy"));
      for (const [name, { r: remaining, t: seconds = 0 }] of itemsOf(headers?.get("ratelimit"))) {
        if (remaining === undefined) continue;
        const quota =
          policies.get(name)?.["q"] ??
          Math.max(remaining + 1, this.#announced.get(name)?.quota ?? 0);
        this.#announced.set(name, {
          quota,
          sentMax: counted + remaining - reserveOf(quota),
          resetMs: endMs + Math.min(Math.max(seconds * 1000, RESET_MS_MIN), RESET_MS_MAX),
        });
      }
    };
  }
}

function reserveOf(quota: number): number {
  return Math.ceil(quota * RESERVED_SHARE);
}

/** The numeric parameters of each item in a list such as `"default";r=50;t=30, "burst";r=9;t=1`. */
function itemsOf(header: string | null | undefined): Map<string, Record<string, number>> {
  return new Map(
    (header ?? "").split(",").map((item) => {
      const parameters = [...item.matchAll(/;\s*([a-z])=(\d+)/g)];
      return [
        item.replace(/;.*/, "").trim(),
        Object.fromEntries(parameters.map(([, name, value]) => [name, Number(value)])),
      ];
    }),
  );
}
