/** The end of the year 9999, which in a certificate means that it never expires (RFC 5280, 4.1.2.5). */
export const NO_EXPIRY_MS = 253_402_300_799_000;

/** The state of TLS between nodes, as `/readyz` and `/metrics` report it. */
export interface PeerTlsStatus {
  /** Why TLS cuts this node off from the other members, which have these addresses. Null if it does not. */
  trouble(memberUrls: readonly string[]): string | null;
  /** When the first certificate in this node's chain expires, its authorities included. NO_EXPIRY_MS without files. */
  readonly expiresAtMs: number;
  /** The files on disk are unusable, and the previous ones are still in use. */
  readonly isReloadRefused: boolean;
  /** With `--peer-allow-plain`, and by default until the node has switched. */
  readonly allowsPlain: boolean;
  readonly failedHandshakes: number;
}

/** What a node needs to end plaintext while it runs. */
export interface PlaintextSwitch extends Pick<PeerTlsStatus, "allowsPlain"> {
  /** The operator has given no option for TLS between nodes. */
  readonly isDefault: boolean;
  /** Requests that were exchanged with peers in plaintext, in either direction. */
  readonly plainRequests: number;
  /** From now on, the node neither makes nor serves a plain connection. */
  refusePlain(): void;
}
