/** What a client and its sessions share. */
import type { KeptNumbers } from "../core/base/json-numbers.ts";
import type { WrittenKeys } from "./caching.ts";
import type { NamespaceKind } from "./errors.ts";
import type { Pacer, Requester, RequesterOptions } from "./request.ts";
import type { Outgoing } from "./upload.ts";
import type { WriteIds } from "./write-ids.ts";

export interface Defaults {
  readonly namespace: string;
  readonly numbers: KeptNumbers;
  readonly hasTimeout: boolean;
  readonly transport: RequesterOptions;
  readonly atomic: boolean | undefined;
  /** Has no session. */
  readonly pacer: Requester & Pacer;
  readonly written: WrittenKeys;
  readonly ids: WriteIds;
}

/** The kind of namespace that a request and the client's options call for. */
export function neededKind(
  { atomic, namespace }: Defaults,
  name: string,
  request?: Outgoing,
): NamespaceKind {
  return request?.isChange || (atomic && name === namespace) ? "atomic" : "plain";
}
