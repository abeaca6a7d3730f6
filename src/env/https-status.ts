/** The state of the certificate of the HTTPS listener, as `/metrics` and gossip report it. */
export interface HttpsStatus {
  /** When the certificate in use expires, or an intermediate in its file if that is earlier. */
  readonly expiresAtMs: number;
  /** The files on disk are unusable, and the previous ones are still in use. */
  readonly isReloadRefused: boolean;
}
