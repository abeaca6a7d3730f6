/** Carries signed requests to a bucket, and explains why one got no response. */
import { certificatesIn } from "../../config/pem.ts";
import { BucketFetchError, type BucketRequest } from "../../program/platform/bucket-fetch.ts";
import { usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { proxyFor, type S3Proxy } from "./s3-proxy.ts";

export interface Failure {
  readonly reason: string;
  readonly isTransient: boolean;
  /** It has taken the whole timeout. */
  readonly isStall?: boolean;
}

export class S3Connection {
  readonly #platform: Platform;
  readonly #bucket: URL;
  readonly #proxy: S3Proxy | null;
  readonly #limits: Pick<BucketRequest, "stallMs" | "isStopped">;

  /** @throws CliError (usage) */
  constructor(
    platform: Platform,
    bucketUrl: string,
    { stallMs, isStopped }: Pick<BucketRequest, "stallMs" | "isStopped">,
  ) {
    this.#platform = platform;
    this.#bucket = new URL(bucketUrl);
    this.#proxy = proxyFor(platform, this.#bucket);
    this.#limits = { stallMs, isStopped };
  }

  /** The server, and the proxy if there is one, as a message names them. */
  get route(): string {
    const { origin } = this.#bucket;
    const proxy = this.#proxy;
    if (proxy === null) return origin;
    return `${origin} through the proxy ${proxy.url.origin} of ${proxy.variable}`;
  }

  /** @throws CliError (usage) for an AWS_CA_BUNDLE that cannot be used. */
  async send(
    url: string,
    request: Pick<BucketRequest, "method" | "headers" | "body">,
  ): Promise<{ readonly response: Response; readonly bytes: Uint8Array } | Failure> {
    const route = { proxy: this.#proxy?.url.href ?? null, authorities: await this.#authorities() };
    try {
      const whole = { ...request, ...route, ...this.#limits };
      const response = await this.#platform.fetchBucket(url, whole);
      return { response, bytes: new Uint8Array(await response.arrayBuffer()) };
    } catch (error) {
      return this.#explain(error as Error);
    }
  }

  /** Read for each request, so that a schedule follows a renewed file. */
  async #authorities(): Promise<string | null> {
    const path = this.#platform.environment["AWS_CA_BUNDLE"]?.trim();
    const isUsed = [this.#bucket, this.#proxy?.url].some((url) => url?.protocol === "https:");
    if (!path || !isUsed) return null;
    const text = await this.#platform.files.readLossyText(path).catch((cause: Error) => {
      throw usageError(`Cannot use AWS_CA_BUNDLE. ${cause.message}`, cause);
    });
    const certificates = certificatesIn(text ?? "");
    if (certificates.length > 0) return certificates.join("");
    const fault = text === undefined ? "does not exist" : "holds no certificate in PEM format";
    throw usageError(`Cannot use AWS_CA_BUNDLE: ${path} ${fault}`);
  }

  #explain(error: Error): Failure {
    // A connection that has tried several addresses has a code, but no message.
    const cause = (error.cause ?? error) as Error & { readonly code?: string };
    const said = `no response from ${this.route} (${cause.message || cause.code})`;
    const direct =
      this.#proxy === null ? "" : `. To connect directly, add ${this.#bucket.hostname} to NO_PROXY`;
    if (!(error instanceof BucketFetchError)) return { reason: said + direct, isTransient: true };
    switch (error.kind) {
      case "stopped":
        return { reason: `stopped while waiting for ${this.route}`, isTransient: false };
      case "stalled":
        return { reason: said + direct, isTransient: true, isStall: true };
      case "proxy-refused":
        return { reason: said + direct, isTransient: false };
      case "untrusted":
        return {
          reason: `${said}. For a private authority, set AWS_CA_BUNDLE to a PEM file with its certificate`,
          isTransient: false,
        };
    }
  }
}
