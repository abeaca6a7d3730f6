/** Both ends of the peer messages of watch: asks sources and owners for this node's watchers, and responds to peers. */

import { wouldWait } from "../cluster/peers/queues/read-bypass.ts";
import {
  type MessageContext,
  type MessageHandlers,
  PeerError,
  type WireFields,
} from "../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../core/base/ids.ts";
import type { Key } from "../core/base/key.ts";
import { majorityOf } from "../core/layout/consistency.ts";
import type { CausalRecord } from "../core/records/version.ts";
import type { Clock } from "../env/clock.ts";
import { SqliteError } from "../env/sqlite.ts";
import type { AtomicKeys } from "./atomic/atomic-keys.ts";
import { showRow } from "./atomic/vote.ts";
import type { DataGuard } from "./data-guard.ts";
import { ask } from "./messages/ask.ts";
import type { ReadMessage } from "./messages/data-messages.ts";
import { notReady } from "./messages/refusals.ts";
import type { Replication } from "./replica/context.ts";
import { isUnsynced } from "./replica/rows.ts";
import { routeOf } from "./routing/route.ts";
import { ChangeSource } from "./watch/changes.ts";
import { CHANGES, type ChangesPage, type ChangesQuestion } from "./watch/changes-message.ts";
import { CONFIRM, encodeHeldRow } from "./watch/confirm-message.ts";
import { confirmAtomic } from "./watch/confirmed-atomic.ts";
import {
  CONFIRM_TIMEOUT_MS,
  ConfirmedReader,
  type ConfirmRequest,
  type StateRequest,
} from "./watch/confirmed-read.ts";
import type { WatchSources } from "./watch/hub-parts.ts";
import type { KeyState } from "./watch/key-state.ts";

export class WatchService implements WatchSources {
  readonly #r: Replication;
  readonly #atomic: AtomicKeys;
  readonly #guard: DataGuard;
  readonly #source: ChangeSource;
  readonly #reader: ConfirmedReader;
  #isClosed = false;

  /** `ringKeys` replaces CHANGES_RING_KEYS in tests. */
  constructor(
    r: Replication,
    atomic: AtomicKeys,
    guard: DataGuard,
    awakeClock: Clock,
    ringKeys?: number,
  ) {
    this.#r = r;
    this.#atomic = atomic;
    this.#guard = guard;
    this.#source = new ChangeSource(r, awakeClock, ringKeys);
    this.#reader = new ConfirmedReader(r);
  }

  handlers(): MessageHandlers {
    return [
      this.#guard.serve(CHANGES, (question, { from }) => this.#page(question, from)),
      this.#guard.serveEncoded(CONFIRM, (message, context) => this.#showRow(message, context)),
    ];
  }

  async changes(node: NodeId, question: ChangesQuestion): Promise<ChangesPage | null> {
    if (this.#isClosed) return null;
    if (node !== this.#r.self) {
      const options = { timeoutMs: question.waitMs + CONFIRM_TIMEOUT_MS, queue: "direct" } as const;
      return ask(this.#r, node, CHANGES, question, options);
    }
    try {
      return await this.#page(question, node);
    } catch (error) {
      if (error instanceof PeerError) return null;
      throw error;
    }
  }

  confirm(request: ConfirmRequest): Promise<KeyState | null> {
    // Rule 23: waiting for the timeout would hold up the polls and passes of other shards' watchers.
    if (this.#isMajorityDown(request.key)) return Promise.resolve(null);
    if (request.namespace.kind !== "atomic") return this.#reader.read(request);
    return this.#isClosed ? Promise.resolve(null) : confirmAtomic(this.#r, this.#atomic, request);
  }

  stateOf(request: StateRequest, record: CausalRecord): KeyState {
    return this.#reader.stateOf(request, record);
  }

  /** Ends the long polls at this node, and lets no further work begin. */
  close(): Promise<void> {
    this.#isClosed = true;
    this.#source.close();
    return this.#reader.close();
  }

  #isMajorityDown(key: Key): boolean {
    const { membership } = this.#r;
    const layout = membership.layout();
    const owners = layout && routeOf(layout, key)?.owners.reads;
    if (owners === undefined) return false;
    const left = owners.filter((owner) => membership.liveness(owner) !== "down");
    return left.length < majorityOf(owners.length);
  }

  async #page(question: ChangesQuestion, from: NodeId): Promise<ChangesPage> {
    const admit = (): Promise<void> | null => {
      this.#guard.refuseIfCopy();
      return this.#guard.admit(question.layoutVersion, from, question.ranges[0]?.namespace);
    };
    await admit();
    try {
      const page = await this.#source.page(question);
      // A shard may have moved away during the wait or the scan, and its rows with it.
      await admit();
      return page;
    } catch (error) {
      if (!(error instanceof SqliteError) || error.kind === "other") throw error;
      this.#r.env.logger.warn("own-scan-failed", { error: error.message });
      throw notReady("a page of the database is unreadable");
    }
  }

  #showRow(
    message: ReadMessage,
    { mustNotWait }: MessageContext,
  ): WireFields | Promise<WireFields> {
    const { key } = message;
    if (mustNotWait && isUnsynced(this.#r, key)) throw wouldWait();
    this.#r.counters.replicaReads++;
    const row = showRow(this.#r, key, this.#guard.owner(key));
    if (row instanceof Promise) return row.then((durable) => encodeHeldRow(durable, message));
    return encodeHeldRow(row, message);
  }
}
