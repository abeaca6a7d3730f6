/** What a supervisor knows of one member, from its processes' starts and exits and from its responses. */
import { counter, gauge, type Metric } from "../../core/base/metrics.ts";
import type { LocalChannel } from "../../env/local-channel.ts";
import {
  ask,
  type Failure,
  type MemberHealth,
  oneAtATime,
  SILENCE_MAX_MS,
} from "../../node/machine/supervisor-messages.ts";
import type { Manifest } from "../../storage/directory/manifest.ts";
import type { MemberReadiness } from "./machine-readiness.ts";
import type { MergedMetrics } from "./merged-metrics.ts";

/** The metrics that are also shown for each member, because one member's would vanish in the sum. */
const BY_STRIPE: Readonly<Record<string, string>> = {
  process_cpu_seconds_total: "gyre_stripe_cpu_seconds_total",
  gyre_event_loop_delay_seconds: "gyre_stripe_event_loop_delay_seconds",
};

interface MemberProcess {
  kill(): void;
  /** It has finished its start, which may take as long as a check or repair of the database does. */
  hasResponded: boolean;
  /** Null while it is not connected. */
  health: MemberHealth | null;
  /** Counted in the supervisor's own checks, so that a pause of the whole machine makes no member look hung. */
  silentMs: number;
  /** The part of that since a long call last made progress. */
  stalledMs: number;
  /** It has reported such progress since its last response. */
  isWorking: boolean;
  /** It and its connection outlast the kill if its disk hangs. */
  wasKilled: boolean;
  /** Ends the backup that waits for it. */
  onKill?: (() => void) | undefined;
}

export class WatchedMember {
  readonly index: number;
  readonly channel: LocalChannel;
  readonly #merged: MergedMetrics;
  /** Null while none runs. */
  #process: MemberProcess | null = null;
  #starts = 0;
  #isSpare = false;
  /** How long the supervisor has been without its first process. */
  #unstartedMs = 0;
  /** Its last process was removed from the cluster. */
  isRemoved = false;

  constructor(index: number, channel: LocalChannel, merged: MergedMetrics) {
    this.index = index;
    this.channel = channel;
    this.#merged = merged;
  }

  started(kill: () => void): void {
    this.#starts++;
    this.isRemoved = false;
    this.#process = {
      kill,
      hasResponded: false,
      health: null,
      silentMs: 0,
      stalledMs: 0,
      isWorking: false,
      wasKilled: false,
    };
  }

  exited(wasRemoved: boolean): void {
    this.#process = null;
    this.isRemoved = wasRemoved;
    this.#merged.noteExit(this.index, wasRemoved);
  }

  /** A new member is not started before the cluster is known to understand stripes. */
  get wasStarted(): boolean {
    return this.#starts > 0;
  }

  get isUp(): boolean {
    const process = this.#process;
    return process !== null && process.health !== null && process.silentMs <= SILENCE_MAX_MS;
  }

  /** Adds to the member's silence, and returns for how long it has made no progress either. 0 until it has started. */
  addSilence(ms: number): number {
    if (!this.wasStarted) this.#unstartedMs += ms;
    if (this.#process?.hasResponded !== true) return 0;
    this.#process.silentMs += ms;
    this.#process.stalledMs += ms;
    return this.#process.stalledMs;
  }

  /** Returns whether this is the first progress since its last response. */
  noteProgress(): boolean {
    const process = this.#process;
    if (process === null) return false;
    const isFirst = process.hasResponded && !process.isWorking;
    process.isWorking = true;
    process.stalledMs = 0;
    return isFirst;
  }

  /** As it last said. Empty while it is not up. */
  get stripesInLayout(): readonly number[] {
    return (this.isUp ? this.#process?.health?.stripesInLayout : undefined) ?? [];
  }

  kill(): void {
    const process = this.#process;
    if (process === null) return;
    process.wasKilled = true;
    process.kill();
    process.onKill?.();
  }

  /**
   * Waits for as long as the member makes progress. A Failure is the member's own, which has cleaned up after it.
   * @throws Error if the member is lost, and may have left a partial copy.
   */
  backup(target: string): Promise<Manifest | Failure> {
    const process = this.#process;
    return new Promise((resolve, reject) => {
      const exited = (): void => reject(new Error("it has exited. Its lines in the log say why"));
      const killed = (): void => reject(new Error("it hung, and was killed. Check the disk"));
      if (process === null) exited();
      else if (process.wasKilled) killed();
      else {
        process.onKill = killed;
        ask(this.channel, "backup", { target }).then(resolve, exited);
      }
    });
  }

  /** Resolves to whether the member has responded. Never rejects. */
  readonly fetchHealth = oneAtATime(async (): Promise<boolean> => {
    const process = this.#process;
    if (process === null) return false;
    process.health = await ask(this.channel, "health", null).catch(() => null);
    if (process.health === null) return false;
    process.hasResponded = true;
    process.silentMs = 0;
    process.stalledMs = 0;
    process.isWorking = false;
    this.#isSpare = process.health.isSpare;
    return true;
  });

  /** Never rejects. */
  readonly fetchMetrics = oneAtATime(async (): Promise<void> => {
    const process = this.#process;
    if (process === null) return;
    const metrics = await ask(this.channel, "metrics", null).catch(() => null);
    // A response may be read after its process has exited, and must not count as the next one's.
    if (metrics === null || process !== this.#process) return;
    const labels = { stripe: String(this.index) };
    const own = metrics.flatMap((metric) => {
      const name = BY_STRIPE[metric.name];
      return name === undefined ? [] : { ...metric, name, labels };
    });
    this.#merged.record(this.index, [...metrics, ...own]);
  });

  /** A busy member keeps its last readiness: if all busy machines counted as unready, none would be left. */
  readiness(): MemberReadiness {
    const { index } = this;
    const health = this.isUp ? this.#process?.health : null;
    if (health) return { ...health, index, isOwnReason: true };
    const reason = this.#whyDown();
    // A first start may have to wait for a node that is down, and the other members serve meanwhile.
    const isSpare = this.wasStarted ? this.#isSpare : this.#unstartedMs > SILENCE_MAX_MS;
    return { index, ready: false, reason, isOwnReason: false, isSpare };
  }

  collect(): Metric[] {
    const restarts = Math.max(0, this.#starts - 1);
    const isReady = this.readiness().ready;
    return [
      gauge("stripe_up", "1 while this member of the machine responds.", Number(this.isUp)),
      gauge("stripe_ready", "1 while /readyz on its own port returns 200.", Number(isReady)),
      counter("stripe_restarts", "How often the supervisor has restarted it.", restarts),
    ].map((metric) => ({ ...metric, labels: { stripe: String(this.index) } }));
  }

  #whyDown(): string {
    const process = this.#process;
    if (process === null) return this.wasStarted ? "has exited" : "has not started yet";
    if (!process.hasResponded) return "is starting";
    if (process.silentMs <= SILENCE_MAX_MS) return "is stopping";
    const state = process.stalledMs <= SILENCE_MAX_MS ? "busy with its database" : "unresponsive";
    return `has been ${state} for ${Math.round(process.silentMs / 1000)} s`;
  }
}
