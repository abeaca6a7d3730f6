/**
 * The confirmed read of a plain key or a counter (rules 5 and 6 of docs/internals/watch.md). What it returns is on a
 * majority of the owners, so no later confirmed read returns less, at any node.
 */
import { isBytes } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { LARGE_VALUE_BYTES, REQUEST_TIMEOUT_DEFAULT_MS } from "../../core/base/limits.ts";
import type { NamespaceEntry } from "../../core/layout/layout.ts";
import { type ConflictPolicy, newestOf, resolve } from "../../core/records/conflict.ts";
import {
  etagOfCounter,
  isReversal,
  shownCounter,
  withEmptyValues,
} from "../../core/records/counter.ts";
import { counterTimeMs } from "../../core/records/counter-time.ts";
import { isDelete } from "../../core/records/freed.ts";
import { hasLargeValue } from "../../core/records/large-value.ts";
import { equalRecords, isLive, withoutValues } from "../../core/records/record.ts";
import type { CausalRecord, Sibling } from "../../core/records/version.ts";
import { sleep } from "../../env/worker.ts";
import { setbackMs } from "../atomic/backoff.ts";
import { fetchValues, lacksValue } from "../get/fetch-values.ts";
import { ReadRepair } from "../get/read-repair.ts";
import { writeRecord } from "../put/write-record.ts";
import type { Replication } from "../replica/context.ts";
import { presentEtag } from "../replica/precondition.ts";
import { type Route, routeOf } from "../routing/route.ts";
import { expiriesOf } from "./changes-rows.ts";
import type { HeldRow } from "./confirm-message.ts";
import { type RoundResult, runConfirmRound, tallyRows } from "./confirm-round.ts";
import type { KeyState, ShownValue } from "./key-state.ts";

export interface ConfirmRequest {
  readonly key: Key;
  readonly namespace: NamespaceEntry;
  /** `majority` acts as `latest`: a vote could choose an older sibling after a newer one. */
  readonly conflict: ConflictPolicy;
  /** The heads that sources have named. The result is at least as new as each of them. */
  readonly named: readonly CausalRecord[];
  /** Rows that owners have sent with their changes, under the current layout. They may make a round unnecessary. */
  readonly polled?: ReadonlyMap<NodeId, HeldRow>;
  readonly withValue: boolean;
}

export type StateRequest = Pick<ConfirmRequest, "namespace" | "conflict" | "withValue">;

/** A read is repeated under a newer layout, or while a large value is on its way to the owners. */
const ATTEMPTS_MAX = 4;
/** A silent owner must not hold up the changes of other keys for long. */
export const CONFIRM_TIMEOUT_MS = REQUEST_TIMEOUT_DEFAULT_MS / 2;

const NO_ROW: KeyState = {
  shown: null,
  isExpired: false,
  revision: null,
  nextExpiryMs: Number.POSITIVE_INFINITY,
  head: null,
};

interface Attempt {
  readonly request: ConfirmRequest;
  readonly route: Route;
  readonly beganMs: number;
  readonly deadlineMs: number;
}

export class ConfirmedReader {
  readonly #r: Replication;
  readonly #repair: ReadRepair;
  #isClosed = false;

  constructor(r: Replication) {
    this.#r = r;
    this.#repair = new ReadRepair(r);
  }

  /** Null if it has failed. */
  async read(request: ConfirmRequest): Promise<KeyState | null> {
    return this.#fromPolls(request) ?? this.#fromRounds(request);
  }

  /** Rule 20: only a record that a majority holds, with all the values needed. Polled rows are never written back. */
  #fromPolls(request: ConfirmRequest): KeyState | null {
    const { key, namespace, polled } = request;
    const route = polled?.size ? this.#routeOf(key) : undefined;
    if (polled === undefined || route === undefined) return null;
    const round = tallyRows(this.#r, { ...request, route, timeoutMs: 0 }, polled);
    if (round === null || round.record === null || !round.isHeld) return null;
    const record = namespace.kind === "counters" ? withEmptyValues(round.record) : round.record;
    return this.#lacksShown(request, record) ? null : this.stateOf(request, record);
  }

  #routeOf(key: Key): Route | undefined {
    const layout = this.#r.membership.layout();
    return layout?.document.formed === true ? routeOf(layout, key) : undefined;
  }

  async #fromRounds(request: ConfirmRequest): Promise<KeyState | null> {
    const { env, membership } = this.#r;
    const deadlineMs = env.clock.monotonicMs() + CONFIRM_TIMEOUT_MS;
    for (let attempts = 1; ; attempts++) {
      const beganMs = env.clock.monotonicMs();
      const route = this.#routeOf(request.key);
      if (route === undefined || beganMs >= deadlineMs || this.#isClosed) return null;
      const attempt = { request, route, beganMs, deadlineMs };
      const timeoutMs = deadlineMs - beganMs;
      const round = await runConfirmRound(this.#r, { ...request, route, timeoutMs });
      const state = round === null || this.#isClosed ? null : await this.#confirm(attempt, round);
      if (state !== null || this.#isClosed) return state;
      if (attempts === ATTEMPTS_MAX) {
        if (round !== null) this.#repairLater(attempt, round);
        return null;
      }
      if (membership.layout() === route.layout) await sleep(env.clock, setbackMs(attempts - 1));
    }
  }

  /** The store is about to close. Resolves when the running repairs have finished. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#repair.idle();
  }

  async #confirm(attempt: Attempt, round: RoundResult): Promise<KeyState | null> {
    const { request } = attempt;
    if (round.record === null) return NO_ROW;
    const isCounter = request.namespace.kind === "counters";
    let record = isCounter ? withEmptyValues(round.record) : round.record;
    let isHeld = round.isHeld;
    // Owners fetch a large value from its sender, so only read repair can spread one.
    if (!isHeld && record.siblings.some(isLarge)) return null;
    const lacks = (whole: CausalRecord): boolean =>
      (!isHeld && whole.siblings.some(lacksValue)) || this.#lacksShown(request, whole);
    if (lacks(record)) {
      const { route, deadlineMs } = attempt;
      const { responses } = round;
      record = await fetchValues(this.#r, route, request.key, record, responses, deadlineMs, lacks);
      // The node that sent the values may have had a newer record by then.
      isHeld &&= equalRecords(record, round.record);
      if (lacks(record)) return null;
    }
    if (!isHeld && !(await this.#writeBack(attempt, record))) return null;
    return this.stateOf(request, record);
  }

  /** Rule 6: a strict write to a majority, of both sets of owners while the shard moves. */
  async #writeBack(attempt: Attempt, record: CausalRecord): Promise<boolean> {
    const { request, beganMs, deadlineMs } = attempt;
    const r = this.#r;
    // After a pause of the process the record may be so old that its key was reaped.
    const isOld = r.env.clock.monotonicMs() >= deadlineMs || beganMs <= r.sessionLostMs();
    if (isOld || this.#isClosed || hasLargeValue(record)) return false;
    const terms = { key: request.key, consistency: { level: "quorum" }, sloppy: false } as const;
    return (await writeRecord(r, terms, record, deadlineMs)).status === "ok";
  }

  /** Otherwise a large value whose put has failed would hold up its watchers until anti-entropy spreads it. */
  #repairLater({ request, route, beganMs }: Attempt, { responses }: RoundResult): void {
    const repair = () => this.#repair.run(request.key, route, responses, beganMs);
    void this.#repair.after(Promise.resolve(), repair);
  }

  #lacksShown(request: ConfirmRequest, record: CausalRecord): boolean {
    if (!request.withValue || !record.siblings.some(lacksValue)) return false;
    // Which sibling is shown may change with the time.
    return record.siblings.some((one) => lacksValue(one) && !one.deleted && !isLarge(one));
  }

  stateOf(request: StateRequest, record: CausalRecord): KeyState {
    const { clock, env } = this.#r;
    const isCounter = request.namespace.kind === "counters";
    const nowMs = isCounter ? counterTimeMs(clock, record, null) : clock.nowForExpiryMs();
    const policy = request.conflict === "siblings" ? "siblings" : "latest";
    const { chosen, live } = isCounter
      ? { chosen: shownCounter(env.hasher, record, nowMs), live: 1 }
      : resolve({ record, responses: [], owners: 0, policy, nowMs });
    const etag =
      isCounter && chosen[0] !== undefined
        ? etagOfCounter(chosen[0])
        : presentEtag(env.hasher, { record, chosen, liveSiblings: live });
    const newest = newestOf(etag === null ? record.siblings : chosen);
    const expiries = expiriesOf(record).filter((atMs) => atMs > nowMs);
    const hasExpired = newest !== undefined && !isDelete(newest) && !isLive(newest, nowMs);
    return {
      shown: etag === null || newest === undefined ? null : shownOf(newest, etag, live, request),
      isExpired: etag === null && hasExpired && !(isCounter && record.siblings.some(isReversal)),
      revision: null,
      nextExpiryMs: Math.min(...expiries),
      ...(isCounter && new Set(expiries).size > 1 && { spansWindows: true }),
      head: withoutValues(record),
    };
  }
}

export function shownOf(
  { value, stamp, valueBytes, contentType, metadata, expiresAtMs }: Sibling,
  etag: string,
  siblings: number,
  { withValue }: StateRequest,
): ShownValue {
  const isSent = withValue && isBytes(value) && valueBytes <= LARGE_VALUE_BYTES;
  const sent = isSent ? value : null;
  return { etag, stamp, valueBytes, contentType, metadata, expiresAtMs, siblings, value: sent };
}

function isLarge({ valueBytes }: Sibling): boolean {
  return valueBytes > LARGE_VALUE_BYTES;
}
