/** Read repair: sends the merged record to replicas that were behind. Only sessions wait for it (reader.ts). */

import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { READ_REPAIRS_MAX, REQUEST_TIMEOUT_DEFAULT_MS } from "../../core/base/limits.ts";
import { largeBytesOf } from "../../core/records/large-value.ts";
import { equalRecords } from "../../core/records/record.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { DiskFullError } from "../../env/disk.ts";
import { encodeWrite, type ReadResponse, WRITE } from "../messages/data-messages.ts";
import { timeoutForBytes } from "../messages/travel-time.ts";
import type { LocalRead, Needs, RecordMerge } from "../replica/context.ts";
import type { Route } from "../routing/route.ts";
import { stillOwns } from "../routing/still-owns.ts";
import { hasForeignValue, withOwnValues } from "../values/own-values.ts";
import { sendRecord } from "../values/send-record.ts";
import { fetchValues, lacksValue } from "./fetch-values.ts";
import { mergeResponses } from "./merge-responses.ts";

type Deps = RecordMerge &
  LocalRead &
  Needs<"adoptRefusal" | "peerTimes" | "sessionLostMs" | "deadlines">;

export class ReadRepair {
  readonly #r: Deps;
  readonly #running = new Set<Promise<void>>();

  constructor(r: Deps) {
    this.#r = r;
  }

  /**
   * Runs `repair` after `settled`. If too many are queued it is dropped, and the next read tries again. Never rejects.
   */
  after(settled: Promise<void>, repair: () => Promise<void>): Promise<void> {
    if (this.#running.size >= READ_REPAIRS_MAX) {
      this.#r.counters.readRepairsDropped++;
      return Promise.resolve();
    }
    const running: Promise<void> = settled
      .then(repair)
      .catch((error: unknown) => {
        this.#r.env.logger.warn("read-repair-failed", { error: String(error) });
      })
      .finally(() => this.#running.delete(running));
    this.#running.add(running);
    return running;
  }

  async idle(): Promise<void> {
    while (this.#running.size > 0) await Promise.all(this.#running);
  }

  /**
   * `beganMs`: the monotonic start of the read. Its responses may be passed on for one message lifetime after that.
   * Each node that has made the merged record durable is added to `repaired`.
   */
  async run(
    key: Key,
    route: Route,
    responses: ReadonlyMap<NodeId, ReadResponse>,
    beganMs: number,
    repaired?: Set<NodeId>,
  ): Promise<void> {
    const merged = mergeResponses(responses);
    if (merged === null) return;
    const behind: NodeId[] = [];
    for (const [node, response] of responses) {
      // A fallback is not repaired: it will deliver its hint to the owners.
      if (!route.owners.all.includes(node)) continue;
      if (
        response.record !== merged &&
        (response.record === null || !equalRecords(response.record, merged))
      ) {
        behind.push(node);
      }
    }
    if (behind.length === 0) return;
    const deadlineMs = this.#r.env.clock.monotonicMs() + REQUEST_TIMEOUT_DEFAULT_MS;
    const whole = await fetchValues(this.#r, route, key, merged, responses, deadlineMs);
    if (whole.siblings.some(lacksValue)) return;
    if (!hasForeignValue(whole)) return this.#sendAll(key, route, behind, whole, beganMs, repaired);
    const incoming = { key, record: whole, diesMs: beganMs + this.#r.lifeMs };
    await withOwnValues(this.#r, incoming, "transfer-values", (own) =>
      this.#sendAll(key, route, behind, own, beganMs, repaired),
    );
  }

  /** REQUIRES: the record's values are stored on this node. */
  async #sendAll(
    key: Key,
    route: Route,
    behind: readonly NodeId[],
    whole: CausalRecord,
    beganMs: number,
    repaired?: Set<NodeId>,
  ): Promise<void> {
    // After a pause of the process the responses may be so old that their key was reaped.
    const isOld = this.#r.env.clock.monotonicMs() - beganMs > this.#r.lifeMs;
    if (isOld || beganMs <= this.#r.sessionLostMs()) {
      this.#r.counters.readRepairsDropped++;
      return;
    }
    this.#r.counters.readRepairs += behind.length;
    const repair = async (node: NodeId): Promise<void> => {
      if (await this.#send(key, route, node, whole)) repaired?.add(node);
    };
    await Promise.all(behind.map(repair));
  }

  /** True once the node has the record. */
  async #send(key: Key, route: Route, node: NodeId, record: CausalRecord): Promise<boolean> {
    try {
      if (node === this.#r.self) {
        if (!stillOwns(this.#r, key)) return false;
        await this.#r.store.whenDurable(this.#r.replica.merge(key, record).sequence);
        return true;
      }
      const fields = encodeWrite(route.layout.version, key, record);
      const timeoutMs = timeoutForBytes(largeBytesOf(record));
      await sendRecord(this.#r, node, WRITE, fields, record, timeoutMs, true);
      return true;
    } catch (error) {
      // The node stays behind until a later read repairs it. The store has already logged a full local disk.
      if (!(error instanceof PeerError || error instanceof DiskFullError)) throw error;
      return false;
    }
  }
}
