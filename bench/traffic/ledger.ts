/** Attributes each byte between the nodes to a kind of message, or to what carries it (docs/internals/protocol.md). */
import { encode } from "@msgpack/msgpack";
import { frameAt } from "../../src/cluster/peers/wire/frames.ts";
import type { WireFields } from "../../src/cluster/peers/wire/peer-channel.ts";
import { decodeWire } from "../../src/cluster/peers/wire/peer-codec.ts";
import type { Packet } from "./capture.ts";

const TCP = "TCP and IP headers";
const HTTP = "HTTP headers, frames and envelopes";
/** The kinds that are not messages. */
export const OVERHEADS: readonly string[] = [TCP, HTTP];
/** Before and after the body of a frame. */
const FRAME_BYTES = 8 + 32;

interface Posting {
  readonly atMs: number;
  readonly kind: string;
  readonly bytes: number;
}

/** One direction of a connection. */
interface Flow {
  next: number;
  unread: Buffer;
  /** Payloads that have overtaken an earlier one, by their sequence number. */
  readonly early: Map<number, Buffer>;
}

interface Connection {
  readonly flows: { request?: Flow; response?: Flow };
  /** The kinds of the messages in each unanswered request, by the number of its frame. 0 in HTTP. */
  readonly asked: Map<number, readonly string[]>;
  /** The number of request frames. Null unless the connection has been upgraded. */
  frames: number | null;
}

export class Ledger {
  readonly #peerPorts: ReadonlySet<number>;
  readonly #names: ReadonlyMap<number, string>;
  readonly #connections = new Map<string, Connection>();
  readonly #postings: Posting[] = [];

  /** `names` has the kinds of messages by their number. */
  constructor(peerPorts: readonly number[], names: ReadonlyMap<number, string>) {
    this.#peerPorts = new Set(peerPorts);
    this.#names = names;
  }

  /** Ignores the traffic of clients. REQUIRES: the capture began before the nodes started. */
  add({ atMs, fromPort, toPort, isSyn, sequence, headerBytes, payload }: Packet): void {
    const side = this.#peerPorts.has(toPort) ? "request" : "response";
    if (side === "response" && !this.#peerPorts.has(fromPort)) return;
    const name = side === "request" ? `${fromPort} ${toPort}` : `${toPort} ${fromPort}`;
    if (isSyn && side === "request")
      this.#connections.set(name, { flows: {}, asked: new Map(), frames: null });
    const connection = this.#connections.get(name);
    if (isSyn && connection !== undefined)
      connection.flows[side] = {
        next: (sequence + 1) >>> 0,
        unread: Buffer.of(),
        early: new Map(),
      };
    this.#postings.push({ atMs, kind: TCP, bytes: headerBytes });
    const flow = connection?.flows[side];
    if (connection === undefined || flow === undefined || payload.length === 0) return;
    // The bytes of the messages are moved from here to their kinds. Retransmissions stay.
    this.#postings.push({ atMs, kind: HTTP, bytes: payload.length });
    reassemble(flow, sequence, payload);
    for (let unit = take(connection, flow); unit !== null; unit = take(connection, flow)) {
      for (const [kind, fields] of this.#messages(connection, side, unit)) {
        const bytes = encode(fields).length;
        this.#postings.push({ atMs, kind, bytes }, { atMs, kind: HTTP, bytes: -bytes });
      }
    }
  }

  /** The bytes of each kind in this span of Unix time. */
  between(fromMs: number, toMs: number): Map<string, number> {
    const totals = new Map<string, number>();
    for (const { atMs, kind, bytes } of this.#postings) {
      if (atMs >= fromMs && atMs < toMs) totals.set(kind, (totals.get(kind) ?? 0) + bytes);
    }
    return totals;
  }

  #messages(connection: Connection, side: "request" | "response", { body, mark }: Unit) {
    const flat = body.length === 0 ? [] : (decodeWire(body) as WireFields);
    if (side === "request") {
      const ids = flat.filter((_, at) => at % 3 === 2);
      const kinds = ids.map((id) => this.#names.get(id as number) ?? `kind ${id}`);
      connection.asked.set(connection.frames === null ? 0 : ++connection.frames, kinds);
      return kinds.map((kind, at) => [kind, flat[4 + 3 * at]] as const);
    }
    const kinds = connection.asked.get(mark) ?? [];
    connection.asked.delete(mark);
    return kinds.map((kind, at) => [kind, flat[2 + 2 * at]] as const);
  }
}

function reassemble(flow: Flow, sequence: number, payload: Buffer): void {
  flow.early.set(sequence, payload);
  for (const [first, bytes] of [...flow.early].sort(([a], [b]) => (a - b) | 0)) {
    const seen = (flow.next - first) | 0;
    if (seen < 0) return;
    const fresh = bytes.subarray(seen);
    flow.early.delete(first);
    flow.unread = Buffer.concat([flow.unread, fresh]);
    flow.next = (flow.next + fresh.length) >>> 0;
  }
}

/** An HTTP message or a frame. */
interface Unit {
  readonly body: Uint8Array;
  /** In a response, the key of its request in `Connection.asked`. */
  readonly mark: number;
}

/** Removes the next unit from the flow. Null until it is complete. */
function take(connection: Connection, flow: Flow): Unit | null {
  const { unread } = flow;
  if (connection.frames !== null) {
    if (unread.length < FRAME_BYTES || unread.length < FRAME_BYTES + unread.readUInt16BE(0))
      return null;
    const frame = frameAt(unread, 0);
    flow.unread = unread.subarray(FRAME_BYTES + frame.body.length);
    return frame;
  }
  const headEnd = unread.indexOf("\r\n\r\n");
  if (headEnd < 0) return null;
  const head = unread.toString("latin1", 0, headEnd);
  const end = headEnd + 4 + Number(/^content-length: (\d+)/im.exec(head)?.[1] ?? 0);
  if (unread.length < end) return null;
  if (head.startsWith("HTTP/1.1 101")) connection.frames = 0;
  flow.unread = unread.subarray(end);
  return { body: unread.subarray(headEnd + 4, end), mark: 0 };
}
