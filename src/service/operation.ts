/** What the service's entry knows of an operation before it runs. */
import type { Caller } from "../core/access/fair-shares.ts";
import type { KeyRight, Permit } from "../core/access/permit.ts";
import type { Patience } from "./admission/admission.ts";
import type { Client } from "./admission/tenant.ts";
import type { Remote } from "./audit.ts";

export interface AuditedClient extends Client {
  /** For audit events. Absent if it is not known. */
  remote?(): Remote;
}

export interface RelayedClient {
  /** How long the request was under way between the members of this machine. Undefined if it was not. */
  relayMs?(): number | undefined;
}

/** A client that sends a body. */
export interface Sender extends AuditedClient {
  /** The length of the value or the batch, if it is known in advance. Must not throw. */
  readonly announcedBytes?: number | undefined;
}

interface Described<Kind, Key> {
  readonly kind: Kind;
  /** The caller. */
  readonly permit: Permit;
  /** As the caller named it: it may be malformed, or not exist. */
  readonly namespace: string;
  readonly key: Key;
  /** Asked only if the operation has to wait. */
  readonly client: Patience & AuditedClient & RelayedClient;
}

/**
 * `change` is a request that does not say whether it is an add, a touch or a take. It ends in a refusal. Only a
 * transaction has a `check`.
 */
export interface KeyOperation
  extends Described<
    "get" | "put" | "delete" | "add" | "touch" | "take" | "change" | "check" | "explain",
    string
  > {
  /** Of a put, as far as it is known in advance; otherwise 0. */
  readonly valueBytes: number;
}

export interface ListOperation extends Described<"list", null> {
  /** `start` is inclusive and `end` exclusive. A null `end` is unbounded. */
  readonly start: Uint8Array;
  readonly end: Uint8Array | null;
  /** The most keys that it may return. */
  readonly limit: number;
  /** The gets of the values are its parts. */
  readonly withValues: boolean;
}

/** The start of a watch, of `key` or else of `prefix`. The stream that follows is not part of the operation. */
export interface WatchOperation extends Described<"watch", string | null> {
  readonly prefix: string;
  readonly withValues: boolean;
}

/** A batch or a transaction. Each item is an operation of its own, which has this one as its parent. */
export interface BatchOperation extends Described<"batch", null> {
  /** The caller needs one of them for some key of the namespace. */
  readonly rights: readonly KeyRight[];
  /** Null if it is not known in advance. */
  readonly bodyBytes: number | null;
}

/** Reads or changes the state of the cluster, its namespaces or its tokens, or backs up or restores its data. */
export interface AdminOperation extends Omit<Described<"admin", null>, "namespace" | "client"> {
  /** The method and the path of the route, such as `DELETE /v1/namespaces/{ns}`. */
  readonly action: string;
  /** Null unless the path names one. */
  readonly namespace: string | null;
}

export type Operation =
  KeyOperation | ListOperation | WatchOperation | BatchOperation | AdminOperation;

export type ClientOperation = Exclude<Operation, AdminOperation>;

export function callerOf({
  namespace,
  permit,
}: Pick<KeyOperation, "namespace" | "permit">): Caller {
  return { namespace, tokenId: permit.id };
}

export function batchOperation(
  permit: Permit,
  namespace: string,
  rights: readonly KeyRight[],
  sender: Sender,
): BatchOperation {
  const bodyBytes = sender.announcedBytes ?? null;
  return { kind: "batch", permit, namespace, key: null, rights, bodyBytes, client: sender };
}

export function adminOperation(
  permit: Permit,
  action: string,
  namespace: string | null,
): AdminOperation {
  return { kind: "admin", permit, namespace, key: null, action };
}
