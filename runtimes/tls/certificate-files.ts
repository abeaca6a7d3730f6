/** A certificate that follows its files, and warns before it expires. */
import type { Env } from "../../src/env/env.ts";
import { clearInterval, setInterval } from "../system/real-timers.ts";
import { type Chain, expiryMs, firstToExpire } from "./certificate-chain.ts";

const RELOAD_MS = 10_000;
const DAY_MS = 86_400_000;
const EXPIRY_WARNING_DAYS = 14;

export type CertificateEnv = Pick<Env, "clock" | "logger">;

export interface Loaded<Pems> {
  readonly pems: Pems;
  readonly chain: Chain;
}

/** What differs between the certificate for peers and the one for HTTPS. */
interface Source<Pems> {
  readonly events: {
    readonly refused: "peer-certificate-refused" | "https-certificate-refused";
    readonly expires: "peer-certificate-expires" | "https-certificate-expires";
    readonly invalid: "peer-certificate-expired" | "https-certificate-invalid";
  };
  readonly read: () => Pems;
  /** Checks changed files, and logs that they are in use. @throws Error with the cause if they cannot be used. */
  readonly adopt: (pems: Pems) => Promise<Loaded<Pems>>;
  /** The file to name in a warning, and why the chain is invalid now, or null. */
  readonly validity: (chain: Chain) => { readonly file: string; readonly reason: string | null };
}

export class CertificateFiles<Pems> {
  reloads = 0;
  readonly #source: Source<Pems>;
  readonly #env: CertificateEnv;
  readonly #timer: ReturnType<typeof setInterval>;
  #loaded: Loaded<Pems>;
  /** Why the files on disk are not in use, or null if they are. */
  #refused: string | null = null;
  #warned: { readonly isValid: boolean; readonly atMs: number } | null = null;

  constructor(first: Loaded<Pems>, env: CertificateEnv, source: Source<Pems>) {
    this.#source = source;
    this.#env = env;
    this.#loaded = first;
    this.#checkDates();
    this.#timer = setInterval(() => void this.reload(), RELOAD_MS);
    this.#timer.unref();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  /** The same object until a reload replaces it. */
  get pems(): Pems {
    return this.#loaded.pems;
  }

  get chain(): Chain {
    return this.#loaded.chain;
  }

  get expiresAtMs(): number {
    return expiryMs(firstToExpire(this.chain));
  }

  get isReloadRefused(): boolean {
    return this.#refused !== null;
  }

  /** Why the chain in use is not valid now, or null. */
  expired(): string | null {
    return this.#source.validity(this.chain).reason;
  }

  /** Switches to the files on disk if they have changed and pass the source's checks. Never rejects. */
  async reload(): Promise<void> {
    try {
      const pems = this.#source.read();
      if (JSON.stringify(pems) !== JSON.stringify(this.pems)) {
        this.#loaded = await this.#source.adopt(pems);
        this.#warned = null;
        this.reloads++;
      }
      this.#refused = null;
    } catch (error) {
      const reason = (error as Error).message;
      // Certificate and key are rarely replaced at the same instant, so keep the old ones and warn once.
      if (reason !== this.#refused) this.#env.logger.warn(this.#source.events.refused, { reason });
      this.#refused = reason;
    }
    this.#checkDates();
  }

  /** Logs once a day, and at once when the chain becomes invalid. */
  #checkDates(): void {
    const { clock, logger } = this.#env;
    const { file, reason } = this.#source.validity(this.chain);
    const isValid = reason === null;
    const days = (this.expiresAtMs - clock.wallMs()) / DAY_MS;
    if (isValid && days > EXPIRY_WARNING_DAYS) return;
    const atMs = clock.monotonicMs();
    if (this.#warned?.isValid === isValid && atMs - this.#warned.atMs < DAY_MS) return;
    this.#warned = { isValid, atMs };
    if (isValid) logger.warn(this.#source.events.expires, { file, days: Math.floor(days) });
    else logger.error(this.#source.events.invalid, { file, reason });
  }
}
