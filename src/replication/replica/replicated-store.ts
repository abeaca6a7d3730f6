/** What replication offers to the service layer. */

import type { Key } from "../../core/base/key.ts";
import type { NamespaceEntry } from "../../core/layout/layout.ts";
import type { Sibling } from "../../core/records/version.ts";
import type {
  BulkWork,
  ChangeOutcome,
  ChangeRequest,
  CountOutcome,
  CountRequest,
  Explanation,
  GetOutcome,
  GetRequest,
  ListOutcome,
  ListRequest,
  PutOutcome,
  PutRequest,
  UploadWriter,
  ValueReader,
} from "./requests.ts";
import type {
  GetTogetherOutcome,
  GetTogetherRequest,
  TransactOutcome,
  TransactRequest,
} from "./transaction-requests.ts";

/** All that the service layer may ask. Implemented by coordinator.ts. No method rejects for an expected outcome. */
export interface ReplicatedStore {
  /** Synchronous when this node is the only owner. */
  get(request: GetRequest): GetOutcome | Promise<GetOutcome>;
  put(request: PutRequest): Promise<PutOutcome>;
  /** REQUIRES: the namespace is not plain. */
  change(request: ChangeRequest): Promise<ChangeOutcome>;
  transact(request: TransactRequest): Promise<TransactOutcome>;
  /** REQUIRES: the namespace is atomic. */
  getTogether(request: GetTogetherRequest): Promise<GetTogetherOutcome>;
  list(request: ListRequest): Promise<ListOutcome>;
  count(request: CountRequest): Promise<CountOutcome>;
  /** Starts the operations in order, a slice at a time. Resolves when each has ended or was skipped. */
  inSlices(work: BulkWork): Promise<void>;
  /** A client has sent a single get, put or delete. Slices stay small for a while, to keep the next ones fast. */
  noteSingleRequest(): void;
  /** Stores a large value ahead of its put, and starts to send it to the owners. */
  beginValue(key: Key): UploadWriter;
  /** REQUIRES: a get has returned the sibling in this event-loop turn. `pieceTimeoutMs` applies to each read. */
  openValue(
    key: Key,
    namespace: NamespaceEntry,
    sibling: Sibling,
    pieceTimeoutMs: number,
  ): ValueReader;
  explain(key: Key, timeoutMs: number): Promise<Explanation>;
}
