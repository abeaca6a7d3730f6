/** The files of `--peer-cert`, `--peer-key` and `--peer-ca`: reloads them, and warns before they expire. */
import type { PeerTlsConfig } from "../../src/config/config-peer-tls.ts";
import type { Env } from "../../src/env/env.ts";
import { dateFault, expiryMs, firstToExpire } from "./certificate-chain.ts";
import { type Credentials, checkCredentials, readPems } from "./credentials.ts";
import type { Pems } from "./handshake.ts";

const RELOAD_MS = 10_000;
const DAY_MS = 86_400_000;
const EXPIRY_WARNING_DAYS = 14;

type FilesEnv = Pick<Env, "clock" | "logger">;

export class PeerCertificateFiles {
  reloads = 0;
  readonly #config: PeerTlsConfig;
  readonly #env: FilesEnv;
  readonly #timer: ReturnType<typeof setInterval>;
  #credentials: Credentials;
  /** Why the files on disk are not in use, or null if they are. */
  #refused: string | null = null;
  #expiryLogged: "expiring" | "expired" | null = null;
  #expiryLoggedMs = 0;

  /** @throws Error with the cause if no peer could connect with these files. */
  static async open(config: PeerTlsConfig, env: FilesEnv): Promise<PeerCertificateFiles> {
    const credentials = await checkCredentials(config, readPems(config), env.clock.wallMs());
    return new PeerCertificateFiles(config, env, credentials);
  }

  private constructor(config: PeerTlsConfig, env: FilesEnv, credentials: Credentials) {
    this.#config = config;
    this.#env = env;
    this.#credentials = credentials;
    this.#logInUse();
    this.#checkExpiry();
    this.#timer = setInterval(() => void this.reload(), RELOAD_MS);
    this.#timer.unref();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  /** The same object until a reload replaces it. */
  get pems(): Pems {
    return this.#credentials.pems;
  }

  get expiresAtMs(): number {
    return expiryMs(firstToExpire(this.#credentials.chain));
  }

  get isReloadRefused(): boolean {
    return this.#refused !== null;
  }

  /** Switches to the files on disk if they have changed and pass the checks of a start. Never rejects. */
  async reload(): Promise<void> {
    try {
      const pems = readPems(this.#config);
      const { cert, key, ca } = this.#credentials.pems;
      if (pems.cert !== cert || pems.key !== key || pems.ca !== ca) {
        this.#credentials = await checkCredentials(this.#config, pems, this.#env.clock.wallMs());
        this.reloads++;
        this.#logInUse();
      }
      this.#refused = null;
    } catch (error) {
      const reason = (error as Error).message;
      // Certificate and key are rarely replaced at the same instant, so keep the old ones and warn once.
      if (reason !== this.#refused) this.#env.logger.warn("peer-certificate-refused", { reason });
      this.#refused = reason;
    }
    this.#checkExpiry();
  }

  /** Why the chain in use is not valid now, or null. */
  expired(): string | null {
    return dateFault(firstToExpire(this.#credentials.chain), this.#env.clock.wallMs());
  }

  #logInUse(): void {
    const { logger } = this.#env;
    const { ambiguity } = this.#credentials;
    const expires = new Date(this.expiresAtMs).toISOString();
    logger.info("peer-certificate-in-use", { file: this.#config.certFile, expires });
    if (ambiguity !== null) logger.warn("peer-ca-ambiguous", { reason: ambiguity });
    this.#expiryLogged = null;
  }

  /** Logs once a day, and at once when the chain expires. */
  #checkExpiry(): void {
    const { clock, logger } = this.#env;
    const days = (this.expiresAtMs - clock.wallMs()) / DAY_MS;
    if (days > EXPIRY_WARNING_DAYS) return;
    const state = days < 0 ? "expired" : "expiring";
    if (state === this.#expiryLogged && clock.monotonicMs() - this.#expiryLoggedMs < DAY_MS) return;
    this.#expiryLogged = state;
    this.#expiryLoggedMs = clock.monotonicMs();
    const { file } = firstToExpire(this.#credentials.chain);
    if (days < 0) logger.error("peer-certificate-expired", { file, reason: this.expired() ?? "" });
    else logger.warn("peer-certificate-expires", { file, days: Math.floor(days) });
  }
}
