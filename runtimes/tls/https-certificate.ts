/** The certificate of the HTTPS listener, which follows its files (docs/decisions/0098-https-listener.md). */
import type { Env } from "../../src/env/env.ts";
import type { HttpsStatus } from "../../src/env/https-status.ts";
import { type Chain, dateFault, expiryMs, firstToExpire } from "./certificate-chain.ts";
import {
  checkKeyPair,
  type HttpsFiles,
  type KeyPair,
  readKeyPair,
  urlNamedBy,
} from "./https-credentials.ts";

const RELOAD_MS = 10_000;
const DAY_MS = 86_400_000;
const EXPIRY_WARNING_DAYS = 14;

type TlsEnv = Pick<Env, "clock" | "logger">;

export class HttpsCertificate implements HttpsStatus {
  readonly #files: HttpsFiles;
  readonly #env: TlsEnv;
  readonly #timer: ReturnType<typeof setInterval>;
  #pair: KeyPair;
  #chain: Chain;
  /** Why the files on disk are not in use, or null if they are. */
  #refused: string | null = null;
  #warned: { readonly isValid: boolean; readonly atMs: number } | null = null;

  /**
   * An expired certificate is only logged: the node is still needed as a replica, and can pick up the renewal.
   * @throws Error with the cause if no handshake is possible with these files.
   */
  static async open(files: HttpsFiles, env: TlsEnv): Promise<HttpsCertificate> {
    const pair = readKeyPair(files);
    const chain = await checkKeyPair(files, pair, env.clock.wallMs());
    return new HttpsCertificate(files, env, pair, chain);
  }

  private constructor(files: HttpsFiles, env: TlsEnv, pair: KeyPair, chain: Chain) {
    this.#files = files;
    this.#env = env;
    this.#pair = pair;
    this.#chain = chain;
    this.#logInUse();
    this.#checkDates();
    this.#timer = setInterval(() => void this.reload(), RELOAD_MS);
    this.#timer.unref();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  /** The same object until a reload replaces it. */
  get pair(): KeyPair {
    return this.#pair;
  }

  get expiresAtMs(): number {
    return expiryMs(firstToExpire(this.#chain));
  }

  get isReloadRefused(): boolean {
    return this.#refused !== null;
  }

  /** `url`, with a name from the certificate if clients would refuse it for that host. */
  named(url: string): string {
    return urlNamedBy(this.#chain[0].x509, url);
  }

  /** Switches to the files on disk if they have changed, belong together and are valid now. Never rejects. */
  async reload(): Promise<void> {
    try {
      const pair = readKeyPair(this.#files);
      if (pair.cert !== this.#pair.cert || pair.key !== this.#pair.key) await this.#switchTo(pair);
      this.#refused = null;
    } catch (error) {
      const reason = (error as Error).message;
      // Certificate and key are rarely replaced at the same instant, so keep the old ones and warn once.
      if (reason !== this.#refused) this.#env.logger.warn("https-certificate-refused", { reason });
      this.#refused = reason;
    }
    this.#checkDates();
  }

  async #switchTo(pair: KeyPair): Promise<void> {
    const nowMs = this.#env.clock.wallMs();
    const chain = await checkKeyPair(this.#files, pair, nowMs);
    const fault = dateFault(chain[0], nowMs);
    if (fault !== null) throw new Error(`Cannot use the new files: ${fault}`);
    this.#pair = pair;
    this.#chain = chain;
    this.#warned = null;
    this.#logInUse();
  }

  #logInUse(): void {
    this.#env.logger.info("https-certificate-in-use", {
      file: this.#files.certFile,
      names: this.#chain[0].x509.subjectAltName ?? "",
      expires: new Date(this.expiresAtMs).toISOString(),
    });
  }

  /** Logs once a day, and at once when the certificate expires. */
  #checkDates(): void {
    const { clock, logger } = this.#env;
    const nowMs = clock.wallMs();
    const reason = dateFault(this.#chain[0], nowMs) ?? dateFault(firstToExpire(this.#chain), nowMs);
    const isValid = reason === null;
    const days = (this.expiresAtMs - nowMs) / DAY_MS;
    if (isValid && days > EXPIRY_WARNING_DAYS) return;
    const atMs = clock.monotonicMs();
    if (this.#warned?.isValid === isValid && atMs - this.#warned.atMs < DAY_MS) return;
    this.#warned = { isValid, atMs };
    const file = this.#files.certFile;
    if (isValid) logger.warn("https-certificate-expires", { file, days: Math.floor(days) });
    else logger.error("https-certificate-invalid", { file, reason });
  }
}
