/** An attempt that waits for a connection, and how it may travel. */

import {
  altersRequests,
  needsBatchId,
  type Operation,
  operationOf,
} from "../coalesce/operation.ts";
import type { ClientWorld, HttpResponse } from "../contract/http.ts";
import { LAYOUT } from "../contract/wire.ts";
import type { Attempt } from "../transport/attempt.ts";
import { type Outgoing, Upload } from "../transport/upload.ts";

export interface Waiter {
  readonly world: ClientWorld;
  readonly request: Outgoing;
  /** As it was when the wait began. */
  readonly attempt: Attempt;
  /** The bound of its client. */
  readonly connections: number;
  readonly deadlineMs: number;
  readonly resolve: (response: HttpResponse) => void;
  readonly reject: (error: unknown) => void;
  /** Runs `act` in a microtask, in the async context of the call. */
  readonly resume: (act: () => void) => void;
}

/**
 * Makes `resume` for the current async context, from which a custom `fetch` may take credentials or a trace. A promise
 * runs its continuation in the context that has registered it, whoever resolves it.
 */
export function captureContext(): Waiter["resume"] {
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

/**
 * Requests of one kind take about equally long. `open` ones can take any time: raw requests, whose meaning is unknown,
 * and uploads, which go at the pace of their source. `crowded` ones wait behind another write of their key.
 */
export type Kind = "read" | "write" | "open" | "crowded" | "batch";

export function kindOf({ subject, body, isGet }: Outgoing): Kind {
  if (!subject || body instanceof Upload) return "open";
  return isGet ? "read" : "write";
}

/** Null for headers that rule out batches. */
const headerTexts = new WeakMap<Attempt["headers"], string | null>();

/** Null if the attempt must travel alone. Attempts with the same `group` may share a batch. */
export function batchingOf({
  request,
  attempt,
}: Waiter): { readonly operation: Operation; readonly group: string } | null {
  const headers = textOf(attempt.headers);
  const operation = headers === null ? null : operationOf(request, true);
  if (operation === null) return null;
  // A batch ends with its slowest operation, so gets stay apart from writes, and short timeouts from long ones.
  const sort = request.isGet ? "gets" : needsBatchId(request);
  return {
    operation,
    group: `${sort} ${Math.clz32(attempt.leftMs)} ${operation.target} ${headers}`,
  };
}

function textOf(headers: Attempt["headers"]): string | null {
  let text = headerTexts.get(headers);
  if (text === undefined) {
    // Routing's header means the same for a batch.
    const alters = Object.keys(headers).some((name) => name !== LAYOUT && altersRequests(name));
    text = alters ? null : JSON.stringify(headers);
    headerTexts.set(headers, text);
  }
  return text;
}

/** The attempt with the time that is left now. */
export function attemptNow({ world, attempt, deadlineMs }: Waiter, needMs: number): Attempt {
  return withTime(attempt, deadlineMs - world.nowMs(), needMs);
}

export function withTime(attempt: Attempt, leftMs: number, needMs: number): Attempt {
  // Keeping time for another node would break off an attempt that is about to succeed.
  return { ...attempt, leftMs, othersLeft: leftMs < 2 * needMs ? 0 : attempt.othersLeft };
}
