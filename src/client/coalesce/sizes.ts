/** Keeps batches within their namespace's rate limit, which it learns from their responses (decision 95). */
import type { HttpResponse } from "../contract/http.ts";
import { jsonOf } from "../transport/failures.ts";
import type { Pacer } from "../transport/request.ts";

/** A node of version 0.2.0 runs 32 operations at a time within one timeout, which a larger batch could use up. */
const OPERATIONS_MAX = 256;
/** Version 0.3.0 names the limit only in a refusal, so one response without it does not prove it gone. */
const LIMIT_KEPT_MS = 60_000;

export class BatchSizes {
  readonly #countdown: Pacer["countdown"];
  readonly #limits = new Map<unknown, readonly [perSecond: number, leftMs: () => number]>();

  constructor(countdown: Pacer["countdown"]) {
    this.#countdown = countdown;
  }

  /** At least two, because only the response to a batch can tell of a higher limit. */
  sizeMax(namespace: string | undefined): number {
    const [perSecond = OPERATIONS_MAX] = this.#limits.get(namespace) ?? [];
    return Math.max(2, Math.min(OPERATIONS_MAX, perSecond));
  }

  learn(namespace: string | undefined, response: HttpResponse): void {
    const perSecond = Number(
      response.status === 429
        ? /limited to (\d+)/.exec(String(jsonOf(response)["detail"]))?.[1]
        : response.headers.get("gyre-rate-limit"),
    );
    if (perSecond > 0) this.#limits.set(namespace, [perSecond, this.#countdown(LIMIT_KEPT_MS)]);
    else if ((this.#limits.get(namespace)?.[1]() ?? 1) <= 0) this.#limits.delete(namespace);
  }
}
