/**
 * Sends the small puts of one commit batch together: one message and one ack for each peer, and one deadline. While all
 * goes well a put only counts its acks. After a failure, a delay or an ack with other generations it continues in a
 * FanOut, which takes over the acks and the pending responses, so that no owner receives the row again.
 */
import type { NodeId } from "../../core/base/ids.ts";
import { FALLBACK_AFTER_MIN_MS, HEAVY_RECORD_BYTES } from "../../core/base/limits.ts";
import { NO_POSITION } from "../../core/collections/roster.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import { encodeBody } from "../../core/records/record-codec.ts";
import { decodeAck, WRITE } from "../messages/data-messages.ts";
import type { Needs } from "../replica/context.ts";
import type { Waiting } from "../replica/deadlines.ts";
import { type PutPlan, withTermsOf } from "../routing/plan.ts";
import { addOwners } from "../routing/route.ts";
import { FanOut, type FanOutDeps, type Sent } from "./fan-out.ts";
import { lacksSecondHost } from "./put-hosts.ts";
import type { Written } from "./spread.ts";
import {
  type SliceAck,
  type SliceRow,
  WRITE_SLICE,
  WRITE_SLICE_ROWS_MAX,
} from "./write-slice-message.ts";

type Deps = FanOutDeps & Needs<"clock">;

/** A group is closed when its rows reach this size. */
const GROUP_BYTES = 64 << 10;
const NONE: readonly number[] = [];

/** A put whose row is in the open commit batch. Its sequence is 0 if this node does not own the key. */
export interface WrittenPut {
  readonly request: Pick<SliceRow, "key">;
  readonly plan: PutPlan;
  readonly written: Pick<Written, "record" | "head" | "sibling" | "sequence">;
  readonly deadlineMs: number;
}

interface Endings<Put extends WrittenPut, Outcome> {
  done(r: Deps, request: Put["request"], written: Put["written"], acks: AckCounts): Outcome;
  /** How a put continues outside its group. `sent` is null if nothing was sent. */
  alone(put: Put, sent: Sent | null): Promise<Outcome>;
}

interface Member<Put, Outcome> extends SliceRow {
  readonly put: Put;
  /** With the terms of the put's first attempt. */
  readonly plan: PutPlan;
  acks: number;
  /** Null once the client has an outcome, or the promise of one. */
  resolve: ((outcome: Outcome | Promise<Outcome>) => void) | null;
  hasLeft: boolean;
}

/** The rows of a group that one owner is to make durable. For this node, that is its own commit. */
interface Delivery<Put, Outcome> {
  readonly node: NodeId;
  readonly members: Member<Put, Outcome>[];
  /** The owners of these rows, in the order of the ack's generations. */
  readonly owners: NodeId[];
  /** Null for this node, which is sent no message. */
  response: Promise<SliceAck> | null;
  ack: SliceAck | null;
}

export class SharedWrites<Put extends WrittenPut, Outcome> {
  readonly #r: Deps;
  readonly #endings: Endings<Put, Outcome>;
  /** The puts that wait for `#commit`. */
  #waiting: Member<Put, Outcome>[] = [];
  #commit: Promise<void> | null = null;

  constructor(r: Deps, endings: Endings<Put, Outcome>) {
    this.#r = r;
    this.#endings = endings;
  }

  /** REQUIRES: the record has no large value and may be sent before it is durable. */
  add(put: Put): Promise<Outcome> {
    const commit = this.#r.store.beforeCommit();
    const { record, head, sibling } = put.written;
    const body = encodeBody(record);
    if (head.length + body.length > HEAVY_RECORD_BYTES) {
      return commit.then(() => this.#endings.alone(put, null));
    }
    if (commit !== this.#commit) {
      const members: Member<Put, Outcome>[] = [];
      this.#commit = commit;
      this.#waiting = members;
      void commit.then(() => this.#send(members));
    }
    const { promise, resolve } = Promise.withResolvers<Outcome>();
    const plan = withTermsOf(sibling, put.plan);
    const { key } = put.request;
    this.#waiting.push({ key, head, body, put, plan, acks: 0, resolve, hasLeft: false });
    return promise;
  }

  #send(members: readonly Member<Put, Outcome>[]): void {
    const { env, store } = this.#r;
    if (members === this.#waiting) {
      this.#commit = null;
      this.#waiting = [];
    }
    const nowMs = env.clock.monotonicMs();
    const groups: Group<Put, Outcome>[] = [];
    for (const member of members) {
      const { written, deadlineMs } = member.put;
      const isPending = !store.isDurable(written.sequence) && !store.isRolledBack(written.sequence);
      // The message of a group lives until its latest deadline, and its first check is this far away.
      if ((!isPending && written.sequence > 0) || deadlineMs - nowMs < FALLBACK_AFTER_MIN_MS) {
        member.resolve?.(this.#endings.alone(member.put, null));
        continue;
      }
      const durable = store.whenDurable(written.sequence);
      let group = groups.find((one) => one.takes(member, durable));
      if (group === undefined) {
        group = new Group(this.#r, this.#endings, member, durable, nowMs);
        groups.push(group);
      }
      group.add(member);
    }
    for (const group of groups) group.send();
  }
}

/** The puts of one namespace, layout and commit. */
class Group<Put extends WrittenPut, Outcome> implements Waiting {
  position = NO_POSITION;
  dueMs: number;
  readonly #r: Deps;
  readonly #endings: Endings<Put, Outcome>;
  readonly #first: Member<Put, Outcome>;
  readonly #durable: Promise<void>;
  readonly #sentMs: number;
  readonly #members: Member<Put, Outcome>[] = [];
  readonly #deliveries: Delivery<Put, Outcome>[] = [];
  /** For each delivery, the generation of its node that this node knew when it sent the rows. */
  readonly #known: number[] = [];
  #bytes = 0;
  #firstDeadlineMs = Number.POSITIVE_INFINITY;
  #lastDeadlineMs = 0;
  /** Deliveries that have not ended. */
  #open = 0;

  constructor(
    r: Deps,
    endings: Endings<Put, Outcome>,
    first: Member<Put, Outcome>,
    durable: Promise<void>,
    nowMs: number,
  ) {
    this.#r = r;
    this.#endings = endings;
    this.#first = first;
    this.#durable = durable;
    this.#sentMs = nowMs;
    this.dueMs = nowMs + FALLBACK_AFTER_MIN_MS;
  }

  takes({ key, plan }: Member<Put, Outcome>, durable: Promise<void>): boolean {
    if (this.#bytes >= GROUP_BYTES || this.#members.length === WRITE_SLICE_ROWS_MAX) return false;
    if (durable !== this.#durable || key.namespace !== this.#first.key.namespace) return false;
    return plan.route.layout === this.#first.plan.route.layout;
  }

  add(member: Member<Put, Outcome>): void {
    const { deadlineMs } = member.put;
    if (deadlineMs < this.#firstDeadlineMs) this.#firstDeadlineMs = deadlineMs;
    if (deadlineMs > this.#lastDeadlineMs) this.#lastDeadlineMs = deadlineMs;
    this.#bytes += member.key.bytes.length + member.head.length + member.body.length;
    this.#members.push(member);
    const { all } = member.plan.route.owners;
    for (const owner of all) {
      const delivery = this.#deliveries[this.#indexOf(owner)] ?? this.#addDelivery(owner);
      delivery.members.push(member);
      addOwners(delivery.owners, all);
    }
  }

  #indexOf(node: NodeId): number {
    let at = 0;
    for (const delivery of this.#deliveries) {
      if (delivery.node === node) break;
      at++;
    }
    return at;
  }

  #addDelivery(node: NodeId): Delivery<Put, Outcome> {
    const delivery = { node, members: [], owners: [], response: null, ack: null };
    this.#deliveries.push(delivery);
    this.#known.push(this.#r.actors.generationOf(node));
    return delivery;
  }

  send(): void {
    const { actors, membership, self, deadlines } = this.#r;
    const unusual: Delivery<Put, Outcome>[] = [];
    for (const delivery of this.#deliveries) {
      const { node, owners } = delivery;
      const failed = (): void => this.#ended(delivery, null);
      if (node === self) {
        this.#open++;
        this.#durable.then(() => {
          const generations = owners.map((owner) => actors.generationOf(owner));
          this.#ended(delivery, { generations, skipped: NONE });
        }, failed);
        continue;
      }
      delivery.response = this.#write(delivery);
      if (membership.liveness(node) === "down") unusual.push(delivery);
      this.#open++;
      delivery.response.then((ack) => this.#ended(delivery, ack), failed);
    }
    for (const { members } of unusual) for (const member of members) this.#handOver(member);
    for (const member of this.#members) if (!isCounted(member.plan)) this.#handOver(member);
    deadlines.add(this);
  }

  #write({ node, members, owners }: Delivery<Put, Outcome>): Promise<SliceAck> {
    const { channel, env } = this.#r;
    const layoutVersion = this.#first.plan.route.layout.version;
    const { namespace } = this.#first.key;
    const options = { timeoutMs: this.#lastDeadlineMs - this.#sentMs, queue: "batch" } as const;
    const [only] = members;
    if (only !== undefined && members.length === 1) {
      const fields = [layoutVersion, namespace, only.key.text, only.head, only.body];
      return channel
        .send(node, WRITE, fields, options)
        .then((response) => ({ generations: decodeAck(response, owners.length), skipped: NONE }));
    }
    const { request, response } = WRITE_SLICE;
    return channel
      .send(node, WRITE_SLICE, request.encode({ layoutVersion, namespace, rows: members }), options)
      .then((ack) => response.decode(ack, { owners: owners.length }, env.hasher, node));
  }

  #ended(delivery: Delivery<Put, Outcome>, ack: SliceAck | null): void {
    delivery.ack = ack;
    if (--this.#open === 0) this.#r.deadlines.delete(this);
    const isUsual =
      ack?.skipped.length === 0 &&
      delivery.owners.every((owner, at) => ack.generations[at] === this.#knownOf(owner));
    for (const member of delivery.members) {
      if (isUsual && !this.#endsOnOneHost(member)) this.#count(member);
      else this.#handOver(member);
    }
  }

  /** Whether the ack that has just arrived completes a quorum that must wait for a second host. */
  #endsOnOneHost({ plan, acks, hasLeft }: Member<Put, Outcome>): boolean {
    if (hasLeft || acks + 1 !== plan.needed) return false;
    const acked = plan.route.owners.all.filter(
      (node) => this.#deliveries[this.#indexOf(node)]?.ack,
    );
    return lacksSecondHost(this.#r, plan, acked);
  }

  #knownOf(node: NodeId): number {
    return this.#known[this.#indexOf(node)] as number;
  }

  #count(member: Member<Put, Outcome>): void {
    if (member.hasLeft || ++member.acks !== member.plan.needed) return;
    const { request, written } = member.put;
    const acks = { primary: member.acks, fallback: 0, of: member.plan.route.owners.all.length };
    member.resolve?.(this.#endings.done(this.#r, request, written, acks));
    member.resolve = null;
  }

  /** Waits on while no peer can be late yet, as between regions. */
  tick(nowMs: number): void {
    const { peerTimes, self, deadlines } = this.#r;
    const leftMs = this.#firstDeadlineMs - this.#sentMs;
    let dueMs = this.#firstDeadlineMs;
    for (const { node, ack } of this.#deliveries) {
      if (node === self || ack !== null) continue;
      dueMs = Math.min(dueMs, this.#sentMs + peerTimes.patienceMs(node, leftMs));
    }
    this.dueMs = dueMs;
    if (dueMs > nowMs) return;
    deadlines.delete(this);
    for (const member of this.#members) this.#handOver(member);
  }

  /** A put that has its quorum continues too, so that an owner that has missed it gets a fallback. */
  #handOver(member: Member<Put, Outcome>): void {
    const { put, plan, key, resolve } = member;
    if (member.hasLeft || member.acks === plan.route.owners.all.length) return;
    member.hasLeft = true;
    member.resolve = null;
    const sent = this.#sentOf(member);
    if (resolve !== null) resolve(this.#endings.alone(put, sent));
    else void new FanOut(this.#r, plan, key, put.written, put.deadlineMs, sent).run();
  }

  #sentOf(member: Member<Put, Outcome>): Sent {
    const { all } = member.plan.route.owners;
    return {
      atMs: this.#sentMs,
      known: all.map((owner) => this.#knownOf(owner)),
      durable: this.#durable,
      ackOf: (node) => {
        const delivery = this.#deliveries[this.#indexOf(node)] as Delivery<Put, Outcome>;
        const { members, owners, ack, response } = delivery;
        const ofRow = (found: SliceAck | null): readonly number[] | null =>
          found === null || found.skipped.some((at) => members[at] === member)
            ? null
            : all.map((owner) => found.generations[owners.indexOf(owner)] as number);
        return ack === null && response !== null ? response.then(ofRow) : ofRow(ack);
      },
    };
  }
}

/** Whether any `needed` owners make the quorum. Not so for the quorums of regions, or while the shard moves. */
function isCounted({ requirements, route, needed }: PutPlan): boolean {
  const groups = requirements.length === 1 ? requirements[0]?.groups : undefined;
  const group = groups?.length === 1 ? groups[0] : undefined;
  return group?.owners.length === route.owners.all.length && group.needed <= needed;
}
