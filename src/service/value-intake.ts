/** Receives the value of a put: a small one into memory, a large one piece by piece into its own file. */

import type { Caller } from "../core/access/fair-shares.ts";
import { byteString } from "../core/base/bytes.ts";
import { counted } from "../core/base/counted.ts";
import type { Key } from "../core/base/key.ts";
import {
  LARGE_VALUE_BYTES,
  LARGE_VALUE_BYTES_PER_SECOND,
  PIECE_BYTES,
  REQUEST_TIMEOUT_MAX_MS,
  VALUE_BYTES_MAX,
} from "../core/base/limits.ts";
import type { Consistency } from "../core/layout/consistency.ts";
import type { Env } from "../env/env.ts";
import { DiskFaultError } from "../env/files.ts";
import { within } from "../env/worker.ts";
import type { PutContent, UploadWriter } from "../replication/replica/requests.ts";
import { callerOf, type KeyOperation } from "./operation.ts";
import type { ServiceParts } from "./parts.ts";
import { notReady, overloaded, Refusal } from "./refusal.ts";

export type ReceivedValue = Pick<PutContent, "value" | "bodyDigest">;

/** How often a waiting upload looks for a stalled disk and a client that has gone. */
const CHECK_MS = 500;

interface Target {
  readonly key: Key;
  readonly operation: KeyOperation;
}

/** The longest value that a put may store above its namespace's quota. */
export interface ValueAllowance {
  readonly bytesMax: number;
  readonly refuse: () => Refusal;
}

/** Holds the start of a value until it turns out to be large. */
interface ValueBuffer {
  add(bytes: Uint8Array): void;
  take(): Uint8Array;
}

/** Call either `whole`, or `begin`, `add` and `end`. Both ways enforce the namespace's size limit. */
export class ValueIntake {
  readonly bytesMax: number;
  readonly #parts: ServiceParts;
  readonly #target: Target;
  #allowance: ValueAllowance | null = null;
  /** A retried write is recognised by its value's digest. */
  readonly #needsDigest: boolean;
  #buffer: ValueBuffer | null = null;
  #onLarge: (() => Promise<unknown>) | undefined;
  #bytes = 0;
  #writer: UploadWriter | null = null;
  /** The writer of a large value that is complete. */
  #ended: UploadWriter | null = null;
  #release: (() => void) | null = null;
  #sha256: ReturnType<Env["crypto"]["sha256InParts"]> | null = null;

  constructor(parts: ServiceParts, target: Target, valueBytesMax: number, needsDigest: boolean) {
    this.bytesMax = Math.min(valueBytesMax, VALUE_BYTES_MAX);
    this.#parts = parts;
    this.#target = target;
    this.#needsDigest = needsDigest;
  }

  get caller(): Caller {
    return callerOf(this.#target.operation);
  }

  /** Lowers the limit, for a namespace above its quota. @throws Refusal if the announced length is above it. */
  restrict(allowance: ValueAllowance, announcedBytes: number): void {
    this.#allowance = allowance;
    if (announcedBytes > allowance.bytesMax) throw allowance.refuse();
  }

  /** REQUIRES: at most LARGE_VALUE_BYTES. @throws Refusal */
  whole(value: Uint8Array): ReceivedValue {
    this.#checkSize(value.length);
    return { value, bodyDigest: this.#needsDigest ? digest128(this.#parts.env, value) : "" };
  }

  /** `buffer` is null for a value that is known to be large. `onLarge` is awaited before the file is opened. */
  begin(buffer: ValueBuffer | null, onLarge?: () => Promise<unknown>): void {
    this.#buffer = buffer;
    this.#onLarge = onLarge;
  }

  /** Resolves when it is ready for more. @throws Refusal, DiskFullError */
  async add(bytes: Uint8Array): Promise<void> {
    this.#bytes += bytes.length;
    this.#checkSize(this.#bytes);
    let next = bytes;
    if (this.#writer === null) {
      this.#buffer?.add(bytes);
      if (this.#buffer !== null && this.#bytes <= LARGE_VALUE_BYTES) return;
      await this.#onLarge?.();
      this.#checkClient();
      this.#writer = this.#parts.store.beginValue(this.#target.key);
      if (this.#needsDigest) this.#sha256 = this.#parts.env.crypto.sha256InParts();
      next = this.#buffer?.take() ?? bytes;
    }
    await this.#write(this.#writer, next);
  }

  /** Splits the bytes, because Bun delivers chunks that would block the event loop for too long. */
  async #write(writer: UploadWriter, bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      const piece = bytes.subarray(at, at + PIECE_BYTES);
      this.#sha256?.add(piece);
      await this.#watch(writer, writer.write(piece));
    }
  }

  /** Waits for as long as the work or the queue ahead of it moves. `close` abandons a refused file. @throws Refusal */
  async #watch<T>(writer: UploadWriter, work: Promise<T>): Promise<T> {
    const { env, requestTimeoutMs } = this.#parts;
    const wrapped = work.then(
      (result) => ({ result }),
      (error: unknown) => this.#refuseIfDiskFault(error),
    );
    do {
      const done = await within(env.clock, CHECK_MS, wrapped);
      if (done !== undefined) return done.result;
      this.#checkClient();
    } while (writer.stalledMs() < timeoutForBytesMs(requestTimeoutMs, this.#bytes));
    throw overloaded(
      "This node's disk has stalled, and did not store the value. Nothing was stored; use another node",
    );
  }

  /** The put itself has not begun, so its client may safely send it to another node. Rethrows other errors. */
  #refuseIfDiskFault(error: unknown): never {
    if (!(error instanceof DiskFaultError)) throw error;
    this.#parts.env.logger.error("value-not-stored", { error: error.message });
    throw notReady(
      `This node's disk has failed: ${error.message}. Nothing was stored; use another node`,
    );
  }

  /** After a long wait, the put could hide what its client has written since it gave up. @throws Refusal */
  #checkClient(): void {
    if (this.#target.operation.client.isGone?.() !== true) return;
    throw overloaded("The client has disconnected: nothing was stored");
  }

  /** After `end`: waits until a large value has reached enough owners for its put. @throws Refusal */
  async deliver(consistency: Consistency): Promise<void> {
    if (this.#ended !== null) await this.#watch(this.#ended, this.#ended.deliver(consistency));
    this.#checkClient();
  }

  async end(): Promise<ReceivedValue> {
    if (this.#writer === null) return this.whole(this.#buffer?.take() ?? new Uint8Array(0));
    const value = await this.#watch(this.#writer, this.#writer.end());
    this.#ended = this.#writer;
    this.#writer = null;
    this.#release = value.release;
    return { value, bodyDigest: this.#sha256 === null ? "" : halfOf(this.#sha256.end()) };
  }

  /** Releases the file of a large value, complete or not. The entry calls it when the put has ended. */
  close(): void {
    this.#writer?.abandon();
    this.#release?.();
  }

  #checkSize(bytes: number): void {
    const { bytesMax } = this;
    if (this.#allowance !== null && bytes > this.#allowance.bytesMax)
      throw this.#allowance.refuse();
    if (bytes > bytesMax) throw valueTooLarge(bytesMax);
  }
}

export function valueTooLarge(bytesMax: number): Refusal {
  const message = `The value is larger than ${counted(bytesMax, "byte")}`;
  return new Refusal("payload_too_large", message, { bytesMax });
}

/** Half a SHA-256 as 16 characters, one per byte. */
export function digest128(env: Env, bytes: Uint8Array): string {
  return halfOf(env.crypto.sha256(bytes));
}

function halfOf(sha256: Uint8Array): string {
  return byteString(sha256.subarray(0, 16));
}

/** Extends a timeout by the time that the bytes need to reach each replica's disk. */
export function timeoutForBytesMs(timeoutMs: number, bytes: number): number {
  const moreMs = (bytes * 1000) / LARGE_VALUE_BYTES_PER_SECOND;
  return Math.max(timeoutMs, Math.min(REQUEST_TIMEOUT_MAX_MS, Math.ceil(timeoutMs + moreMs)));
}
