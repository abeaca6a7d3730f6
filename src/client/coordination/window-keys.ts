/**
 * Keeps different windows on one key apart (docs/internals/locks.md#limiters). A key's metadata names the window that
 * uses it. Any other window counts in a side key, for as long as that lives.
 */
import { LOG_SLACK_MS } from "../../core/atomic/window-log.ts";
import type { GyreClient, GyreValue } from "../contract/types.ts";
import type { Call } from "./algorithm.ts";
import { outlastCrowd } from "./crowd.ts";
import { msOf, read, sideKeyOf } from "./keys.ts";
import { demandKind, noteKind } from "./kinds.ts";
import { setNewest, sharedMap } from "./shared.ts";

export interface Window {
  readonly algorithm: "fixed" | "sliding";
  readonly limit: number;
  readonly windowMs: number;
  readonly namespace: string;
  /** The program's own clock, if it has passed one. */
  readonly clock: (() => number) | undefined;
  readonly nowMs: () => number;
}

/** A value, or the result of a get in a batch. */
export type Stored = Pick<GyreValue, "json"> & { readonly metadata?: unknown };

/** Returns the new value, null to delete the key, or undefined to leave it. It may be called again. */
type Change = (value: GyreValue | undefined) => string | null | undefined;

/** How far this machine's clock may be behind the nodes'. */
const CLOCK_SLACK_MS = 60_000;
/** Over all limiters of a cluster. A key that is forgotten costs its next call more gets. */
const REMEMBERED_MAX = 50_000;
/** Bounds the memory, in case a program computes its windows. */
const DISPLACED_MAX = 1_000;

/** The windows that have needed a side key, by namespace and name. */
const displaced = sharedMap<true>("displaced windows");

/** By `idOf`, until when a window will use a key. Oldest first. */
const remembered = sharedMap<number>("windows");

export class WindowKeys {
  readonly #client: GyreClient;
  readonly #window: Window;
  readonly #name: string;
  /** The namespace and the name. */
  readonly #fullName: string;

  constructor(client: GyreClient, window: Window) {
    this.#client = client;
    this.#window = window;
    this.#name = `${window.algorithm}-${window.windowMs}`;
    this.#fullName = `${window.namespace} ${this.#name}`;
  }

  /** Whether a limiter of this process with this window has found another window on a key of this namespace. */
  get wasDisplaced(): boolean {
    const windows = displaced(this.#client);
    return windows.has(this.#fullName) || windows.size === DISPLACED_MAX;
  }

  /** The same for all limiters that share this count. */
  idOf(key: string): string {
    return `${this.#fullName} ${this.#client.prefix}${key}`;
  }

  remember(key: string, untilMs: number): void {
    setNewest(remembered(this.#client), this.idOf(key), untilMs, REMEMBERED_MAX);
  }

  /** The time that `remember` got, unless it has passed. */
  recall(key: string): number | undefined {
    const untilMs = remembered(this.#client).get(this.idOf(key)) ?? 0;
    return untilMs > this.#window.nowMs() ? untilMs : undefined;
  }

  /**
   * Reads the key with one request, also for a limiter that is made for each call. Undefined unless the key is this
   * window's or free: `update` handles all other cases, and retries a get that has failed.
   * A missing key does not show that the namespace is atomic.
   */
  async find(key: string, call: Call): Promise<{ readonly value?: Stored } | undefined> {
    if (this.wasDisplaced) return undefined;
    if (this.recall(key) !== undefined) {
      const got = await read(this.#client, key, call());
      if (got) return this.owns(got.value) ? got : undefined;
    }
    const keys = [key, sideKeyOf(this.#client, key, this.#name) ?? []].flat();
    const gets = keys.map((each) => ({ op: "get", key: each }) as const);
    const results = await this.#client.batch(gets, call());
    if (results.every(({ error }) => error?.["code"] === "not_found")) return {};
    const [value] = results;
    return value?.revision !== undefined && this.owns(value) ? { value } : undefined;
  }

  /**
   * Changes this window's value by compare-and-swap. A write begins a new lifetime. Returns the key that has it.
   * `proof` is a request under way that only an atomic namespace accepts, which saves looking up the kind.
   */
  async update(key: string, change: Change, call: Call, proof?: Promise<unknown>): Promise<string> {
    const sideKey = sideKeyOf(this.#client, key, this.#name);
    const readSide = () => read(this.#client, sideKey, call());
    // These run beside the first get.
    const checked =
      proof?.then(() => noteKind(this.#client, "atomic", call())) ?? this.checkKind(call);
    let early = this.recall(key) === undefined ? readSide() : undefined;
    for (const promise of [checked, early]) promise?.catch(() => undefined);
    let isDisplaced = false;
    const changeUnlessDisplaced = async (value: GyreValue | undefined) => {
      await checked;
      const side = early;
      early = undefined;
      const use = this.#useOf(value);
      if (use === "other" && sideKey === undefined)
        throw new RangeError(
          "Cannot use a key this long for two different windows. Give each rate limiter its own prefix",
        );
      isDisplaced = use === "other" || (use === "open" && !!(await (side ?? readSide())));
      return isDisplaced ? undefined : change(value);
    };
    await this.#update(key, changeUnlessDisplaced, call);
    if (!isDisplaced || sideKey === undefined) return key;
    remembered(this.#client).delete(this.idOf(key));
    if (!this.wasDisplaced) displaced(this.#client).set(this.#fullName, true);
    await this.#update(sideKey, change, call);
    return sideKey;
  }

  /** Whether the value bears this window's name. */
  owns(value: Stored): boolean {
    return windowNameOf(value) === this.#name;
  }

  #useOf(value: GyreValue | undefined): "own" | "other" | "open" {
    const name = windowNameOf(value);
    if (name !== undefined) return name === this.#name ? "own" : "other";
    // A stored value may name no window, but a longer one shows in the expiry.
    const { nowMs, windowMs } = this.#window;
    return value?.expires && msOf(value.expires) > nowMs() + windowMs + CLOCK_SLACK_MS
      ? "other"
      : "open";
  }

  async #update(
    key: string,
    change: (value: GyreValue | undefined) => ReturnType<Change> | Promise<ReturnType<Change>>,
    call: Call,
  ): Promise<void> {
    const isLog = this.#window.algorithm === "sliding";
    const options = {
      ttl: (this.#window.windowMs + (isLog ? LOG_SLACK_MS : 0)) / 1000,
      contentType: isLog ? "application/json" : "text/plain",
      metadata: { window: this.#name },
      ifUnchanged: true,
    };
    await outlastCrowd(call, (next) =>
      this.#client.update(key, ([value]) => change(value), { ...next, ...options }),
    );
  }

  /** A plain namespace would take the writes, and let too many requests pass. */
  async checkKind(call: Call): Promise<void> {
    await demandKind(this.#client, "atomic", `a ${this.#window.algorithm} window`, call());
  }
}

function windowNameOf(value: Stored | undefined): unknown {
  return (value?.metadata as { readonly window?: unknown } | undefined)?.window;
}
