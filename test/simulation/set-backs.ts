/**
 * Checks machines that were rolled back to a snapshot with no sign of it on the disk. A peer can detect the rollback if
 * it has recorded a later state of that database (src/replication/recovery/copy-check.ts). If no peer has, the machine
 * counts in quorums without the writes it lost (weak-owners.ts).
 *
 * If some peer has, that is excused only if the machine reached no such peer during its wait at startup, or asked and
 * got no response. This module observes that on the network and does not trust the node. checkers/start-counts.ts
 * checks at the end that peers record each other's state at all.
 */
import { MESSAGES_PATH } from "../../src/cluster/peers/auth/peer-auth.ts";
import { decodeRequest, decodeResponse } from "../../src/cluster/peers/wire/peer-codec.ts";
import { bytesToHex } from "../../src/core/base/bytes.ts";
import { COPY_CHECK_WAIT_MS } from "../../src/core/base/limits.ts";
import type { PeerRequest } from "../../src/env/transport.ts";
import {
  ACTOR_META,
  DATABASE_META,
  DATABASE_SEEN_META,
  EPOCH_LEASE_META,
} from "../../src/storage/contract/meta-names.ts";
import { MESSAGES } from "../support/peer-messages.ts";
import type { Report } from "./checkers/report.ts";
import type { Exchange } from "./network-parts.ts";
import type { SimNode } from "./sim-node.ts";
import type { SimProcess } from "./sim-process.ts";

/** Allows for a clock that runs slightly fast. */
const PATIENCE_MS = COPY_CHECK_WAIT_MS - 50;
/** When a peer becomes reachable, the node may still wait up to a second for another peer. */
const ASK_WITHIN_MS = 1_500;
/** Before it exits, the node waits for the other peers that it has asked. */
const END_WITHIN_MS = 2_000;
/** A copy check travels alone, and is shorter than this. */
const COPY_CHECK_BYTES_MAX = 128;

/** Traffic between the current process and a peer that has recorded a later state of its database. */
interface Contact {
  /** When the current run of successful responses from this peer process began. From then on the node could ask. */
  reachedMs: number;
  by: SimProcess | null;
  /** When the peer was last sent a message. None is sent during a handshake. */
  sentMs: number;
  /** Requests in flight. A node that waits for a hello response sends nothing else (seed 3104). */
  readonly open: Set<PeerRequest>;
  isAsked: boolean;
}

interface Said {
  readonly epochEnd: bigint;
  readonly sequence: bigint;
}

interface SetBack {
  /** The meta row in which peers record the state of this database. */
  readonly name: string;
  /** As the current process found them at its start. */
  epochEnd: bigint;
  sequence: bigint;
  process: SimProcess | null;
  readonly contacts: Map<number, Contact>;
  /** A peer has reported the rollback, so the process must exit. */
  isTold: boolean;
  /** No peer could report the rollback. */
  isExcused: boolean;
}

export class SetBacks {
  readonly #nodes: readonly SimNode[];
  readonly #weaken: (index: number) => void;
  readonly #report: Report;
  readonly #count: (event: string) => void;
  /** By node: rollbacks that the disk does not show. */
  readonly #unnoticed = new Map<number, SetBack>();
  /** By node: the lowest sequence that it was ever rolled back to. */
  readonly #ever = new Map<number, number>();
  /** Short requests of all nodes, among them their copy checks. They are decoded only at a rollback. */
  readonly #sent: { readonly from: number; readonly request: PeerRequest }[] = [];

  constructor(parts: {
    readonly nodes: readonly SimNode[];
    /** Marks the node as counting in quorums without the writes it lost. */
    readonly weaken: (index: number) => void;
    readonly report: Report;
    readonly count: (event: string) => void;
  }) {
    this.#nodes = parts.nodes;
    this.#weaken = parts.weaken;
    this.#report = parts.report;
    this.#count = parts.count;
  }

  /** True if the node was rolled back and its disk does not show it. */
  isSetBack(index: number): boolean {
    return this.#unnoticed.has(index);
  }

  wasSetBack(index: number): boolean {
    return this.#ever.has(index);
  }

  lowestSequenceOf(index: number): number {
    return this.#ever.get(index) ?? Number.POSITIVE_INFINITY;
  }

  /** REQUIRES: the rollback has been applied to the disk. */
  wentBack(node: SimNode): void {
    const { disk, index } = node;
    node.isSetBack = true;
    this.#ever.set(index, Math.min(this.lowestSequenceOf(index), disk.image().sequence));
    const setBack: SetBack = {
      name: seenMetaOf(node),
      epochEnd: startsOf(disk),
      sequence: BigInt(disk.image().sequence),
      process: null,
      contacts: new Map(),
      isTold: false,
      isExcused: false,
    };
    this.#unnoticed.set(index, setBack);
    node.mayBeReported = announcesMore(
      this.#sent.filter(({ from }) => from === index).map(({ request }) => request),
      setBack,
    );
    this.#review();
  }

  /** Called when the disk itself shows the loss, or was replaced. */
  noticed(index: number): void {
    (this.#nodes[index] as SimNode).isSetBack = false;
    (this.#nodes[index] as SimNode).mayBeReported = false;
    this.#unnoticed.delete(index);
  }

  /** Called when a process starts, after all faults were applied to its disk. */
  booted(index: number): void {
    const setBack = this.#unnoticed.get(index);
    if (setBack !== undefined) this.#opened(index, setBack);
    this.#review();
  }

  /** Rereads the disk, because an earlier isolated start may have advanced it beyond what the peers recorded. */
  #opened(index: number, setBack: SetBack): void {
    const { disk, process } = this.#nodes[index] as SimNode;
    setBack.epochEnd = startsOf(disk);
    setBack.sequence = BigInt(disk.image().sequence);
    setBack.process = process;
    setBack.isTold = false;
    setBack.contacts.clear();
    for (const peer of this.#knowers(index, setBack)) {
      setBack.contacts.set(peer, {
        reachedMs: 0,
        by: null,
        sentMs: 0,
        open: new Set<PeerRequest>(),
        isAsked: false,
      });
    }
    this.#waits(index, setBack, process);
  }

  #waits(index: number, setBack: SetBack, process: SimProcess | null): void {
    process?.clock.after(PATIENCE_MS, () => {
      if (this.#isPresent(index, setBack, process)) this.#waited(index, setBack, process);
    });
  }

  /** Called when a process sends a request to a peer. */
  asked(process: SimProcess, to: number, request: PeerRequest): void {
    if (request.body.length <= COPY_CHECK_BYTES_MAX)
      this.#sent.push({ from: process.index, request });
    const setBack = this.#unnoticed.get(process.index);
    const contact = setBack?.process === process ? setBack.contacts.get(to) : undefined;
    if (setBack === undefined || contact === undefined || contact.isAsked) return;
    contact.open.add(request);
    if (request.path === MESSAGES_PATH) contact.sentMs = process.clock.monotonicMs();
    contact.isAsked = questionIn(request, setBack) >= 0;
  }

  /**
   * Called for each peer response. If the first response to the copy check shows a later state, the process must exit.
   */
  received(process: SimProcess, from: number, exchange: Exchange): void {
    const setBack = this.#unnoticed.get(process.index);
    const contact = setBack?.process === process ? setBack.contacts.get(from) : undefined;
    if (setBack === undefined || contact === undefined) return;
    contact.open.delete(exchange.request);
    if (exchange.response.status !== 200) {
      // Their session is over.
      contact.by = null;
      return;
    }
    const by = this.#nodes[from]?.process ?? null;
    // A peer that has restarted must be reached again.
    if (contact.by !== by) Object.assign(contact, { by, reachedMs: process.clock.monotonicMs() });
    const said = responseIn(exchange, setBack);
    if (said === null) return;
    // Later responses may only echo what this process has reported.
    setBack.contacts.delete(from);
    if (setBack.isTold || !isMore(said, setBack)) return;
    setBack.isTold = true;
    this.#count("rollback reported");
    this.#mustEnd(setBack, process);
  }

  /** The peer must be reached again: a link may be cut right after the first response (seed 2088). */
  unanswered(process: SimProcess, from: number): void {
    const setBack = this.#unnoticed.get(process.index);
    const contact = setBack?.process === process ? setBack.contacts.get(from) : undefined;
    if (contact === undefined) return;
    contact.by = null;
    contact.open.clear();
  }

  #mustEnd(setBack: SetBack, process: SimProcess): void {
    const { index } = process;
    const { disk } = this.#nodes[index] as SimNode;
    const wasFull = disk.full || disk.fullCommits > 0;
    process.clock.after(END_WITHIN_MS, () => {
      if (!this.#isPresent(index, setBack, process)) return;
      // It must mark its rows before it exits, and may have been waiting for free space to do so.
      if (wasFull || disk.full || disk.fullCommits > 0) this.#mustEnd(setBack, process);
      else
        this.#report("rollbacks", `node ${index} keeps running after a peer reported its rollback`);
    });
  }

  /** The node's wait for its peers is over, and it counts in quorums from now on. */
  #waited(index: number, setBack: SetBack, process: SimProcess): void {
    if (setBack.isTold) return;
    // Without a layout the node does not know its peers, and keeps waiting.
    const { disk } = this.#nodes[index] as SimNode;
    if (
      disk.meta("layout/document") === undefined ||
      disk.meta("layout/recovering") !== undefined
    ) {
      this.#waits(index, setBack, process);
      return;
    }
    for (const [peer, { reachedMs, by, sentMs, open, isAsked }] of setBack.contacts) {
      const isReached = by?.alive === true && open.size === 0 && sentMs - reachedMs > ASK_WITHIN_MS;
      if (isAsked || !isReached) continue;
      this.#report(
        "rollbacks",
        `node ${index} was rolled back and did not ask node ${peer}, which it reached and which could tell`,
      );
    }
    this.#excuse(index, setBack);
  }

  /** Lists each pair of a peer and a node whose start count that peer has not stored. */
  untold(): string[] {
    const storage = this.#nodes.filter((node) => node.role === "storage" && node.part === "here");
    return storage.flatMap((node) => {
      const name = seenMetaOf(node);
      const epochEnd = startsOf(node.disk);
      const unaware = storage.filter(
        (peer) => peer !== node && numberAt(peer.disk.meta(name), 0) < epochEnd,
      );
      return unaware.map((peer) => `${peer.index} of ${node.index}`);
    });
  }

  #isPresent(index: number, setBack: SetBack, process: SimProcess | null): process is SimProcess {
    return (
      process?.alive === true &&
      this.#unnoticed.get(index) === setBack &&
      setBack.process === process
    );
  }

  #review(): void {
    for (const [index, setBack] of this.#unnoticed) {
      if (setBack.isExcused || setBack.isTold || this.#knowers(index, setBack).length > 0) continue;
      this.#excuse(index, setBack);
      (this.#nodes[index] as SimNode).isSetBack = false;
    }
  }

  /** Peers that have recorded a later state of this database than its current process found. */
  #knowers(index: number, setBack: SetBack): number[] {
    const knowers = this.#nodes.filter((peer) => {
      const seen = peer.index === index ? undefined : peer.disk.meta(setBack.name);
      return isMore({ epochEnd: numberAt(seen, 0), sequence: numberAt(seen, 8) }, setBack);
    });
    return knowers.map((peer) => peer.index);
  }

  #excuse(index: number, setBack: SetBack): void {
    if (!setBack.isExcused) this.#count("rollback undetectable");
    setBack.isExcused = true;
    this.#weaken(index);
  }
}

/** The meta row in which peers record the state of this node's current database. */
function seenMetaOf({ disk }: SimNode): string {
  const id = disk.meta(DATABASE_META) ?? disk.meta(ACTOR_META);
  return `${DATABASE_SEEN_META}${bytesToHex(id ?? new Uint8Array())}`;
}

/** Rises with each start, from 1 on. */
function startsOf(disk: SimNode["disk"]): bigint {
  const starts = disk.meta(EPOCH_LEASE_META);
  return starts === undefined ? 1n : numberAt(starts, 0);
}

/** The state of this database as a peer reported it, or null if it did not. */
function responseIn({ request, response }: Exchange, setBack: SetBack): Said | null {
  const at = questionIn(request, setBack);
  if (at < 0) return null;
  const messages = decodeRequest(request.body).flat.length / 3;
  const [isRefusal, said] = decodeResponse(response.body, messages).slice(2 * at);
  if (isRefusal !== 0) return null;
  const [epochEnd, sequence] = said as [number, number];
  return { epochEnd: BigInt(epochEnd), sequence: BigInt(sequence) };
}

/** Whether a node's requests have reported a later state of this database, or another database after it. */
function announcesMore(requests: readonly PeerRequest[], setBack: SetBack): boolean {
  const reports = requests.flatMap(reportsIn);
  const first = reports.findIndex(({ name }) => name === setBack.name);
  if (first < 0) return false;
  return reports.slice(first).some((said) => said.name !== setBack.name || isMore(said, setBack));
}

function isMore(said: Said, than: Said): boolean {
  return said.epochEnd > than.epochEnd || said.sequence > than.sequence;
}

/** The index of the message that asks about this database, or -1. */
function questionIn(request: PeerRequest, { name }: SetBack): number {
  return reportsIn(request).find((report) => report.name === name)?.at ?? -1;
}

/** The copy checks in a request, each with its index and the meta row of its database. */
function reportsIn({ path, body }: PeerRequest): (Said & { at: number; name: string })[] {
  const flat = path === MESSAGES_PATH ? decodeRequest(body).flat : [];
  const reports = [];
  for (let at = 0; 3 * at < flat.length; at++) {
    if (flat[3 * at] !== MESSAGES.actorSeen.id) continue;
    const [database, epochEnd, sequence] = flat[3 * at + 2] as [Uint8Array, number, number];
    const name = `${DATABASE_SEEN_META}${bytesToHex(database)}`;
    reports.push({ at, name, epochEnd: BigInt(epochEnd), sequence: BigInt(sequence) });
  }
  return reports;
}

function numberAt(bytes: Uint8Array | undefined, offset: number): bigint {
  if (bytes === undefined || bytes.length < offset + 8) return 0n;
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getBigUint64(offset);
}
