/** Handles the data messages of peers. Each handler checks the message's layout version before it acts. */

import {
  type MessageContext,
  type MessageHandlers,
  PeerError,
  type WireFields,
  type WireValue,
} from "../cluster/peers/peer-channel.ts";
import { readInt } from "../cluster/peers/wire-read.ts";
import { BoundedMap } from "../core/base/bounded-map.ts";
import { byteString } from "../core/base/bytes.ts";
import type { NamespaceId, NodeId } from "../core/base/ids.ts";
import type { Key } from "../core/base/key.ts";
import { FORWARDS_REMEMBERED_MAX } from "../core/base/limits.ts";
import { mayBeFallback } from "../core/layout/fallbacks.ts";
import type { NamespaceEntry } from "../core/layout/layout.ts";
import { hasTombstone } from "../core/records/record.ts";
import { DiskFullError } from "../env/disk.ts";
import type { TakenValue } from "../storage/contract/large-values.ts";
import { AtomicService } from "./atomic-service.ts";
import { decodeReadSlice, handleReadSlice, READ_SLICE } from "./bulk/read-slice-message.ts";
import type { Coordinator } from "./coordinator.ts";
import {
  DataGuard,
  hintsFull,
  namespaceNotFound,
  notFormed,
  notOwner,
  tooOld,
} from "./data-guard.ts";
import { fallbackRead, localRead } from "./get/local-read.ts";
import { scanLocal } from "./get/scan-local.ts";
import { decodeHeldRequest, encodeHeldResponse, HELD } from "./handoff/held.ts";
import {
  decodeRead,
  decodeScan,
  decodeWrite,
  encodeAck,
  encodeScanResponse,
  READ,
  type ReadResponse,
  SCAN,
  WRITE,
  type WriteMessage,
} from "./messages/data-messages.ts";
import {
  decodeForward,
  encodeOutcome,
  FORWARD,
  type ForwardMessage,
} from "./messages/forward-message.ts";
import {
  decodeHint,
  decodeHintQuestion,
  encodeHintTargets,
  HINT,
  HINTS,
  type HintMessage,
} from "./messages/hint-messages.ts";
import { deadlineOf, HOP_SHARE } from "./messages/travel-time.ts";
import { diskFull } from "./put/put-outcomes.ts";
import { handleIntroduction, INTRODUCE } from "./recovery/introduction.ts";
import type { LocalRead, Needs, RecordMerge } from "./replica/context.ts";
import type { PutOutcome } from "./replica/requests.ts";
import { holdsDurably } from "./replica/rows.ts";
import { hasForeignValue, isForeignGiven, takeGiven, withOwnValues } from "./values/own-values.ts";
import { pieceHandlers } from "./values/piece-messages.ts";
import { pushHandlers } from "./values/push-handlers.ts";
import { handleRead } from "./values/read-responses.ts";

type Deps = RecordMerge &
  LocalRead &
  Needs<"actors" | "gaps" | "hints" | "isSilent" | "refreshLayout" | "region"> &
  Needs<"clock" | "reapHorizon">;

interface ForwardTerms {
  readonly namespace: NamespaceEntry;
  readonly timeoutMs: number;
}

export class PeerService {
  readonly #r: Deps;
  readonly #coordinator: Coordinator;
  readonly #guard: DataGuard;
  /** Ids of recent forwards, oldest first, so that a request that arrives twice is executed once. */
  readonly #forwarded = new BoundedMap<string, true>(FORWARDS_REMEMBERED_MAX);

  constructor(r: Deps, coordinator: Coordinator, encodedLayout: () => WireValue) {
    this.#r = r;
    this.#coordinator = coordinator;
    this.#guard = new DataGuard(r, encodedLayout);
  }

  handlers(): MessageHandlers {
    return [
      [WRITE, (fields, context) => this.#write(fields, context)],
      [READ, (fields, context) => this.#read(fields, context)],
      [READ_SLICE, (fields, context) => this.#readSlice(fields, context.from)],
      ...pieceHandlers(this.#r),
      ...pushHandlers(this.#r),
      [FORWARD, (fields, context) => this.#forward(fields, context)],
      [SCAN, (fields, context) => this.#scan(fields, context.from)],
      [INTRODUCE, (fields, context) => this.#introduce(fields, context.from)],
      ...this.#coordinator.singles.handlers(),
      ...new AtomicService(this.#r, this.#coordinator.atomic, this.#guard).handlers(),
      [HINT, (fields, context) => this.#hint(fields, context)],
      [HINTS, (fields, context) => this.#hints(fields, context.from)],
      [HELD, (fields, context) => this.#held(fields, context.from)],
    ];
  }

  #write(fields: WireFields, context: MessageContext): WireFields | Promise<WireFields> {
    return this.#merge(decodeWrite(this.#r.env.hasher, fields, context.from), context);
  }

  #merge(
    message: WriteMessage,
    context: MessageContext,
    isSecondTry = false,
  ): WireFields | Promise<WireFields> {
    const admitted = this.#admit(message, message.key, context.from);
    if (admitted !== null) {
      return admitted.then(() => this.#alive(context)).then(() => this.#merge(message, context));
    }
    const { owners } = this.#guard.owner(message.key);
    if (this.#r.membership.refusesWrites()) throw notFormed();
    if (hasForeignValue(message.record)) {
      return this.#fetchFirst(message, context, (own) => this.#merge(own, context));
    }
    this.#r.counters.replicaWrites++;
    const whenFull = (error: unknown): WireFields | Promise<WireFields> => {
      const mayTryAgain = hasTombstone(message.record) && !isSecondTry;
      // A delete gets a second try alone, as in PutPath.
      if (mayTryAgain && error instanceof DiskFullError) return this.#merge(message, context, true);
      throw error;
    };
    try {
      const { sequence } = this.#r.replica.merge(message.key, message.record, message.head);
      const ack = encodeAck(this.#r.actors.generationsOf(owners.all));
      if (this.#r.store.isDurable(sequence)) return ack;
      return this.#r.store.whenDurable(sequence).then(() => ack, whenFull);
    } catch (error) {
      return whenFull(error);
    }
  }

  /** Stores a record as a hint for an unreachable owner. */
  #hint(fields: WireFields, context: MessageContext): WireFields | Promise<WireFields> {
    return this.#keep(decodeHint(this.#r.env.hasher, fields, context.from), context);
  }

  #keep(message: HintMessage, context: MessageContext): WireFields | Promise<WireFields> {
    const admitted = this.#admit(message, message.key, context.from);
    if (admitted !== null) {
      return admitted.then(() => this.#alive(context)).then(() => this.#keep(message, context));
    }
    const { key, target, record, needed } = message;
    const route = this.#guard.route(key);
    // Both sides have the same layout, so they agree on the fallbacks of each owner.
    if (!mayBeFallback(route.layout, route, this.#r.self, target)) throw notOwner(route);
    if (this.#r.membership.refusesWrites()) throw notFormed();
    if (hasForeignValue(record)) {
      if (this.#r.hints.isFull) throw hintsFull();
      return this.#fetchFirst(message, context, (own) => this.#keep(own, context));
    }
    const sequence = this.#r.hints.keep(key, target, record, needed);
    if (sequence === null) throw hintsFull();
    const ack = encodeAck(this.#r.actors.generationsOf(route.owners.all));
    if (this.#r.store.isDurable(sequence)) return ack;
    return this.#r.store.whenDurable(sequence).then(() => ack);
  }

  /** `merge` checks ownership again, because the layout may change while the large values are fetched. */
  #fetchFirst<Message extends WriteMessage>(
    message: Message,
    { diesMs }: MessageContext,
    merge: (own: Message) => WireFields | Promise<WireFields>,
  ): Promise<WireFields> {
    const { key, record } = message;
    return withOwnValues(this.#r, { key, record, diesMs }, (own) =>
      merge({ ...message, record: own }),
    );
  }

  /** A record may have expired while it waited for a newer layout. @throws PeerError refused `expired` */
  #alive({ diesMs }: MessageContext): void {
    if (this.#r.env.clock.monotonicMs() <= diesMs) return;
    throw tooOld();
  }

  async #hints(fields: WireFields, from: NodeId): Promise<WireFields> {
    const message = decodeHintQuestion(this.#r.env.hasher, fields);
    const admitted = this.#admit(message, message.key, from);
    if (admitted !== null) await admitted;
    return encodeHintTargets(this.#r.hints.targets(message.key));
  }

  async #held(fields: WireFields, from: NodeId): Promise<WireFields> {
    const message = decodeHeldRequest(this.#r.env.hasher, fields);
    const admitted = this.#admit(message, message.key, from);
    if (admitted !== null) await admitted;
    // The sender drops its hint if this node has the record, but the rows of a copied database are about to be set
    // apart.
    this.#guard.refuseIfCopy();
    const { owners } = this.#guard.owner(message.key);
    const isHeld = holdsDurably(this.#r, message.key, message.record);
    return encodeHeldResponse(isHeld ? this.#r.actors.generationsOf(owners.all) : null);
  }

  #read(fields: WireFields, context: MessageContext): WireFields | Promise<WireFields> {
    const { from, timeoutMs } = context;
    const message = decodeRead(this.#r.env.hasher, fields);
    const admitted = this.#admit(message, message.key, from);
    if (admitted !== null) return admitted.then(() => this.#read(fields, context));
    // A rebuilding owner would take an empty response as proof that this node has no record.
    this.#guard.refuseIfCopy();
    const { owners } = this.#guard.route(message.key);
    this.#r.counters.replicaReads++;
    const isOwner = owners.all.includes(this.#r.self);
    const read = isOwner ? localRead : fallbackRead;
    const response = read(this.#r, message.key, message.bodyBytesMax === 0 ? 0 : timeoutMs);
    const encode = (found: ReadResponse) => handleRead(this.#r, from, found, message, timeoutMs);
    return response instanceof Promise ? response.then(encode) : encode(response);
  }

  #readSlice(fields: WireFields, from: NodeId): WireFields | Promise<WireFields> {
    const slice = decodeReadSlice(fields);
    const fetching = this.#guard.admit(slice.layoutVersion, from, slice.namespace);
    if (fetching !== null) return fetching.then(() => this.#readSlice(fields, from));
    return handleReadSlice(this.#r, slice);
  }

  async #forward(fields: WireFields, context: MessageContext): Promise<WireFields> {
    const { clock, hasher } = this.#r.env;
    const deadlineMs = deadlineOf(context, clock.monotonicMs(), this.#r.lifeMs);
    if (deadlineMs === null) throw tooOld();
    const message = decodeForward(hasher, fields, context.from);
    const admitted = this.#admit(message, message.request.key, context.from);
    if (admitted !== null) await admitted;
    const terms = this.#termsOf(message, deadlineMs);
    this.#remember(message.requestId, context.from);
    if (isForeignGiven(message.request.content.value)) {
      return this.#forwardLarge(message, deadlineMs);
    }
    return encodeOutcome(await this.#coordinate(message, terms));
  }

  /** Fetches the large value, then coordinates the put. */
  async #forwardLarge(message: ForwardMessage, deadlineMs: number): Promise<WireFields> {
    const { key, content } = message.request;
    let taken: TakenValue;
    try {
      taken = await takeGiven(this.#r, key, content.value, deadlineMs);
    } catch (error) {
      // Nothing was stored, so the sender may try another owner.
      const full = diskFull(this.#r.self, error);
      this.#r.counters.diskFull++;
      return encodeOutcome(full);
    }
    try {
      const terms = this.#termsOf(message, deadlineMs);
      const request = { ...message.request, content: { ...content, value: taken } };
      return encodeOutcome(await this.#coordinate({ ...message, request }, terms));
    } finally {
      taken.release();
    }
  }

  #coordinate(
    message: ForwardMessage,
    { namespace, timeoutMs }: ForwardTerms,
  ): Promise<PutOutcome> {
    const request = { ...message.request, namespace, timeoutMs: timeoutMs * HOP_SHARE };
    return this.#coordinator.coordinateForwarded(request, message.asFallback);
  }

  /** @throws PeerError when this node may not coordinate the put, or its deadline has passed. */
  #termsOf({ asFallback, request }: ForwardMessage, deadlineMs: number): ForwardTerms {
    const timeoutMs = deadlineMs - this.#r.env.clock.monotonicMs();
    if (timeoutMs <= 0) throw tooOld();
    if (asFallback && request.sloppy) this.#guard.ownerOrFallback(request.key);
    else this.#guard.owner(request.key);
    const namespace = this.#r.membership.layout()?.namespaceById(request.key.namespace);
    if (namespace === undefined) throw namespaceNotFound();
    if (this.#r.membership.refusesWrites()) throw notFormed();
    this.#guard.refuseIfCopy();
    return { namespace, timeoutMs };
  }

  async #introduce(fields: WireFields, from: NodeId): Promise<WireFields> {
    const version = readInt(fields, 0, "layoutVersion", 1, Number.MAX_SAFE_INTEGER);
    const admitted = this.#guard.admit(version, from);
    if (admitted !== null) await admitted;
    return handleIntroduction(this.#r, fields, from);
  }

  async #scan(fields: WireFields, from: NodeId): Promise<WireFields> {
    const message = decodeScan(fields);
    const admit = () =>
      this.#guard.admit(message.layoutVersion, from, message.namespace as NamespaceId);
    this.#guard.refuseIfCopy();
    const admitted = admit();
    if (admitted !== null) await admitted;
    const response = await scanLocal(this.#r, message);
    // The shard may have moved away during the scan, and its rows with it.
    await admit();
    return encodeScanResponse(response);
  }

  /** A message about one key. See DataGuard.admit. */
  #admit(
    { layoutVersion }: { readonly layoutVersion: number },
    { namespace }: Key,
    from: NodeId,
  ): Promise<void> | null {
    return this.#guard.admit(layoutVersion, from, namespace);
  }

  /** The layout check for handlers in other files. See DataGuard.admit. */
  readonly admission = (version: number, from: NodeId): Promise<void> | null => {
    this.#guard.refuseIfCopy();
    return this.#guard.admit(version, from);
  };

  #remember(requestId: Uint8Array, from: NodeId): void {
    const id = `${from}/${byteString(requestId)}`;
    if (this.#forwarded.has(id)) {
      throw new PeerError("refused", "duplicate", "This forwarded request was already executed");
    }
    this.#forwarded.set(id, true);
  }
}
