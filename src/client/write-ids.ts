/**
 * Makes the writes to atomic keys take effect once, without knowing a namespace's kind beforehand (decision 0063).
 * Each write carries a Gyre-Write-Id, which plain namespaces ignore, and is repeated only if its namespace is atomic.
 */
import { GyreError } from "./errors.ts";
import type { HttpResponse } from "./http.ts";
import type { Pacer, Requester } from "./request.ts";
import type { CallOptions } from "./types.ts";
import { IS_BROWSER, type Outgoing, Upload } from "./upload.ts";
import { fromUtf8, namespacePath, randomId } from "./wire.ts";

export const WRITE_ID = "gyre-write-id";

/** A new issue time can be out of date again when it arrives. */
const REDATES_MAX = 5;

/** One write at a time uses a lane. A key keeps one receipt for each lane, however many writes it has carried. */
interface Lane {
  readonly id: string;
  sequence: number;
}

export class WriteIds {
  /** The namespaces whose last response showed a revision. Only a hint: a namespace can be deleted and made again. */
  readonly atomic = new Set<string>();
  readonly #idle: Lane[] = [];
  readonly #plain: Requester & Pacer;

  /** `plain` has no session, whose queue would make a lookup wait for the write that waits for it. */
  constructor(plain: Requester & Pacer) {
    this.#plain = plain;
  }

  async send(sender: Requester, namespace: string, request: Outgoing): Promise<HttpResponse> {
    const repeatable = request.isChange || this.atomic.has(namespace);
    // The CORS policy of nodes up to version 0.2.0 does not allow the header.
    if (IS_BROWSER && !repeatable) return await sender.send(request);
    const lane = this.#idle.pop() ?? { id: randomId(), sequence: 0 };
    const confirmRepeat = (timeoutMs: number): Promise<boolean> =>
      fetchNamespace(this.#plain, namespace, { timeoutMs, signal: request.signal }).then(
        ({ kind }) => kind === "atomic",
        () => false,
      );
    const leftMs = this.#plain.countdown(request.timeoutMs);
    let { timeoutMs } = request;
    let issuedMs = Date.now();
    lane.sequence++;
    try {
      for (let redated = 0; ; redated++) {
        const id = `${lane.id}.${lane.sequence}.${issuedMs}`;
        const headers = { ...request.headers, [WRITE_ID]: id };
        try {
          return await sender.send({
            ...request,
            headers,
            timeoutMs,
            ...(repeatable && { repeatable, confirmRepeat }),
          });
        } catch (error) {
          if (redated === REDATES_MAX || !mayRedate(request, error)) throw error;
          issuedMs = Number(error.problem["horizonMs"]) + 1;
          timeoutMs = leftMs();
        }
      }
    } finally {
      // Also after a failure: the lane's next write outranks an attempt that is still on its way.
      this.#idle.push(lane);
    }
  }
}

/** True if a crowded key refused the time on this client's clock, and no attempt has taken effect. */
function mayRedate({ body }: Outgoing, error: unknown): error is GyreError {
  if (body instanceof Upload && !body.canReplay) return false;
  return error instanceof GyreError && error.code === "receipt_dropped" && !error.indeterminate;
}

export async function fetchNamespace(
  sender: Pick<Requester, "send">,
  namespace: string,
  { timeoutMs, signal }: CallOptions,
): Promise<{ readonly kind?: string; readonly defaultTtlSeconds?: number }> {
  const target = namespacePath("namespaces", namespace);
  const { body } = await sender.send({
    method: "GET",
    target,
    repeatable: true,
    accept: [200],
    timeoutMs,
    signal,
  });
  return JSON.parse(fromUtf8(body));
}
