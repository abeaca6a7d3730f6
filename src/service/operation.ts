/** What the service's entry knows of an operation before it runs. */
import type { KeyRight, Permit } from "../core/access/permit.ts";

interface Described<Kind, Key> {
  readonly kind: Kind;
  /** The caller. */
  readonly permit: Permit;
  /** As the caller named it: it may be malformed, or not exist. */
  readonly namespace: string;
  readonly key: Key;
}

/** `change` is a request that does not say whether it is an add, a touch or a take. It ends in a refusal. */
export type KeyOperation = Described<
  "get" | "put" | "delete" | "add" | "touch" | "take" | "change" | "explain",
  string
>;

export interface ListOperation extends Described<"list", null> {
  /** `start` is inclusive and `end` exclusive. A null `end` is unbounded. */
  readonly start: Uint8Array;
  readonly end: Uint8Array | null;
}

/** The start of a watch, of `key` or else of `prefix`. The stream that follows is not part of the operation. */
export interface WatchOperation extends Described<"watch", string | null> {
  readonly prefix: string;
  readonly withValues: boolean;
}

/** Each item is an operation of its own, which has the batch as its parent. */
export interface BatchOperation extends Described<"batch", null> {
  /** The caller needs one of them for some key of the namespace. */
  readonly rights: readonly KeyRight[];
}

/** Reads or changes the state of the cluster, its namespaces or its tokens, or backs up or restores its data. */
export interface AdminOperation extends Omit<Described<"admin", null>, "namespace"> {
  /** The method and the path of the route, such as `DELETE /v1/namespaces/{ns}`. */
  readonly action: string;
  /** Null unless the path names one. */
  readonly namespace: string | null;
}

export type Operation =
  | KeyOperation
  | ListOperation
  | WatchOperation
  | BatchOperation
  | AdminOperation;

export function batchOperation(
  permit: Permit,
  namespace: string,
  rights: readonly KeyRight[],
): BatchOperation {
  return { kind: "batch", permit, namespace, key: null, rights };
}

export function adminOperation(
  permit: Permit,
  action: string,
  namespace: string | null,
): AdminOperation {
  return { kind: "admin", permit, namespace, key: null, action };
}
