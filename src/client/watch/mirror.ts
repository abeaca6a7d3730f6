/** A local copy of a prefix or of named keys, kept current by a watch. */

import {
  cannotUse,
  checkCall,
  checkFunction,
  checkList,
  checkString,
  checkType,
  isObject,
} from "../contract/checks.ts";
import { disposable } from "../contract/disposal.ts";
import { GyreMirrorError } from "../contract/errors.ts";
import { type Known, refuseUnknown } from "../contract/known-options.ts";
import { MIRROR_OPTIONS } from "../contract/option-names.ts";
import type { SchemaOption } from "../contract/schema.ts";
import type { GyreValue } from "../contract/types.ts";
import type {
  GyreMirror,
  MirrorOptions,
  OpenMirror,
  WatchEvent,
  WatchPut,
} from "../contract/watch-types.ts";
import type { Bytes } from "../contract/wire.ts";
import { schemaOf } from "../encoding/content.ts";
import { pick, withInherited } from "../encoding/inherited.ts";
import { onAbort, unlessAborted } from "../transport/signals.ts";
import { wallMsOf } from "../transport/system-world.ts";
import { BEAT_SECONDS, type Renewal, type WatchContext } from "./reconnect.ts";
import { parseKeys } from "./several-keys.ts";
import { watch } from "./watch.ts";

const MIRROR_BYTES_DEFAULT = 64 * 1024 * 1024;
/** Roughly what the objects of one key take, so that many small keys reach the bound too. */
const ENTRY_OVERHEAD_BYTES = 512;
/** Enough to notice a silent server and to resume at another one before reads throw. */
const BEATS_UNTIL_STALE = 5;

const NEVER = Number.NEGATIVE_INFINITY;

/** A prefix, or whole keys. */
type Subject = string | readonly string[];
type SyncedOptions = NonNullable<Parameters<GyreMirror["synced"]>[0]>;

const SYNCED_OPTIONS: Known<SyncedOptions> = { signal: true };

interface Entry {
  /** Undefined if the value is too large for the stream. */
  readonly value: GyreValue | undefined;
  readonly etag: string;
  readonly expiresMs: number | undefined;
  readonly bytes: number;
}

/** Resolves at the first `sync`. */
export async function openMirror(
  context: WatchContext,
  given: Subject,
  options: MirrorOptions,
): Promise<OpenMirror> {
  if (!Array.isArray(given)) checkString("prefix", given);
  const subject = typeof given === "string" ? given : parseKeys(given);
  checkList(options);
  checkCall(options);
  for (const name of ["maxStaleMs", "maxBytes", "beat"] as const) {
    checkType(name, options[name], "number");
    if (!((options[name] ?? 1) > 0))
      throw cannotUse(`${options[name]} as ${name}: want a number above 0`);
  }
  refuseUnknown("mirror", options, MIRROR_OPTIONS);
  const mirror = new Mirror(context, subject, options);
  try {
    await mirror.reaches(NEVER);
  } catch (error) {
    await mirror.closed;
    throw options.signal?.aborted ? options.signal.reason : error;
  }
  return disposable(mirror, () => {
    mirror.close();
    // Reads and `closed` have reported an earlier failure.
    return mirror.closed.catch(() => undefined);
  });
}

/** A healthy mirror ages by up to a beat and a second. Under a tighter bound, reads would throw now and then. */
function beatOf({ beat, maxStaleMs }: MirrorOptions): number | undefined {
  if (maxStaleMs === undefined) return beat;
  const seconds =
    beat ?? Math.min(BEAT_SECONDS, Math.floor(maxStaleMs / 1000 / BEATS_UNTIL_STALE) || 1);
  const healthyMs = seconds * 1000 + 1000;
  if (maxStaleMs > healthyMs) return seconds;
  throw cannotUse(
    `${maxStaleMs} as maxStaleMs: want a number above ${healthyMs}, a beat and a second`,
  );
}

class Mirror implements GyreMirror {
  readonly closed: Promise<void>;
  readonly #subject: Subject;
  readonly #world: WatchContext["world"];
  readonly #maxStaleMs: number | undefined;
  readonly #maxBytes: number;
  readonly #stop = new AbortController();
  readonly #listeners = new Set<(key: string) => void>();
  /** Called after each `sync`, and at the end. */
  readonly #waiters = new Set<() => void>();
  readonly #renewal: Renewal = {};
  /** When `synced` was last called. */
  #wantedMs = NEVER;
  #ended: GyreMirrorError | undefined;
  /** What reads see. */
  #entries = new Map<string, Entry>();
  /** What events change. From a `reset` to the next `sync` it is a map of its own. */
  #incoming = this.#entries;
  #incomingBytes = 0;
  #timeMs = NEVER;
  #monotonicMs = NEVER;

  constructor(context: WatchContext, subject: Subject, options: MirrorOptions) {
    this.#subject = subject;
    this.#world = context.world;
    this.#maxStaleMs = options.maxStaleMs;
    this.#maxBytes = options.maxBytes ?? MIRROR_BYTES_DEFAULT;
    const events = watch(
      { ...context, needsAge: true },
      {
        ...pick(withInherited(options), "namespace", "retries", "onRetry"),
        beat: beatOf(options),
        ...(typeof subject === "string" ? { prefix: subject } : { keys: subject }),
        signal: this.#stop.signal,
        state: true,
        omitDeleted: true,
        values: true,
        expiries: false,
      },
      this.#renewal,
    );
    this.closed = this.#follow(events).finally(onAbort(options.signal, () => this.close()));
    // Reads report the failure too, so a program need not handle this promise.
    this.closed.catch(() => undefined);
  }

  get(key: string): GyreValue | undefined {
    this.#checkUsable();
    const entry = this.#entries.get(key);
    if (!entry) {
      checkString("a key", key);
      const subject = this.#subject;
      if (typeof subject === "string" ? key.startsWith(subject) : subject.includes(key))
        return undefined;
      throw this.#error("outside_prefix", `does not cover the key ${JSON.stringify(key)}`);
    }
    if (hasExpired(entry, this.#world)) return undefined;
    if (entry.value) return entry.value;
    const detail = `lacks the value of ${JSON.stringify(key)}, which is above 256 KiB: use client.get`;
    throw this.#error("value_too_large", detail);
  }

  getText(key: string): string | undefined {
    return this.get(key)?.text();
  }

  getJson<T>(key: string, options?: SchemaOption<unknown, T>): T | undefined {
    schemaOf("a mirror's getJson", options);
    return this.get(key)?.json(options);
  }

  keys(): string[] {
    this.#checkUsable();
    return [...this.#entries]
      .filter(([, entry]) => !hasExpired(entry, this.#world))
      .map(([key]) => key);
  }

  /** By both clocks: the monotonic one stands still while the machine sleeps, and the other can be set back. */
  get ageMs(): number {
    return Math.max(
      0,
      this.#world.nowMs() - this.#monotonicMs,
      wallMsOf(this.#world) - this.#timeMs,
    );
  }

  onChange(listener: (key: string) => void): () => void {
    checkFunction("listener", listener);
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  async synced(options: SyncedOptions = {}): Promise<void> {
    checkCall(options);
    refuseUnknown("synced", options, SYNCED_OPTIONS);
    this.#wantedMs = this.#world.nowMs();
    this.#renewal.renew?.(this.#wantedMs);
    await this.reaches(this.#wantedMs, options.signal);
  }

  /** Resolves at the next `sync` that names a later time. */
  reaches(monotonicMs: number, signal?: AbortSignal): Promise<void> {
    let check: () => void = () => undefined;
    const reached = new Promise<void>((resolve, reject) => {
      check = () => {
        if (this.#ended) reject(this.#ended);
        else if (this.#monotonicMs > monotonicMs) resolve();
      };
    });
    this.#waiters.add(check);
    if (this.#ended) check();
    return unlessAborted(reached, signal).finally(() => this.#waiters.delete(check));
  }

  close(): void {
    this.#end("is closed");
  }

  #end(detail: string, options?: ErrorOptions): void {
    this.#ended ??= this.#error("closed", detail, options);
    this.#stop.abort();
    this.#entries.clear();
    this.#incoming.clear();
    for (const check of this.#waiters) check();
  }

  /** Each read checks for itself, because no timer fires in a frozen process. */
  #checkUsable(): void {
    if (this.#ended) throw this.#ended;
    if (this.#maxStaleMs === undefined || this.ageMs <= this.#maxStaleMs) return;
    const detail = `is ${Math.ceil(this.ageMs)} ms old, and maxStaleMs is ${this.#maxStaleMs}`;
    throw this.#error("stale", detail);
  }

  #error(code: GyreMirrorError["code"], detail: string, options?: ErrorOptions): GyreMirrorError {
    const message = `The mirror of ${JSON.stringify(this.#subject)} ${detail}`;
    return new GyreMirrorError(code, message, options);
  }

  async #follow(events: AsyncIterable<WatchEvent>): Promise<void> {
    try {
      for await (const event of events) if (!this.#ended) this.#apply(event);
    } catch (cause) {
      this.#end(`has ended: ${(cause as Error | undefined)?.message}`, { cause });
      throw cause;
    }
  }

  #apply(event: WatchEvent): void {
    if (event.type === "reset") {
      this.#incoming = new Map();
      this.#incomingBytes = 0;
    } else if (event.type === "sync") {
      this.#monotonicMs = event.monotonicMs;
      this.#timeMs = event.timeMs;
      this.#publish();
      for (const check of this.#waiters) check();
      if (this.#monotonicMs <= this.#wantedMs) this.#renewal.renew?.(this.#wantedMs);
    } else this.#set(event.key, event.type === "put" ? this.#entryOf(event) : undefined);
  }

  /** A repeat keeps its entry, and with it the parsed value. */
  #entryOf({ key, etag, value, expiration, metadata }: WatchPut): Entry | undefined {
    const expiresMs = expiration === undefined ? undefined : expiration * 1000;
    const known = this.#entries.get(key);
    if (known?.etag === etag && known.expiresMs === expiresMs) return known;
    const textBytes = 2 * (key.length + (JSON.stringify(metadata)?.length ?? 0));
    const bytes = ENTRY_OVERHEAD_BYTES + textBytes + (value?.bytes.length ?? 0);
    const entry = { value: value && new MirroredValue(value), etag, expiresMs, bytes };
    return hasExpired(entry, this.#world) ? undefined : entry;
  }

  #set(key: string, entry: Entry | undefined): void {
    const before = this.#incoming.get(key);
    if (entry === before) return;
    this.#incomingBytes += (entry?.bytes ?? 0) - (before?.bytes ?? 0);
    if (this.#incomingBytes > this.#maxBytes) {
      const detail = `exceeds its maxBytes of ${this.#maxBytes}: narrow the prefix, or raise maxBytes`;
      throw this.#error("full", detail);
    }
    if (entry) this.#incoming.set(key, entry);
    else this.#incoming.delete(key);
    if (this.#incoming === this.#entries) this.#notify(key);
  }

  /** Drops what has expired, and replaces all entries at once if there was a `reset`. */
  #publish(): void {
    for (const [key, entry] of this.#incoming)
      if (hasExpired(entry, this.#world)) this.#set(key, undefined);
    const before = this.#entries;
    if (before === this.#incoming) return;
    this.#entries = this.#incoming;
    for (const key of new Set([...before.keys(), ...this.#entries.keys()]))
      if (before.get(key) !== this.#entries.get(key)) this.#notify(key);
  }

  #notify(key: string): void {
    for (const listener of [...this.#listeners]) {
      try {
        if (!this.#ended) listener(key);
      } catch (error) {
        // As in an EventTarget: the error is uncaught, and stops neither the mirror nor other listeners.
        queueMicrotask(() => {
          throw error;
        });
      }
    }
  }
}

function hasExpired({ expiresMs }: Entry, world: WatchContext["world"]): boolean {
  return expiresMs !== undefined && expiresMs <= wallMsOf(world);
}

/** A value that all readers of a mirror share. It decodes once, and no reader can change it for the others. */
class MirroredValue implements GyreValue {
  declare readonly contentType: string;
  declare readonly metadata: unknown;
  declare readonly expires: number | null;
  readonly #value: GyreValue;
  #text: string | undefined;
  #json: unknown;

  constructor(value: GyreValue) {
    this.contentType = value.contentType;
    this.metadata = deepFreeze(value.metadata);
    this.expires = value.expires;
    this.#value = value;
    Object.freeze(this);
  }

  /** A copy, because a typed array cannot be frozen. */
  get bytes(): Bytes {
    return this.#value.bytes.slice();
  }

  text(): string {
    this.#text ??= this.#value.text();
    return this.#text;
  }

  json<T>(options?: SchemaOption<unknown, T>): T {
    if (schemaOf("json", options)) return this.#value.json(options);
    if (this.#json === undefined) this.#json = deepFreeze(this.#value.json());
    return this.#json as T;
  }
}

/** Not recursive: JSON may nest deeper than the stack allows. */
function deepFreeze(root: unknown): unknown {
  const all = [root];
  for (const each of all) {
    if (!isObject(each)) continue;
    for (const child of Object.values(Object.freeze(each))) all.push(child);
  }
  return root;
}
