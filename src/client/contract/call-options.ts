/** The options that every call has. */
export interface CallOptions {
  readonly namespace?: string | undefined;
  /** Timeout in ms, retries and failover included. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}
