/**
 * One attempt of one call at one endpoint. It owns the signal, the timers and the error, whether it waits, travels
 * alone or travels in a batch. So the way that it takes cannot change what it reports.
 */

import { hiddenField } from "../contract/copies.ts";
import { type ClientError, GyreConnectionError, isOpaque, reword } from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import type { Abort, Receiver } from "./receiver.ts";
import type { Link, Outgoing } from "./request.ts";
import { echoErrorOf, sizeErrorOf } from "./response-checks.ts";
import { onAbort } from "./signals.ts";
import { after, type Timers } from "./system-world.ts";
import { headerTimeoutMs, slowAfterMs, uploadMs } from "./timeouts.ts";
import { unseenWaitOf, unsentError } from "./unsent.ts";

/** A response, or a failure of the attempt itself. */
export type Outcome = HttpResponse | ClientError;

export interface AttemptPlan {
  readonly link: Link;
  readonly request: Outgoing;
  readonly endpoint: string;
  /** On the client's monotonic clock. */
  readonly deadlineMs: number;
  /** How many more servers may be tried after this one. Default: none. */
  readonly othersLeft?: number;
  /** The server has shown that it accepts the header Gyre-Timeout, and the request can be repeated if it does not. */
  readonly takesTimeout?: boolean;
  /** An earlier attempt may have been executed. */
  readonly isRepeat?: boolean;
  readonly observer?: Observer;
  /** Called if the response headers are late. That can happen twice: in a batch, and then alone. */
  readonly onSlow?: ((attempt: Attempt) => void) | undefined;
}

/** The call that an attempt belongs to. */
export interface Observer {
  /** Sees the outcome before anything else happens, and returns it or a replacement. */
  judge(outcome: Outcome, attempt: Attempt): Outcome;
  /** Asked while the attempt waits: whether a call that began now would go elsewhere, or probe first. */
  shouldMove?(): boolean;
  /** Called while the attempt waits, and nothing ahead of it gets a response. */
  onStall?(): void;
}

/** By the failures that came before any response, from a fetch that does not say why: the request that has failed. */
const unexplained = hiddenField<object>("unexplained");

/** Whether this failure can be a refused connection as well as a lost response. */
export function hidesRefusal(error: ClientError): boolean {
  return unexplained.get(error) !== undefined;
}

/** The same object for the failures of all calls in one batch. REQUIRES: hidesRefusal(error). */
export function failedRequestOf(error: ClientError): object {
  return unexplained.get(error) as object;
}

/** Each call of a batch needs an error of its own, because calls add to their errors. */
export function copyOfFailure(error: ClientError): GyreConnectionError {
  const copy = new GyreConnectionError(error.endpoint, { cause: error.cause });
  if (hidesRefusal(error)) unexplained.set(copy, failedRequestOf(error));
  return Object.assign(copy, { maybeSent: (error as GyreConnectionError).maybeSent ?? true });
}

export class Attempt implements Receiver {
  readonly plan: AttemptPlan;
  /** Rejects only with what is not the attempt's own failure: a signal's reason, or an error that code has thrown. */
  readonly outcome: Promise<Outcome>;
  /** The time that it had at its start. */
  readonly givenMs: number;
  /** When it last left the client, or Infinity while it waits. Only the time since then tells of its server. */
  sentMs: number;
  isEnded = false;
  awaitsConnection = false;
  /** Set while it is on the wire alone. */
  abortRequest: Abort | undefined;
  /** The Gyre-Echo of that request. */
  echo: string | undefined;
  /** Resolves when the last batch that has carried it is over. That batch may outlive it. */
  batchEnded: Promise<unknown> | undefined;
  #resolve: (outcome: Outcome) => void = ignore;
  #reject: (error: unknown) => void = ignore;
  #hasHeaders = false;
  /** Tells the queue or the batch that holds the attempt. */
  #onEnd: ((response: HttpResponse | undefined) => void) | undefined;
  #resume: ((act: () => void) => void) | undefined;
  #stopSignal: (() => void) | undefined;
  #stopDeadline: (() => void) | undefined;
  #stopHeaderTimeout: (() => void) | undefined;
  #stopSlow: (() => void) | undefined;

  /** The attempt has already ended if its signal has aborted. */
  constructor(plan: AttemptPlan) {
    this.plan = plan;
    this.sentMs = plan.link.world.nowMs();
    this.givenMs = plan.deadlineMs - this.sentMs;
    this.outcome = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    const { signal } = plan.request;
    if (signal?.aborted) this.reject(signal.reason);
    else if (signal) this.#stopSignal = onAbort(signal, (reason) => this.reject(reason));
  }

  get leftMs(): number {
    return this.plan.deadlineMs - this.plan.link.world.nowMs();
  }

  /**
   * Begins a wait, in which nothing has been sent, or nothing executed. Without `timers`, the wait must end within the
   * current turn of the event loop. REQUIRES: the first wait begins in the async context of the call.
   */
  wait(timers?: Timers, onEnd?: () => void): void {
    this.#stopTimers();
    this.#resume ??= captureContext();
    this.#onEnd = onEnd;
    this.sentMs = Number.POSITIVE_INFINITY;
    this.#stopDeadline = timers?.(Math.max(1, Math.ceil(this.leftMs)), () =>
      this.end(unsentError(this.plan.endpoint, "late")),
    );
  }

  /**
   * Starts the timers of a request that leaves now, and returns how long it waits for response headers.
   * @param needMs how long such requests have lately taken.
   */
  depart(
    onEnd?: (response: HttpResponse | undefined) => void,
    needMs = 0,
    shared?: Timers,
  ): number {
    const { link, request, deadlineMs, onSlow } = this.plan;
    const timers: Timers = shared ?? ((delayMs, act) => after(link.world, delayMs, act));
    this.#stopTimers();
    this.#onEnd = onEnd;
    this.#hasHeaders = false;
    this.sentMs = link.world.nowMs();
    const leftMs = Math.max(1, Math.ceil(deadlineMs - this.sentMs));
    // Keeping time for another node would break off an attempt that is about to succeed.
    const othersLeft = leftMs < 2 * needMs ? 0 : (this.plan.othersLeft ?? 0);
    const waitMs = Math.min(leftMs, headerTimeoutMs(request, leftMs, othersLeft));
    this.#stopDeadline = timers(leftMs, (cause) => this.#timeOut(cause));
    if (waitMs < leftMs) this.#stopHeaderTimeout = timers(waitMs, (cause) => this.#timeOut(cause));
    if (onSlow) {
      // The timer may be shared, but a hedge is a request of this call alone.
      const slow = (): void => this.inContext(() => this.isEnded || onSlow(this));
      this.#stopSlow = timers(slowAfterMs(leftMs) + uploadMs(request), slow);
    }
    return waitMs;
  }

  /** Runs `act` in the async context of the call, from which a `fetch` may take credentials or a trace. */
  inContext(act: () => void): void {
    if (this.#resume) this.#resume(act);
    else act();
  }

  onHeaders(headers: Headers): void {
    this.#hasHeaders = true;
    const mixUp = echoErrorOf(headers, this.echo);
    if (mixUp) {
      this.onError(mixUp);
      // Each later response on this connection would be wrong too.
      this.abortRequest?.(mixUp);
      return;
    }
    this.#stopHeaderTimeout?.();
    this.#stopSlow?.();
    this.#stopHeaderTimeout = undefined;
    this.#stopSlow = undefined;
    this.plan.link.onHeaders(headers);
  }

  onResponse(response: HttpResponse): void {
    const { status, headers, body, stream } = response;
    const hasBody = status === 200 && !stream && (this.plan.request.method as string) !== "HEAD";
    const cut = hasBody && sizeErrorOf(headers, body.length);
    if (cut) this.onError(cut);
    else {
      const refusal = this.plan.link.cluster?.refusalFor(response, this.plan.request);
      this.end(refusal ?? response);
      if (refusal && stream) this.abortRequest?.();
    }
  }

  onError(cause: unknown, isUnsent = false): void {
    if (this.isEnded) return;
    // Next.js stops a prerender by throwing from fetch, and recognizes its error by the digest.
    if (typeof (cause as { digest?: unknown } | null)?.digest === "string") {
      this.reject(cause);
      return;
    }
    const error = new GyreConnectionError(this.plan.endpoint, { cause });
    // A failure to connect may be that of a second copy, which a dispatcher or a wrapper of fetch has tried to send.
    if (!(isUnsent || this.plan.link.world.sendsOnce)) Object.assign(error, { maybeSent: true });
    if (!this.#hasHeaders && isOpaque(cause)) unexplained.set(error, {});
    this.end(error);
  }

  /** Only the first end counts. The observer judges it before the next waiting attempt can take its place. */
  end(outcome: Outcome): void {
    if (!this.#finish()) return;
    const response = outcome instanceof Error ? undefined : outcome;
    try {
      const judged = this.plan.observer?.judge(outcome, this) ?? outcome;
      // Nobody will read this stream.
      if (response?.stream && judged instanceof Error) this.abortRequest?.();
      this.#resolve(judged);
    } catch (error) {
      // The timers have stopped, so nothing else would end the call.
      this.abortRequest?.();
      this.#reject(error);
    }
    this.#onEnd?.(response);
  }

  /** Ends it with an error that says nothing about the server, and that nobody may interpret or change. */
  reject(error: unknown): void {
    if (!this.#finish()) return;
    this.abortRequest?.(error);
    this.#reject(error);
    this.#onEnd?.(undefined);
  }

  /** For an attempt whose outcome nobody wants any more. Also ends a stream that it has already returned. */
  cancel(): void {
    const wasOpen = this.#finish();
    this.abortRequest?.();
    if (!wasOpen) return;
    this.#resolve(new GyreConnectionError(this.plan.endpoint, { cause: "it was cancelled" }));
    this.#onEnd?.(undefined);
  }

  #timeOut(cause: unknown): void {
    const { link, endpoint } = this.plan;
    const error = new GyreConnectionError(endpoint, { cause });
    const wait = !this.#hasHeaders && unseenWaitOf(this.awaitsConnection, link.hasGivenFetch);
    if (wait) reword(error, `${error.message}. ${wait}`);
    this.end(error);
    this.abortRequest?.(cause);
  }

  /** False if it has already ended. */
  #finish(): boolean {
    if (this.isEnded) return false;
    this.isEnded = true;
    this.#stopTimers();
    this.#stopSignal?.();
    return true;
  }

  #stopTimers(): void {
    this.#stopDeadline?.();
    this.#stopHeaderTimeout?.();
    this.#stopSlow?.();
    this.#stopDeadline = undefined;
    this.#stopHeaderTimeout = undefined;
    this.#stopSlow = undefined;
  }
}

function ignore(): undefined {
  return undefined;
}

/**
 * The result runs a function in a microtask, in the current async context. A promise runs its continuation in the
 * context that has registered it, whoever resolves it.
 */
function captureContext(): (act: () => void) => void {
  const acts: (() => void)[] = [];
  let wake: () => void;
  const wait = (): void =>
    void new Promise<void>((resolve) => {
      wake = resolve;
    }).then(() => {
      wait();
      for (const act of acts.splice(0)) act();
    });
  wait();
  return (act) => {
    acts.push(act);
    wake();
  };
}
