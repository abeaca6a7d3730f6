/**
 * Replaces a gossiped entry by a short heartbeat if the peer has the rest of it, and rebuilds the entry at the peer.
 * The compression is lossless, so gossip merges the same entries as without it
 * (docs/internals/membership.md#heartbeats-replace-entries).
 *
 * An entry's content is all but the figures that also change on an idle member. A peer is believed to have a content
 * once its process has sent it, or has responded to a request with it. Sending a response proves nothing, because it
 * may be lost. If the belief is wrong, as after a restart, the receiver notices an unknown digest, and the exchange is
 * repeated with whole entries.
 */
import { encode } from "@msgpack/msgpack";
import { byteString } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { BoundedMap } from "../../core/collections/bounded-map.ts";
import type { Crypto } from "../../env/crypto.ts";
import { LIVELINESS } from "../peers/wire/probe-message.ts";
import { boolean, count, exactBytes, list, number, struct } from "../peers/wire/wire-struct.ts";
import { CONTENT_DIGEST_BYTES, CONTENTS_PER_MEMBER, KNOWN_MEMBERS_MAX } from "./cluster-limits.ts";
import { encodeEntry, type MemberEntry } from "./member-entry.ts";
import { durationMs } from "./member-report.ts";

/** The known members and this node. */
const SUBJECTS_MAX = KNOWN_MEMBERS_MAX + 1;

/** What changes on an idle member. A figure that the entry lacks is as in NO_FIGURES. */
interface Figures {
  readonly counter: number;
  readonly readsWindow: number;
  /** Other programs write to the member's disk too. */
  readonly freeBytes: number;
  /** It keeps changing for a minute after the last write. */
  readonly fsyncMs: number | null;
  /** Writes to any other member change it. */
  readonly peersFsyncMs: number | null;
}

const NO_FIGURES: Figures = {
  counter: 0,
  readsWindow: 0,
  freeBytes: 0,
  fsyncMs: null,
  peersFsyncMs: null,
};

interface Heartbeat extends Figures {
  /** Names the content, and with it the member and its process. */
  readonly digest: Uint8Array;
}

interface Compressed {
  /** Identifies the sender's process. */
  readonly nonce: number;
  readonly heartbeats: readonly Heartbeat[];
  /**
   * In a response: some heartbeat of the request could not be expanded. In a request: the sender has
   * missed a heartbeat or a response, so this exchange has whole entries only.
   */
  readonly hasMissed: boolean;
}

export const compressed = struct<Compressed>({
  nonce: LIVELINESS.nonce,
  heartbeats: list(
    struct<Heartbeat>({
      digest: exactBytes(CONTENT_DIGEST_BYTES),
      counter: count,
      readsWindow: count,
      freeBytes: number(0, Number.MAX_VALUE),
      fsyncMs: durationMs,
      peersFsyncMs: durationMs,
    }),
    SUBJECTS_MAX,
  ),
  hasMissed: boolean,
});

/** The entries of one message. */
export interface Entries {
  readonly entries: readonly MemberEntry[];
  /** Further entries. Absent from a request with whole entries only, such as that of `ask`, and from its response. */
  readonly compressed?: Compressed | undefined;
}

interface Expanded {
  readonly entries: readonly MemberEntry[];
  /** False if either side could not expand a heartbeat. */
  readonly isComplete: boolean;
}

interface Content {
  /** With NO_FIGURES. */
  readonly entry: MemberEntry;
  readonly digest: Uint8Array;
  /** The digest, as the key of a map. */
  readonly key: string;
}

/** What one process of a peer has. */
interface Peer {
  readonly nonce: number;
  /** For each member, the key of the content that the peer has last shown to have. */
  readonly keys: BoundedMap<NodeId, string>;
}

export class GossipCompression {
  readonly #nonce: number;
  readonly #contents: Contents;
  readonly #peers = new BoundedMap<NodeId, Peer>(KNOWN_MEMBERS_MAX);

  /** `nonce` is that of this process. */
  constructor(crypto: Pick<Crypto, "sha256">, nonce: number) {
    this.#nonce = nonce;
    this.#contents = new Contents(crypto);
  }

  /** The entries of a request to the process of which `to` is the newest entry. */
  request(to: MemberEntry, entries: readonly MemberEntry[], isRepeat = false): Entries {
    const peer = this.#peers.get(to.id);
    const isTrusted = peer?.nonce === to.nonce && !isRepeat;
    return this.#compress(isTrusted ? peer : undefined, entries, isRepeat);
  }

  /** Expands a request. `respond` compresses the entries of its response. */
  onRequest(from: NodeId, request: Entries) {
    if (request.compressed === undefined) {
      const respond = (entries: readonly MemberEntry[]): Entries => ({ entries });
      return { entries: request.entries, respond };
    }
    // A request without heartbeats is how a peer starts again after it has missed one in a response.
    if (request.compressed.heartbeats.length === 0) this.#peers.delete(from);
    const peer = this.#peer(from, request.compressed.nonce);
    const { entries, isComplete } = this.#expand(request);
    this.#note(peer, entries);
    // A repeat is the last attempt, so its response has no heartbeats, even for contents that the request has brought.
    const trusted = request.compressed.hasMissed ? undefined : peer;
    const respond = (own: readonly MemberEntry[]) => this.#compress(trusted, own, !isComplete);
    return { entries, respond };
  }

  /** Expands the response to `request`. If that is incomplete, the next request to the peer has whole entries only. */
  onResponse(from: NodeId, request: Entries, response: Entries): Expanded {
    // Only a node that is too old ignores the field. It is about to be refused.
    if (response.compressed === undefined) return { entries: response.entries, isComplete: true };
    const { entries, isComplete } = this.#expand(response);
    if (!isComplete || response.compressed.hasMissed) {
      this.#peers.delete(from);
      return { entries, isComplete: false };
    }
    this.#note(this.#peer(from, response.compressed.nonce), [...request.entries, ...entries]);
    return { entries, isComplete };
  }

  #compress(peer: Peer | undefined, all: readonly MemberEntry[], hasMissed: boolean): Entries {
    const entries: MemberEntry[] = [];
    const heartbeats: Heartbeat[] = [];
    for (const entry of all) {
      const { key, digest } = this.#contents.keep(entry);
      if (peer?.keys.get(entry.id) === key) heartbeats.push({ digest, ...figuresOf(entry) });
      else entries.push(entry);
    }
    return { entries, compressed: { nonce: this.#nonce, heartbeats, hasMissed } };
  }

  #expand({ entries, compressed }: Entries): Expanded {
    const heartbeats = compressed?.heartbeats ?? [];
    const rebuilt = heartbeats.flatMap((heartbeat) => this.#contents.expand(heartbeat) ?? []);
    return { entries: [...entries, ...rebuilt], isComplete: rebuilt.length === heartbeats.length };
  }

  /** Records that the peer has the contents of these entries. It will assume the same of this node. */
  #note(peer: Peer, entries: readonly MemberEntry[]): void {
    for (const entry of entries) peer.keys.set(entry.id, this.#contents.keep(entry).key);
  }

  #peer(node: NodeId, nonce: number): Peer {
    const known = this.#peers.get(node);
    if (known?.nonce === nonce) return known;
    const peer = { nonce, keys: new BoundedMap<NodeId, string>(SUBJECTS_MAX) };
    this.#peers.set(node, peer);
    return peer;
  }
}

/** The contents that this node has lately sent or received. Older ones count too, since a peer may be behind. */
class Contents {
  readonly #crypto: Pick<Crypto, "sha256">;
  readonly #byKey = new Map<string, Content>();
  /** Both the members and their keys are in the order of their last use. */
  readonly #keysOf = new Map<NodeId, Set<string>>();
  /** Saves hashing an entry for each message that relays it. */
  readonly #ofEntry = new WeakMap<MemberEntry, Content>();

  constructor(crypto: Pick<Crypto, "sha256">) {
    this.#crypto = crypto;
  }

  /** Returns the entry's content, and keeps it in place of the one that has been unused for longest. */
  keep(entry: MemberEntry): Content {
    const content = this.#ofEntry.get(entry) ?? this.#hash(entry);
    this.#ofEntry.set(entry, content);
    this.#byKey.set(content.key, content);
    const keys = this.#keysOf.get(entry.id) ?? new Set();
    keys.delete(content.key);
    this.#keysOf.delete(entry.id);
    this.#keysOf.set(entry.id, keys.add(content.key));
    this.#trim(keys, CONTENTS_PER_MEMBER);
    for (const [node, unused] of this.#keysOf) {
      if (this.#keysOf.size <= SUBJECTS_MAX) break;
      this.#trim(unused, 0);
      this.#keysOf.delete(node);
    }
    return content;
  }

  /** Null if the content is unknown, or if the result is an entry that other nodes would refuse. */
  expand(heartbeat: Heartbeat): MemberEntry | null {
    const content = this.#byKey.get(byteString(heartbeat.digest));
    if (content === undefined) return null;
    const entry = withFigures(content.entry, heartbeat);
    const sequences = [entry.report?.sequence ?? 0, entry.report?.serving?.sequence ?? 0];
    if (!sequences.every((sequence) => Number.isSafeInteger(sequence) && sequence >= 0))
      return null;
    this.#ofEntry.set(entry, content);
    return entry;
  }

  #hash(whole: MemberEntry): Content {
    const entry = withFigures(whole, NO_FIGURES);
    const digest = this.#crypto.sha256(encode(encodeEntry(entry))).slice(0, CONTENT_DIGEST_BYTES);
    return { entry, digest, key: byteString(digest) };
  }

  #trim(keys: Set<string>, sizeMax: number): void {
    for (const key of keys) {
      if (keys.size <= sizeMax) return;
      keys.delete(key);
      this.#byKey.delete(key);
    }
  }
}

function figuresOf({ counter, report }: MemberEntry): Figures {
  return {
    counter,
    readsWindow: report?.reads?.window ?? 0,
    freeBytes: report?.process?.freeBytes ?? 0,
    fsyncMs: report?.disk.fsyncMs ?? null,
    peersFsyncMs: report?.disk.peersFsyncMs ?? null,
  };
}

/** The sequences of a report rise with the counter, so a content has their distance from it, which may be negative. */
function withFigures(entry: MemberEntry, figures: Figures): MemberEntry {
  const { counter, readsWindow, freeBytes, fsyncMs, peersFsyncMs } = figures;
  if (entry.report === undefined) return { ...entry, counter };
  const { sequence, disk, process, serving, reads } = entry.report;
  const rise = counter - entry.counter;
  const report = {
    ...entry.report,
    sequence: sequence + rise,
    disk: { ...disk, fsyncMs, peersFsyncMs },
    process: process && { ...process, freeBytes },
    serving: serving && { ...serving, sequence: serving.sequence + rise },
    reads: reads && { ...reads, window: readsWindow },
  };
  return { ...entry, counter, report };
}
