/**
 * Resolves the host names of peers, apart from the connections that need them (docs/internals/protocol.md#host-names).
 *
 * A lookup cannot be cancelled, and may outlast any connection: with a dead first name server, each takes 5 s. So a
 * lookup belongs to its name. One runs at a time, connections wait for it only while that is useful, and its result
 * serves the next connection however late it comes. A failure never erases the addresses, not even "no such name",
 * which name servers also say while they restart. An outdated address is safe: a hello proves who is there.
 */
import { ADDRCONFIG, type LookupAddress } from "node:dns";
import { lookup } from "node:dns/promises";
import process from "node:process";
import type { Clock, Timer } from "../../src/env/clock.ts";
import type { Logger } from "../../src/env/logger.ts";
import { lookupThreads } from "../../src/env/spare-threads.ts";
import { poolSize } from "../system/thread-pool.ts";

/** A result serves new connections for this long. The next one after that starts another lookup. */
const FRESH_MS = 1_000;
/** How long connections wait for a lookup that would replace a result. A working name server responds sooner. */
const REFRESH_WAIT_MS = 250;
/** A lookup that succeeds after this long is logged. */
const SLOW_MS = 2_000;
/** Minimum interval between warnings of one kind about one name. */
const LOG_AGAIN_MS = 60_000;
const ADVICE =
  "check this machine's name servers (/etc/resolv.conf), and that the peer's name exists. In Kubernetes and Compose, " +
  "the name of a stopped node does not (docs/reference/log-events.md)";

export interface Resolution {
  /** Those of the latest successful lookup, in the resolver's order. Empty only with a `failure`. */
  readonly addresses: readonly LookupAddress[];
  /** Set if the latest lookup has failed. */
  readonly failure: string | null;
}

export interface ResolverParts {
  readonly clock: Clock;
  readonly logger?: Pick<Logger, "warn"> | undefined;
  /** Replaces the system's resolver. */
  readonly lookUp?: ((host: string) => Promise<readonly LookupAddress[]>) | undefined;
}

interface Name {
  /** Null until the first lookup has ended. */
  latest: Resolution | null;
  endedMs: number;
  /** The latest lookup took longer than REFRESH_WAIT_MS, so waiting for the next is of no use. */
  isSlow: boolean;
  isLookingUp: boolean;
  /** Ends the wait for the running lookup. */
  waitTimer: Timer | null;
  readonly waiting: Set<(resolution: Resolution) => void>;
}

export class HostResolver {
  readonly #parts: ResolverParts;
  readonly #names = new Map<string, Name>();
  readonly #loggedMs = new Map<string, number>();
  #isClosed = false;

  constructor(parts: ResolverParts) {
    this.#parts = parts;
  }

  /**
   * Calls `use` once, and never before it has returned. Only a name's first lookup makes it wait for long.
   * Returns a function that cancels the call.
   */
  resolve(host: string, use: (resolution: Resolution) => void): () => void {
    const name = this.#nameOf(host);
    const isFresh = this.#parts.clock.monotonicMs() - name.endedMs < FRESH_MS;
    if (!isFresh && !name.isLookingUp) void this.#refresh(host, name);
    name.waiting.add(use);
    if (name.waitTimer === null) void Promise.resolve().then(() => this.#release(name));
    return () => void name.waiting.delete(use);
  }

  /** Drops the lookups that have not begun. */
  close(): void {
    this.#isClosed = true;
    for (const name of this.#names.values()) name.waitTimer?.cancel();
  }

  #nameOf(host: string): Name {
    const name = this.#names.get(host) ?? {
      latest: null,
      endedMs: Number.NEGATIVE_INFINITY,
      isSlow: false,
      isLookingUp: false,
      waitTimer: null,
      waiting: new Set(),
    };
    this.#names.set(host, name);
    return name;
  }

  /** Hands the latest result, if there is one, to those who wait. */
  #release(name: Name): void {
    const { latest, waiting } = name;
    if (latest === null) return;
    name.waitTimer?.cancel();
    name.waitTimer = null;
    for (const use of [...waiting]) if (waiting.delete(use)) use(latest);
  }

  async #refresh(host: string, name: Name): Promise<void> {
    const { clock } = this.#parts;
    const beganMs = clock.monotonicMs();
    name.isLookingUp = true;
    if (name.latest !== null && !name.isSlow)
      name.waitTimer = clock.after(REFRESH_WAIT_MS, () => this.#release(name));
    const last = name.latest?.addresses ?? [];
    const onThread = lookupThreads(poolSize());
    const resolution = await onThread(() => this.#lookUp(host, last), name.latest === null);
    name.isLookingUp = false;
    name.latest = resolution;
    name.endedMs = clock.monotonicMs();
    name.isSlow = name.endedMs - beganMs > REFRESH_WAIT_MS;
    this.#release(name);
  }

  /** Never rejects. */
  async #lookUp(host: string, last: readonly LookupAddress[]): Promise<Resolution> {
    if (this.#isClosed) return { addresses: [], failure: "the transport is closed" };
    const { clock, lookUp = systemLookup } = this.#parts;
    const beganMs = clock.monotonicMs();
    try {
      const addresses = await lookUp(host);
      if (addresses.length === 0) throw new Error("no address");
      const tookMs = Math.round(clock.monotonicMs() - beganMs);
      if (tookMs >= SLOW_MS) this.#warn("dns-lookup-slow", host, { tookMs });
      return { addresses, failure: null };
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      const reason = code ?? message;
      const lastAddresses = last.map(({ address }) => address).join(" ");
      this.#warn("dns-lookup-failed", host, { reason, lastAddresses });
      return { addresses: last, failure: `the DNS lookup of ${host} failed (${reason})` };
    }
  }

  #warn(event: string, host: string, fields: Record<string, string | number>): void {
    const key = `${event} ${host}`;
    const nowMs = this.#parts.clock.monotonicMs();
    const loggedMs = this.#loggedMs.get(key) ?? Number.NEGATIVE_INFINITY;
    if (this.#isClosed || nowMs - loggedMs < LOG_AGAIN_MS) return;
    this.#loggedMs.set(key, nowMs);
    this.#parts.logger?.warn(event, { host, ...fields, advice: ADVICE });
  }
}

/** With the options that node:net uses. Unlike `dns.resolve`, this obeys /etc/hosts and search domains. */
function systemLookup(host: string): Promise<LookupAddress[]> {
  return lookup(host, { all: true, hints: process.platform === "win32" ? 0 : ADDRCONFIG });
}
