/** Give one or both. A value that is undefined or empty is a TypeError, because it would confine nothing. */
export interface WithOptions {
  /** The only namespace that the client can use. Without it, a call may name any, and the prefix applies there too. */
  readonly namespace?: string;
  /** Follows the client's own prefix. It must end in a separator, as `tenant:7:` does. */
  readonly prefix?: string;
}
