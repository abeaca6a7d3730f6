/** What the hub is asked, and what it tells a reader. */
import type { NamespaceEntry } from "../../core/layout/layout.ts";
import type { KeyState } from "./key-state.ts";
import type { WatchId } from "./position.ts";
import type { Subject } from "./subscriptions.ts";

export interface WatchRequest {
  readonly namespace: NamespaceEntry;
  readonly subject: Subject;
  readonly withState: boolean;
  readonly omitsDead: boolean;
  readonly withValues: boolean;
  readonly withExpiries: boolean;
  readonly beatMs: number;
  readonly resumeFrom: WatchId | null;
  /** When the request arrived, by the machine's monotonic clock. Marks count from here. */
  readonly startedMs: number;
  /**
   * Runs a page of the watcher's first pass, when the node has time for it. `page` resolves with the number of its
   * keys. Later passes do not wait.
   */
  readonly pace?: (isVoid: () => boolean, page: () => Promise<number>) => Promise<void>;
}

/** A put or a delete. Watchers share the object, so an interface can encode it once. */
export interface KeyEvent extends Pick<KeyState, "shown" | "isExpired" | "revision"> {
  readonly kind: "key";
  readonly key: string;
}

export type WatchEvent =
  | KeyEvent
  | { readonly kind: "sync"; readonly id: string; readonly atMs: number }
  | { readonly kind: "reset" }
  /** A beat without a mark: the connection is alive. */
  | { readonly kind: "idle" };

export type WatchEnd =
  | "namespace-deleted"
  | "namespace-renewed"
  | "namespace-closed"
  | "no-majority"
  | "too-slow"
  | "stopping"
  | "failed";

/** A reader's side of a watch. */
export interface WatchHandle {
  /** Calls `onReady` once, when `take` has something. */
  whenReady(onReady: () => void): void;
  /** The next events, in order. */
  take(): readonly WatchEvent[];
  /** The reader has left. May be called again, and after the end. */
  close(): void;
}

/** Called at most once, never during `open` or after `close`; with null after WATCH_LIFE_MS. */
export type OnEnd = (why: WatchEnd | null) => void;

export interface Watches {
  open(request: WatchRequest, onEnd: OnEnd): WatchHandle | WatchEnd | "full";
}
