/** One request that carries the attempts of several calls. Each call keeps its own signal and timeout. */

import { GyreConnectionError } from "../contract/errors.ts";
import type { ClientWorld, HttpResponse } from "../contract/http.ts";
import { randomId } from "../contract/wire.ts";
import {
  executedNothing,
  itemsOf,
  responseOf,
  sharesFailure,
  wasLeftOut,
} from "../encoding/batch-items.ts";
import { WRITE_ID } from "../operations/write-ids.ts";
import type { Attempt, exchange } from "../transport/attempt.ts";
import type { Outgoing } from "../transport/upload.ts";
import { needsBatchId, type Operation } from "./operation.ts";
import type { BatchSizes } from "./sizes.ts";

/** A node may delay or refuse a body above 256 KiB for lack of memory. This leaves room for keys beyond ASCII. */
const BODY_CHARACTERS_MAX = 192 * 1024;

/** One attempt of one call. */
export interface Member {
  readonly request: Outgoing;
  readonly operation: Operation;
  readonly attempt: Attempt;
  /** The caller has not asked for batches, so a refusal of one is never its result. */
  readonly isPooled?: true;
  /** False if an operation that the node has left out should go alone, and not be retried. */
  readonly hasRetries: boolean;
  /** Runs `act` in the async context of the member's call. */
  readonly resume?: (act: () => void) => void;
  /** Set when the member is sent. */
  batch?: Batch;
  /** Null sends the request alone. Only the first `resolve` or `reject` counts. */
  resolve(response: HttpResponse | null): void;
  reject(error: unknown): void;
}

/** Splits members into as few batches as their endpoints, options and sizes allow. */
export function batchesOf(members: Iterable<Member>, sizes: BatchSizes): readonly Batch[] {
  const all: Batch[] = [];
  const open = new Map<string, Batch>();
  const waiting = [...members];
  const sharesId = waiting.some(({ request }) => needsBatchId(request));
  for (const member of waiting) {
    const { request, attempt, operation } = member;
    // A write with an idempotency key would leave the others of its batch without an id, and so without a receipt.
    const staysApart = sharesId && request.method !== "GET" && !needsBatchId(request);
    const group = `${staysApart} ${attempt.endpoint}${operation.target}`;
    if (open.get(group)?.add(member)) continue;
    const batch = new Batch(member, sizes);
    open.set(group, batch);
    all.push(batch);
  }
  return all;
}

/** The write id that a member must keep, because an earlier attempt may have left a receipt under it. */
function fixedIdOf({ request, attempt }: Member): string | undefined {
  return attempt.isRepeat && needsBatchId(request) ? request.headers?.[WRITE_ID] : undefined;
}

export class Batch {
  /** True once the response headers have arrived. */
  hasResponded = false;
  /** Resolves when the request is over. */
  ended: Promise<void> | undefined;
  readonly #first: Member;
  readonly #sizes: BatchSizes;
  /** The operations, by key. Gets of one key share an operation. */
  readonly #operations = new Map<string, { readonly json: string; readonly index: number }>();
  /** The members that still wait, and the index of each one's result. */
  readonly #waiting = new Map<Member, number>();
  #characters = 0;
  #controller: AbortController | undefined;

  constructor(first: Member, sizes: BatchSizes) {
    this.#first = first;
    this.#sizes = sizes;
    this.add(first);
  }

  /** False if the batch is full, or has another operation on the key, or cannot have the member's write id. */
  add(member: Member): boolean {
    if (fixedIdOf(member) !== fixedIdOf(this.#first)) return false;
    const { key, json } = member.operation;
    const { size } = this.#operations;
    let operation = this.#operations.get(key);
    if (operation === undefined) {
      const isFull =
        size >= this.#sizes.sizeMax(member.request.subject?.namespace) ||
        this.#characters + json.length > BODY_CHARACTERS_MAX;
      if (isFull && size > 0) return false;
      operation = { json, index: size };
      this.#operations.set(key, operation);
      this.#characters += json.length;
    } else if (member.request.method !== "GET" || operation.json !== json) return false;
    this.#waiting.set(member, operation.index);
    member.batch = this;
    return true;
  }

  /** Call when a member gives up. The request is aborted when the last one does. */
  leave(member: Member): void {
    this.#waiting.delete(member);
    if (this.#waiting.size === 0) this.#controller?.abort();
  }

  get endpoint(): string {
    return this.#first.attempt.endpoint;
  }

  /** Sends every member alone. */
  disband(): void {
    for (const member of this.#waiting.keys()) member.resolve(null);
  }

  /** Settles every member. */
  send(world: ClientWorld, send: typeof exchange): void {
    this.ended = this.#send(world, send);
  }

  async #send(world: ClientWorld, send: typeof exchange): Promise<void> {
    if (this.#waiting.size === 1) return this.disband();
    let response: HttpResponse;
    try {
      response = await this.#exchange(world, send);
    } catch (error) {
      // Other errors come before anything is sent. Alone, each call gets its own, as Next.js needs to stop a prerender.
      for (const member of this.#waiting.keys()) {
        if (error instanceof GyreConnectionError) member.reject(error);
        else member.resolve(null);
      }
      return;
    }
    this.#sizes.learn(this.#first.request.subject?.namespace, response);
    const items = itemsOf(response, this.#operations.size);
    const goesAlone = !items && this.#first.isPooled && executedNothing(response);
    for (const [{ request, hasRetries, resolve, reject }, index] of this.#waiting) {
      const item = items?.[index];
      try {
        if (goesAlone) resolve(null);
        else if (item === undefined) resolve(sharesFailure(request, response) ? response : null);
        // Coalescing must not fail a call. But a retry is better, because it waits and keeps to the budget.
        else if (!hasRetries && wasLeftOut(item)) resolve(null);
        else resolve(responseOf(request, item, response));
      } catch (cause) {
        reject(new GyreConnectionError(response.endpoint, { cause }));
      }
    }
  }

  /**
   * An id would override the idempotency key of a caller, and so is given only if there is none. The writes take it as
   * their own. It names the same receipt without the batch, so a retry finds that whichever way it travels.
   */
  #shareWriteId(): Record<string, string> {
    const writes = [...this.#waiting.keys()].filter(({ request }) => request.method !== "GET");
    if (writes.length === 0 || !writes.every(({ request }) => needsBatchId(request))) return {};
    const issuedMs = writes[0]?.request.headers?.[WRITE_ID]?.split(".")[2];
    const header = { [WRITE_ID]: fixedIdOf(this.#first) ?? `${randomId()}.1.${issuedMs}` };
    for (const { request } of writes) Object.assign(request.headers ?? {}, header);
    return header;
  }

  #exchange(world: ClientWorld, send: typeof exchange): Promise<HttpResponse> {
    const { attempt, operation } = this.#first;
    let leftMs = 0;
    for (const member of this.#waiting.keys()) leftMs = Math.max(leftMs, member.attempt.leftMs);
    this.#controller = new AbortController();
    const request: Outgoing = {
      method: "POST",
      target: operation.target,
      headers: {
        "content-type": "application/json",
        accept: "application/json",
        ...this.#shareWriteId(),
      },
      body: `{"ops":[${Array.from(this.#operations.values(), ({ json }) => json).join()}]}`,
      repeatable: false,
      accept: [200],
      signal: this.#controller.signal,
    };
    const fetch: ClientWorld["fetch"] = async (url, init) => {
      const response = await world.fetch(url, init);
      this.hasResponded = true;
      return response;
    };
    return send({ ...world, fetch }, request, { ...attempt, leftMs, hedge: undefined });
  }
}
