/** One request that carries the attempts of several calls, for `coalesce` and for a backlog alike. */

import { GyreConnectionError, isClientError } from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import { CONTENT_TYPE, JSON_TYPE, randomId, WRITE_ID } from "../contract/wire.ts";
import {
  type ItemResult,
  itemsOf,
  outcomeWithoutItem,
  responseOf,
  wasLeftOut,
} from "../encoding/batch-items.ts";
import { Attempt, copyOfFailure, type Outcome } from "../transport/attempt.ts";
import type { Outgoing } from "../transport/request.ts";
import { sharedTimers } from "../transport/system-world.ts";
import type { BatchSizes } from "./batch-sizes.ts";
import { fixedIdOf, needsBatchId, type Operation } from "./operation.ts";

/** A node may delay or refuse a body above 256 KiB for lack of memory. This leaves room for keys beyond ASCII. */
const BODY_CHARACTERS_MAX = 192 * 1024;
/** A node refuses the gets beyond this, which then go alone. */
const ACCEPT = `${JSON_TYPE}; max-bytes=${4 * 1024 * 1024}`;

export interface BatchItem {
  readonly attempt: Attempt;
  readonly operation: Operation;
  /**
   * Whether a refusal for lack of time or capacity counts as that of its call, which then waits and keeps to the retry
   * budget. Otherwise it goes alone: a batch must not fail a call that has not asked for one, or cannot retry.
   */
  readonly takesRefusals: boolean;
}

export class Batch<Item extends BatchItem> {
  readonly #sizes: BatchSizes;
  readonly #operationsMax: number;
  readonly #getsMax: number;
  /** By key. Gets of one key share an operation. */
  readonly #operations = new Map<string, { readonly json: string; readonly index: number }>();
  /** The items that still wait for the response, and the index of each one's result. */
  readonly #items = new Map<Item, number>();
  #gets = 0;
  #characters = 0;

  constructor(sizes: BatchSizes) {
    this.#sizes = sizes;
    this.#operationsMax = sizes.operationsMax;
    this.#getsMax = sizes.getsMax;
  }

  /** The calls that it carries. */
  get size(): number {
    return this.#items.size;
  }

  get operations(): number {
    return this.#operations.size;
  }

  /** False if the batch is full, or has another operation on the key. REQUIRES: all items have the same `groupOf`. */
  add(item: Item): boolean {
    const { key, json, isGet } = item.operation;
    const { size } = this.#operations;
    let operation = this.#operations.get(key);
    if (operation === undefined) {
      const isFull =
        size >= this.#operationsMax ||
        (isGet && this.#gets >= this.#getsMax) ||
        this.#characters + json.length > BODY_CHARACTERS_MAX;
      if (isFull && size > 0) return false;
      operation = { json, index: size };
      this.#operations.set(key, operation);
      this.#characters += json.length;
      if (isGet) this.#gets++;
    } else if (!isGet || operation.json !== json) return false;
    this.#items.set(item, operation.index);
    return true;
  }

  /**
   * Starts the timers of the items, and returns the attempt that carries them, which the caller must send. It is
   * cancelled when the last item gives up. REQUIRES: the batch has an item.
   *
   * @param sendAlone gets each item that the batch has not served, and has certainly not executed if it is a write.
   */
  depart(needMs: number, sendAlone: (item: Item) => void): Attempt {
    const attempts = Array.from(this.#items.keys(), ({ attempt }) => attempt);
    const { link, endpoint } = (attempts[0] as Attempt).plan;
    const onHeaders = (headers: Headers): void => {
      for (const { attempt } of this.#items.keys()) attempt.onHeaders(headers);
    };
    const judge = (outcome: Outcome): Outcome => {
      this.#settle(outcome, sendAlone);
      return outcome;
    };
    const carrier = new Attempt({
      link: { ...link, onHeaders },
      request: this.#request(),
      endpoint,
      deadlineMs: Math.max(...attempts.map(({ plan }) => plan.deadlineMs)),
      observer: { judge },
    });
    // Such an error comes before anything is sent. Alone, each call gets its own.
    const ended = carrier.outcome.catch(() => {
      for (const item of this.#takeItems().keys()) sendAlone(item);
    });
    // A timer for each call would cost as much as the rest of it.
    const timers = sharedTimers(link.world);
    for (const item of this.#items.keys()) {
      const leave = (): void => {
        if (this.#items.delete(item) && this.#items.size === 0) carrier.cancel();
      };
      item.attempt.batchEnded = ended;
      item.attempt.depart(leave, needMs, timers);
    }
    return carrier;
  }

  #request(): Outgoing {
    const [first] = this.#items.keys();
    return {
      method: "POST",
      kind: this.#gets === this.operations ? "get" : "write",
      target: (first as Item).operation.target,
      headers: { [CONTENT_TYPE]: JSON_TYPE, accept: ACCEPT, ...this.#shareWriteId() },
      body: `{"ops":[${Array.from(this.#operations.values(), ({ json }) => json).join()}]}`,
      repeatable: false,
      accept: [200],
    };
  }

  /**
   * The writes take the batch's id as their own. It names the same receipt without the batch, so a retry finds that
   * whichever way it travels.
   */
  #shareWriteId(): Record<string, string> {
    const writes = [...this.#items.keys()]
      .map(({ attempt }) => attempt.plan)
      .filter(({ request }) => needsBatchId(request));
    const [first] = writes;
    if (!first) return {};
    const issuedMs = first.request.headers?.[WRITE_ID]?.split(".")[2];
    const header = { [WRITE_ID]: fixedIdOf(first) ?? `${randomId()}.1.${issuedMs}` };
    for (const { request } of writes) Object.assign(request.headers ?? {}, header);
    return header;
  }

  #takeItems(): Map<Item, number> {
    const items = new Map(this.#items);
    this.#items.clear();
    return items;
  }

  #settle(outcome: Outcome, sendAlone: (item: Item) => void): void {
    const items = this.#takeItems();
    if (isClientError(outcome)) {
      for (const { attempt } of items.keys()) attempt.end(copyOfFailure(outcome));
      return;
    }
    this.#sizes.onBatch(outcome, this.#gets);
    const results = itemsOf(outcome, this.operations);
    for (const [item, index] of items) {
      const own = outcomeFor(item, results?.[index], outcome);
      if (own) item.attempt.end(own);
      else sendAlone(item);
    }
  }
}

function outcomeFor(
  { attempt, takesRefusals }: BatchItem,
  result: ItemResult | undefined,
  response: HttpResponse,
): Outcome | null {
  const { request } = attempt.plan;
  if (!result) return outcomeWithoutItem(request, response, takesRefusals);
  try {
    if (wasLeftOut(result) && !takesRefusals) return null;
    return responseOf(request, result, response);
  } catch (cause) {
    return new GyreConnectionError(response.endpoint, { cause });
  }
}
