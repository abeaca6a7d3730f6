import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import { isBytes } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import {
  PIECE_BYTES,
  READ_VALUE_KEPT_MAX_MS,
  READ_VALUE_KEPT_MIN_MS,
} from "../../core/base/limits.ts";
import { equalDots } from "../../core/records/context.ts";
import type { LargeValue, Sibling } from "../../core/records/version.ts";
import { DiskFaultError, OpenFilesError } from "../../env/files.ts";
import { sleep } from "../../env/worker.ts";
import { DamagedValueError } from "../../storage/contract/large-values.ts";
import { decodeReadResponse, encodeRead, READ } from "../messages/data-messages.ts";
import type { Needs, RecordSend } from "../replica/context.ts";
import { ValueLostError, type ValueReader } from "../replica/requests.ts";
import { nearestFirst, routeOf } from "../routing/route.ts";
import { valueHere } from "./own-values.ts";
import { askPiece, windowOf } from "./piece-messages.ts";
import { PiecePrefetch } from "./piece-prefetch.ts";

type Deps = RecordSend & Needs<"peerTimes" | "region" | "self">;

/** The pause after a pass over all owners in which none had the value. */
const ROUND_PAUSE_MS = 100;

/** A file on some node, or bytes in memory when the record has the value inline. */
type Source = LargeValue | Uint8Array;

/**
 * Streams one value of a get from the local disk or from a peer. After a failure it continues at another owner, which
 * is safe because one dot has one value.
 */
export class OwnersReader implements ValueReader {
  readonly #r: Deps;
  readonly #key: Key;
  readonly #sibling: Sibling;
  readonly #pieceTimeoutMs: number;
  readonly #isBackground: boolean;
  readonly #ahead: PiecePrefetch;
  /** When the last read was finished, or else when the value was opened. */
  #readMs: number;
  /** A read that is under way may outlast `close`, and must not hold anything then. */
  #isClosed = false;
  #source: Source | null;
  /** When another node was last asked for a piece. */
  #askedMs: number;
  #release: (() => void) | null = null;
  /** Nodes at which the value could not be read in this pass. */
  readonly #failed = new Set<NodeId>();
  /** Set if the local file could not be opened or read. */
  #localError: OpenFilesError | DiskFaultError | null = null;
  /** The running search for another source, which concurrent reads share. */
  #finding: Promise<void> | null = null;

  /** REQUIRES: as ReplicatedStore.openValue. A local value is held from now on. */
  constructor(r: Deps, key: Key, sibling: Sibling, pieceTimeoutMs: number, isBackground = false) {
    this.#r = r;
    this.#key = key;
    this.#sibling = sibling;
    this.#pieceTimeoutMs = pieceTimeoutMs;
    this.#isBackground = isBackground;
    this.#ahead = new PiecePrefetch(r.underWay.budget.lease(isBackground));
    this.#askedMs = r.env.clock.monotonicMs();
    this.#readMs = this.#askedMs;
    const { value } = sibling;
    const isHere = value !== null && (isBytes(value) || value.node === null);
    this.#source = isHere ? value : (valueHere(r, key, sibling) ?? value);
    this.#hold();
  }

  async read(at: number, length: number, end = 0): Promise<Uint8Array> {
    const endMs = this.#r.env.clock.monotonicMs() + this.#pieceTimeoutMs;
    const wanted = Math.max(0, Math.min(length, this.#sibling.valueBytes - at));
    if (wanted <= PIECE_BYTES) return this.#nextPiece(at, wanted, end, endMs);
    const bytes = new Uint8Array(wanted);
    for (let done = 0; done < wanted; done += PIECE_BYTES) {
      const piece = await this.#piece(at + done, Math.min(PIECE_BYTES, wanted - done), endMs);
      bytes.set(piece, done);
    }
    return bytes;
  }

  close(): void {
    this.#isClosed = true;
    this.#letGo();
  }

  #letGo(): void {
    this.#ahead.clear();
    this.#release?.();
    this.#release = null;
  }

  async #nextPiece(at: number, length: number, end: number, endMs: number): Promise<Uint8Array> {
    const ahead = this.#ahead.take(at, length);
    const source = this.#source;
    const piece = ahead === null ? this.#piece(at, length, endMs) : null;
    if (source !== null) this.#prefetch(source, at + length, end, endMs);
    // A piece that failed to arrive is read again, which finds another owner if necessary.
    const bytes = (await (ahead ?? piece)) ?? (await this.#piece(at, length, endMs));
    this.#readMs = this.#r.env.clock.monotonicMs();
    return bytes;
  }

  /** A client that is slower than the link gains nothing from a window, and would only hold its memory. */
  #prefetch(source: Source, from: number, end: number, endMs: number): void {
    if (this.#isClosed || isBytes(source) || source.node === null) return;
    const { env, membership } = this.#r;
    if (env.clock.monotonicMs() - this.#readMs > membership.roundTripMs(source.node)) return;
    const count = windowOf(this.#r, source.node) - 1;
    this.#ahead.fill(from, Math.min(end, this.#sibling.valueBytes), count, async (at, length) => {
      try {
        return await this.#readFrom(source, at, length, endMs);
      } catch (error) {
        this.#gaveUp(source, error);
        throw error;
      }
    });
  }

  async #piece(at: number, length: number, endMs: number): Promise<Uint8Array> {
    if (length === 0) return new Uint8Array(0);
    for (;;) {
      const source = this.#source;
      if (source !== null) {
        try {
          return await this.#readFrom(source, at, length, endMs);
        } catch (error) {
          this.#gaveUp(source, error);
        }
      }
      if (this.#r.env.clock.monotonicMs() >= endMs) throw this.#lost();
      this.#finding ??= this.#findAnother(endMs);
      await this.#finding;
    }
  }

  #lost(): ValueLostError {
    if (this.#localError !== null) return new ValueLostError(this.#localError.message);
    return new ValueLostError(
      `Cannot read the value: no owner sent a piece of it within ${this.#pieceTimeoutMs} ms. Get the key again`,
    );
  }

  #readFrom(source: Source, at: number, length: number, endMs: number): Promise<Uint8Array> {
    if (isBytes(source)) return Promise.resolve(source.subarray(at, at + length));
    const { node } = source;
    const isBackground = this.#isBackground;
    const priority = isBackground ? "transfer-values" : "client";
    if (node === null) return this.#r.store.values.read(source, at, length, priority);
    const piece = { node, value: source, at, length, keepMs: this.#keepMs(), isBackground };
    return askPiece(this.#r, piece, this.#halfWay(endMs));
  }

  /** The slower the client, the longer the value is kept for its next piece. */
  #keepMs(): number {
    const nowMs = this.#r.env.clock.monotonicMs();
    const pauseMs = Math.ceil(nowMs - this.#askedMs);
    this.#askedMs = nowMs;
    // The holder gets no request while the client reads the pieces that were requested ahead.
    const wantedMs = Math.max(READ_VALUE_KEPT_MIN_MS, 4 * pauseMs) * (1 + this.#ahead.size);
    return Math.min(READ_VALUE_KEPT_MAX_MS, wantedMs);
  }

  /** Half of the time is left for another owner. */
  #halfWay(endMs: number): number {
    return (endMs + this.#r.env.clock.monotonicMs()) / 2;
  }

  /** Drops a source that failed. Rethrows unexpected errors. */
  #gaveUp(source: Source, error: unknown): void {
    if (error instanceof OpenFilesError || error instanceof DiskFaultError)
      this.#localError = error;
    else if (!(error instanceof PeerError || error instanceof DamagedValueError)) throw error;
    // A concurrent read may have moved on to the next source already.
    if (this.#source !== source) return;
    const node = isBytes(source) ? null : source.node;
    // A lack of file descriptors is logged once for the node, not on each pass of each get.
    if (!(error instanceof OpenFilesError)) {
      this.#r.env.logger.info("value-read-elsewhere", {
        node: node ?? this.#r.self,
        error: error.message,
      });
    }
    this.#failed.add(node ?? this.#r.self);
    this.#letGo();
    this.#source = null;
  }

  #hold(): void {
    if (this.#isClosed) return;
    const source = this.#source;
    if (source === null || isBytes(source) || source.node !== null) return;
    this.#release = this.#r.store.values.hold(source);
  }

  // Not `finally` of a promise: it takes a job more on some runtimes, and the simulator must replay a seed on all.
  async #findAnother(endMs: number): Promise<void> {
    try {
      await this.#tryOwners(endMs);
    } finally {
      this.#finding = null;
    }
  }

  /** Leaves the source null when no owner has the value. */
  async #tryOwners(endMs: number): Promise<void> {
    const layout = this.#r.membership.layout();
    const route = layout === undefined ? undefined : routeOf(layout, this.#key);
    const owners =
      route === undefined ? [] : nearestFirst(this.#r, route.layout, route.owners.reads);
    for (const node of owners) {
      if (this.#failed.has(node) || this.#r.env.clock.monotonicMs() >= endMs) continue;
      this.#source = node === this.#r.self ? this.#here() : await this.#sourceAt(node, endMs);
      if (this.#source !== null) {
        this.#hold();
        return;
      }
      this.#failed.add(node);
    }
    // A node may have been unresponsive only briefly.
    this.#failed.clear();
    const leftMs = endMs - this.#r.env.clock.monotonicMs();
    await sleep(this.#r.env.clock, Math.max(0, Math.min(ROUND_PAUSE_MS, leftMs)));
  }

  #here(): Source | null {
    return valueHere(this.#r, this.#key, this.#sibling);
  }

  async #sourceAt(node: NodeId, endMs: number): Promise<Source | null> {
    const { env, channel, membership } = this.#r;
    const version = membership.layout()?.version ?? 0;
    const timeoutMs = Math.max(1, this.#halfWay(endMs) - env.clock.monotonicMs());
    try {
      const question = encodeRead(version, this.#key, Number.MAX_SAFE_INTEGER);
      const response = await channel.send(node, READ, question, { timeoutMs, queue: "direct" });
      const { record } = decodeReadResponse(env.hasher, response, node);
      const same = record?.siblings.find(({ dot }) => equalDots(dot, this.#sibling.dot));
      return same?.value ?? null;
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
      return null;
    }
  }
}
