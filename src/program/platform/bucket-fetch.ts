/** The platform's HTTP client for S3. Unlike `fetch`, it treats proxies and certificates alike on all runtimes. */

export interface BucketRequest {
  readonly method: string;
  readonly headers: Headers;
  readonly body: Uint8Array | undefined;
  /** An http: or https: URL, which may hold a user and a password. Null connects directly. */
  readonly proxy: string | null;
  /** PEM certificates to trust in place of the runtime's. */
  readonly authorities: string | null;
  /** The request fails once it has sent and received nothing for this long. */
  readonly stallMs: number;
  /** Polled while the request runs. Once it is true, the request is abandoned within about a second. */
  readonly isStopped: () => boolean;
}

/** Resolves with the whole body. Follows no redirects. @throws BucketFetchError, or the Error of the connection. */
export type BucketFetch = (url: string, request: BucketRequest) => Promise<Response>;

export class BucketFetchError extends Error {
  override readonly name = "BucketFetchError";
  /** `untrusted` is about a certificate. `proxy-refused` is a refusal that a retry does not change. */
  readonly kind: "stalled" | "stopped" | "untrusted" | "proxy-refused";
  constructor(kind: BucketFetchError["kind"], message: string) {
    super(message);
    this.kind = kind;
  }
}
