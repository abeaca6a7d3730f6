/**
 * Writes the value of a put, and meanwhile pushes its pieces to the nodes that will need them. Pushing only saves time:
 * a node fetches whatever it lacks when the record arrives, so no failure here fails the put.
 */

import { call } from "../../cluster/peers/wire/control-message.ts";
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { PIECE_BYTES, REQUEST_TIMEOUT_DEFAULT_MS } from "../../core/base/limits.ts";
import type { NamedWriter, TakenValue, ValueWriter } from "../../storage/contract/large-values.ts";
import type { Needs, RecordSend } from "../replica/context.ts";
import type { PieceLease } from "../replica/piece-window.ts";
import type { Pushed } from "../replica/values-under-way.ts";
import { nearestFirst, routeOf } from "../routing/route.ts";
import { sendInWindow, windowOf } from "./piece-messages.ts";
import { encodePush, PUSH, PUSH_ABORT, PUSH_RESPONSE } from "./push-messages.ts";

export type PushDeps = RecordSend & Needs<"counters" | "isSilent" | "lag" | "region" | "self">;

/** Earlier releases do not support pushes. Such a node is tried again after this long, in case of an upgrade. */
const UNKNOWN_PAUSE_MS = 60_000;

/** For a client's upload. An owner pushes to the other owners; any other node to the owner that it will forward to. */
export function beginUpload(r: PushDeps, key: Key): ValueWriter {
  const owners = ownersOf(r, key);
  const writer = r.store.values.begin(key);
  if (owners.reads.includes(r.self)) return new PushingWriter(r, key, writer, owners.all, false);
  const nearest = owners.reads.filter((owner) => isResponsive(r, owner)).slice(0, 1);
  return new PushingWriter(r, key, writer, nearest, true);
}

/** For the value of a put that is forwarded to this node. */
export function beginRelay(r: PushDeps, key: Key): ValueWriter {
  const writer = r.store.values.begin(key, "replica");
  return new PushingWriter(r, key, writer, ownersOf(r, key).all, false);
}

/** `reads` is ordered nearest first. */
function ownersOf(r: PushDeps, key: Key): Record<"all" | "reads", readonly NodeId[]> {
  const layout = r.membership.layout();
  const route = layout === undefined ? undefined : routeOf(layout, key);
  if (route === undefined) return { all: [], reads: [] };
  return { all: route.owners.all, reads: nearestFirst(r, route.layout, route.owners.reads) };
}

function isResponsive(r: PushDeps, node: NodeId): boolean {
  return r.membership.liveness(node) !== "down" && !r.isSilent(node);
}

function takesPushes(r: PushDeps, node: NodeId): boolean {
  if (node === r.self || !isResponsive(r, node) || !r.membership.takesPieces(node)) return false;
  return r.env.clock.monotonicMs() >= r.underWay.linkTo(node).pushFromMs;
}

interface Target {
  readonly node: NodeId;
  readonly pushed: Pushed;
  readonly lease: PieceLease;
  inFlight: number;
  isStopped: boolean;
}

/** Pieces are read back from the file, so that a slow or silent peer never delays the upload. */
class PushingWriter implements ValueWriter {
  readonly #r: PushDeps;
  readonly #key: Key;
  readonly #writer: NamedWriter;
  readonly #relays: boolean;
  readonly #targets: readonly Target[];
  readonly #reads = new Set<Promise<Uint8Array>>();
  #bytes = 0;
  /** How many pieces can be read from the file. */
  #pieces = 0;
  #isClosed = false;
  /** A record of the value was on its way to the targets when it was closed. */
  #isWanted = false;

  constructor(
    r: PushDeps,
    key: Key,
    writer: NamedWriter,
    nodes: readonly NodeId[],
    relays: boolean,
  ) {
    this.#r = r;
    this.#key = key;
    this.#writer = writer;
    this.#relays = relays;
    this.#targets = nodes
      .filter((node) => takesPushes(r, node))
      .map((node) => ({
        node,
        pushed: r.underWay.beginPush(writer.value, node),
        lease: r.underWay.budget.lease(),
        inFlight: 0,
        isStopped: false,
      }));
  }

  async write(bytes: Uint8Array): Promise<void> {
    await this.#writer.write(bytes);
    this.#bytes += bytes.length;
    this.#pieces = Math.floor(this.#bytes / PIECE_BYTES);
    for (const target of this.#targets) this.#fillWindow(target);
  }

  async end(): Promise<TakenValue> {
    const taken = await this.#writer.end();
    this.#pieces = Math.ceil(this.#bytes / PIECE_BYTES);
    for (const target of this.#targets) {
      this.#fillWindow(target);
      // The record follows, and from then on the receiver sets the rate.
      target.isStopped = true;
    }
    const release = (): void => {
      this.#close();
      this.#afterReads(() => taken.release());
    };
    return { ...taken, release };
  }

  abandon(): void {
    this.#close();
    this.#afterReads(() => this.#writer.abandon());
  }

  /** Storage takes a read of a deleted file for damage, so the file stays until the pushes have read it. */
  #afterReads(letGo: () => void): void {
    if (this.#reads.size === 0) letGo();
    else void Promise.allSettled(this.#reads).then(letGo);
  }

  /** Tells the targets to discard their copies, unless a record of the value is on its way to them. */
  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    const { channel, underWay } = this.#r;
    const { value } = this.#writer;
    this.#isWanted = underWay.endPush(value);
    const options = { timeoutMs: REQUEST_TIMEOUT_DEFAULT_MS, lane: "batch" } as const;
    for (const target of this.#targets) {
      target.isStopped = true;
      if (this.#isWanted || target.pushed.pieces.length === 0) continue;
      // If this is lost, the copy expires.
      call(channel, target.node, PUSH_ABORT, value.name, options).catch(() => null);
    }
  }

  #fillWindow(target: Target): void {
    const { pieces } = target.pushed;
    while (!target.isStopped && pieces.length < this.#pieces) {
      if (target.inFlight >= windowOf(this.#r, target.node)) return;
      if (!target.lease.hold(target.inFlight + 1)) return;
      target.inFlight++;
      pieces.push(this.#push(target, pieces.length));
    }
  }

  /** Whether the target has accepted the piece. */
  async #push(target: Target, number: number): Promise<boolean> {
    const { env, underWay, counters } = this.#r;
    const { value } = this.#writer;
    const at = number * PIECE_BYTES;
    const piece = underWay.recent.take(value, at, Math.min(PIECE_BYTES, this.#bytes - at));
    this.#reads.add(piece.bytes);
    try {
      const bytes = await piece.bytes.finally(() => this.#reads.delete(piece.bytes));
      if (this.#isClosed && !this.#isWanted) return false;
      const push = { name: value.name, key: this.#key, relays: this.#relays, number };
      const fields = encodePush({ ...push, bytes });
      const keepsUp = PUSH_RESPONSE.decode(await sendInWindow(this.#r, target.node, PUSH, fields));
      target.pushed.acceptedMs = env.clock.monotonicMs();
      target.isStopped ||= !keepsUp;
      counters.piecesPushed++;
      return true;
    } catch (error) {
      this.#failed(target, error);
      return false;
    } finally {
      piece.release();
      target.lease.hold(--target.inFlight);
      this.#fillWindow(target);
    }
  }

  #failed(target: Target, error: unknown): void {
    const { env, underWay } = this.#r;
    target.isStopped = true;
    env.logger.debug("value-not-pushed", { node: target.node, error: String(error) });
    if (!(error instanceof PeerError) || error.code !== "unknown_kind") return;
    underWay.linkTo(target.node).pushFromMs = env.clock.monotonicMs() + UNKNOWN_PAUSE_MS;
  }
}
