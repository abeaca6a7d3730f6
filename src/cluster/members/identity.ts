/** This process's identity: its durable boot counter, and whether another process has superseded it. */
import { decode, encode } from "@msgpack/msgpack";
import type { NodeId } from "../../core/base/ids.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { Env } from "../../env/env.ts";
import type { LogFields } from "../../env/logger.ts";
import type { MetaStore } from "../../env/meta-store.ts";
import { INCARNATION_RISES_MAX } from "./cluster-limits.ts";
import type { Liveliness, MemberEntry } from "./member-entry.ts";

const INCARNATION = "cluster/incarnation";
const KEEP_OTHER =
  "Keep the other process, which has the later writes, and stop this one for good. " +
  "To test a backup, use `gyre restore BACKUP --data DIR --new-cluster NAME`";
const KEEP_THIS =
  "The other process runs on an outdated database. Keep this one: stop the other for good, restart this one, " +
  "and see `gyre status`";
export const COPY_ADVICE =
  "another process was this node after this database was last used: a backup, a copy or a newer directory. " +
  "The node stops now. After a restart it uses a new actor id, and quarantines its rows until it has checked " +
  "them against the other replicas. Shards without another owner then fail until an operator decides: see `gyre status`";

/** What a peer has told of another process with this node's id. */
export interface OtherProcess extends Liveliness {
  readonly peerUrl?: string | undefined;
  /** It knows that its own database is outdated. */
  readonly isOutdated?: boolean | undefined;
}

export function processOf(entry: MemberEntry): OtherProcess {
  const { incarnation, nonce, counter, peerUrl, report } = entry;
  return { incarnation, nonce, counter, peerUrl, isOutdated: Boolean(report?.process?.outdated) };
}

function whichToKeep({ isOutdated }: OtherProcess): string {
  return isOutdated === true ? KEEP_THIS : KEEP_OTHER;
}

export class ProcessIdentity {
  readonly #env: Env;
  readonly #meta: MetaStore;
  /** Random at each start. Distinguishes two processes with the same id and boot counter. */
  readonly nonce: number;
  #incarnation: number;
  #counter = 0;
  #rises = 0;
  #superseded = false;
  #successor: OtherProcess | null = null;
  #predecessor: OtherProcess | null = null;
  readonly #onReplaced: (other: OtherProcess) => void;

  /** `incarnation` is raised above any that this database has used. For `onReplaced` see ClusterOptions. */
  constructor(
    env: Env,
    meta: MetaStore,
    incarnation: number,
    onReplaced: (other: OtherProcess) => void,
  ) {
    this.#onReplaced = onReplaced;
    this.#env = env;
    this.#meta = meta;
    this.nonce = env.random.below(2 ** 32);
    const stored = meta.get(INCARNATION);
    const used = stored === undefined ? 0 : decode(stored);
    this.#incarnation = Math.max(incarnation, typeof used === "number" ? used + 1 : 0);
    this.#save(this.#incarnation);
  }

  get incarnation(): number {
    return this.#incarnation;
  }

  get counter(): number {
    return this.#counter;
  }

  /** Another process with this id started later, so this one must not acknowledge anything more. */
  get superseded(): boolean {
    return this.#superseded;
  }

  /** The later process of which gossip has told, until a peer has reached it. It may have ended long ago. */
  get unconfirmedSuccessor(): OtherProcess | null {
    return this.#successor;
  }

  /** The last process that a peer remembers under this id from before this one. */
  get predecessor(): OtherProcess | null {
    return this.#predecessor;
  }

  beat(): void {
    this.#counter++;
  }

  /**
   * Handles gossip about a process with this node's id. A recovering node may have lost its boot counter with its
   * database. It acknowledges nothing yet, so it may raise its counter instead of yielding to its former self. That
   * includes an equal counter: a backup that is restored twice repeats the same numbers.
   */
  observe(other: OtherProcess, isRecovering: boolean): void {
    if (!this.#isLater(other) || this.#rose(other, isRecovering)) return;
    this.#successor = other;
    this.#giveWay(other, "superseded-by-another-process", {
      otherAddress: other.peerUrl,
      advice: `another process with this node's id started later and has replaced this one. If it has ended, this one exits shortly. ${whichToKeep(other)}`,
    });
  }

  /** `reporter` reached another process with this id. The other process wins. */
  foundTwin(twin: OtherProcess, reporter: NodeId): void {
    this.#successor = null;
    if (this.#superseded) return;
    this.#giveWay(twin, "node-id-in-use", {
      otherAddress: twin.peerUrl,
      teller: reporter,
      advice: `this node is already running elsewhere, so this process will not serve. ${whichToKeep(twin)}`,
    });
  }

  /**
   * A peer remembers an unreachable process with this id. True if that process was later than this one: this database
   * then lacks its writes and promises, which the next start repairs.
   */
  foundFormer(former: OtherProcess, isRecovering: boolean): boolean {
    const isNewest = former.incarnation > (this.#predecessor?.incarnation ?? 0);
    if (isNewest && former.nonce !== this.nonce) this.#predecessor = former;
    if (!this.#isLater(former) || this.#rose(former, isRecovering)) return false;
    this.#giveWay(former, "database-is-a-copy", {
      otherAddress: former.peerUrl,
      advice: COPY_ADVICE,
    });
    return true;
  }

  #isLater(other: Liveliness): boolean {
    if (this.#superseded || other.incarnation < this.#incarnation) return false;
    return other.incarnation > this.#incarnation || other.nonce > this.nonce;
  }

  #rose(above: Liveliness, isRecovering: boolean): boolean {
    if (!isRecovering || this.#rises >= INCARNATION_RISES_MAX) return false;
    this.#rises++;
    this.#incarnation = above.incarnation + 1;
    this.#save(this.#incarnation);
    return true;
  }

  #giveWay(other: OtherProcess, event: string, fields: LogFields): void {
    this.#superseded = true;
    const { incarnation } = this;
    const otherIncarnation = other.incarnation;
    this.#env.logger.error(event, { incarnation, otherIncarnation, ...fields });
    try {
      this.#onReplaced(other);
      // Save last: the next start outranks the other process, and would not learn that its database is stale.
      this.#save(Math.max(incarnation, otherIncarnation));
      // This process serves nothing more, and may be about to exit.
      this.#meta.syncNow();
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
    }
  }

  #save(incarnation: number): void {
    this.#meta.set(INCARNATION, encode(incarnation));
  }
}
