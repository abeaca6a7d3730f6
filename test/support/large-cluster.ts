/** A cluster whose nodes delete a large value's file as soon as no row refers to it and no reader holds it. */
import { PeerError, type WireFields } from "../../src/cluster/peers/wire/peer-channel.ts";
import { estimateWireBytes } from "../../src/cluster/peers/wire/peer-codec.ts";
import type { NodeId } from "../../src/core/base/ids.ts";
import { PIECE_BYTES, VALUE_BYTES_MAX } from "../../src/core/base/limits.ts";
import { largeValueOf } from "../../src/core/records/large-value.ts";
import type { CausalRecord, Sibling } from "../../src/core/records/version.ts";
import { sleep } from "../../src/env/worker.ts";
import type { PutOutcome, ValueReader } from "../../src/replication/replica/requests.ts";
import type { TakenValue } from "../../src/storage/contract/large-values.ts";
import { HintCluster } from "./hint-cluster.ts";
import type { FakeNode, PutOptions } from "./replication-cluster.ts";

/** Five pieces and a bit. */
const LARGE_BYTES = 5 * PIECE_BYTES + 17;
const PIECE_TIMEOUT_MS = 5_000;

export function largeBytes(seed: number, bytes = LARGE_BYTES): Uint8Array {
  return new Uint8Array(bytes).map((_, i) => (i * 31 + (i >> 8) + seed) % 251);
}

export class LargeCluster extends HintCluster {
  constructor(...options: ConstructorParameters<typeof HintCluster>) {
    super(...options);
    const { drop } = this;
    this.drop = (from, to, kind) => {
      for (const node of this.nodes) sweep(node);
      return drop(from, to, kind);
    };
  }

  putLarge(...put: Parameters<LargeCluster["beginPut"]>): Promise<PutOutcome> {
    return this.settle(this.beginPut(...put));
  }

  /** Like the HTTP layer, stores the value before the put and releases it afterwards. */
  beginPut(
    node: FakeNode,
    text: string,
    value: Uint8Array,
    options: PutOptions = {},
  ): Promise<PutOutcome> {
    return this.#put(node, text, node.store.values.put(value), options);
  }

  /** As `beginPut`, but through a writer, which pushes the value. `writer`: one that has the start of the value. */
  async upload(
    node: FakeNode,
    text: string,
    value: Uint8Array,
    options: PutOptions = {},
    writer = node.coordinator.beginValue(this.key(text)),
  ): Promise<PutOutcome> {
    for (let at = 0; at < value.length; at += PIECE_BYTES) {
      await writer.write(value.subarray(at, at + PIECE_BYTES));
    }
    const taken = await writer.end();
    await writer.deliver(this.putRequest(text, "", options).consistency);
    return this.#put(node, text, taken, options);
  }

  async #put(
    node: FakeNode,
    text: string,
    taken: TakenValue,
    options: PutOptions,
  ): Promise<PutOutcome> {
    const { content, ...terms } = this.putRequest(text, "", options);
    const outcome = await node.coordinator.put({ ...terms, content: { ...content, value: taken } });
    taken.release();
    return outcome;
  }

  /** Puts the regions this far apart. Each node sends its pieces one after the other, each in `pieceMs`. */
  separateRegions(roundTripMs: number, pieceMs = 0): void {
    const busyUntilMs = new Map<NodeId, number>();
    const transmit = (from: NodeId, fields: WireFields): Promise<void> => {
      const nowMs = this.clock.monotonicMs();
      const bytes = estimateWireBytes(fields);
      if (bytes < PIECE_BYTES) return sleep(this.clock, roundTripMs / 2);
      const sentMs = Math.max(nowMs, busyUntilMs.get(from) ?? 0) + pieceMs;
      busyUntilMs.set(from, sentMs);
      return sleep(this.clock, sentMs - nowMs + roundTripMs / 2);
    };
    for (const { id, replication } of this.nodes) {
      const { channel, membership, region } = replication;
      const isFar = (to: NodeId): boolean => this.byId(to).replication.region !== region;
      const near = channel.send;
      const far: typeof near = async (to, kind, fields, options) => {
        await transmit(id, fields);
        const response = await near(to, kind, fields, options);
        await transmit(to, response);
        return response;
      };
      channel.send = (to, kind, fields, options) => {
        if (!isFar(to)) return near(to, kind, fields, options);
        return new Promise((resolve, reject) => {
          this.clock.after(options.timeoutMs, () =>
            reject(new PeerError("timeout", "timeout", "")),
          );
          far(to, kind, fields, options).then(resolve, reject);
        });
      };
      membership.roundTripMs = (to) => (isFar(to) ? roundTripMs : 1);
      Object.assign(replication.peerTimes, { patienceMs: () => 2 * roundTripMs });
    }
  }

  /** Like the HTTP layer, opens the value in the same turn as the response and reads it piece by piece. */
  async readLarge(node: FakeNode, text: string): Promise<Uint8Array> {
    const opened = Promise.resolve(node.coordinator.get(this.getRequest(text))).then((found) => {
      if (found.status !== "ok") throw new Error(JSON.stringify(found));
      return this.open(node, text, found.chosen[0] as Sibling);
    });
    const reader = await this.settle(opened);
    const bytes = await this.settle(readAll(reader));
    reader.close();
    return bytes;
  }

  open(node: FakeNode, text: string, sibling: Sibling): ValueReader {
    const key = this.key(text);
    return node.coordinator.openValue(key, this.namespace, sibling, PIECE_TIMEOUT_MS);
  }

  /** The value of the node's own row, if its file is at this node. */
  ownFile(node: FakeNode, text: string): Uint8Array | undefined {
    const [sibling] = node.store.rows.get(this.key(text).id)?.record.siblings ?? [];
    const value = sibling === undefined ? null : largeValueOf(sibling);
    return value?.node === null ? node.store.values.files.get(value.name) : undefined;
  }
}

export async function readAll(reader: ValueReader): Promise<Uint8Array> {
  const pieces: Uint8Array[] = [];
  for (let at = 0; ; at += PIECE_BYTES) {
    const piece = await reader.read(at, PIECE_BYTES, VALUE_BYTES_MAX);
    if (piece.length === 0) return new Uint8Array(Buffer.concat(pieces));
    pieces.push(piece);
  }
}

/** Deletes unused files, as storage does. */
export function sweep({ store }: FakeNode): void {
  const named = new Set<string>();
  const see = ({ siblings }: CausalRecord): void => {
    for (const sibling of siblings) {
      const value = largeValueOf(sibling);
      if (value !== null) named.add(value.name);
    }
  };
  for (const { record } of store.rows.values()) see(record);
  for (const sideTable of store.sideTableUsage().keys()) {
    for (const row of store.scanSideTable(sideTable, null, 1_000).rows) {
      if (row.state === "record") see(row.record);
    }
  }
  const { files, held } = store.values;
  for (const name of files.keys()) {
    if (!named.has(name) && (held.get(name) ?? 0) === 0) files.delete(name);
  }
}
