/** Tells which of a node's two data directories to keep, in the same words in the log and in the commands. */

export interface LaterState {
  /** The peer address of the process that was this node meanwhile. Null if no peer has told it. */
  readonly otherPeerUrl: string | null;
  /** That process knew itself to be outdated, and so took no writes for its gaps. */
  readonly wasOtherOutdated: boolean;
}

/** Ends where the command that accepts the gaps follows. */
export function outdatedAdvice({ otherPeerUrl, wasOtherOutdated }: LaterState): string {
  const other = `the process that ran as this node ${otherPeerUrl === null ? "meanwhile" : `at ${otherPeerUrl}`}`;
  if (wasOtherOutdated) {
    return (
      `Keep this directory: ${other} was outdated itself, and took no writes for these shards unless its gaps were ` +
      "accepted. Stop that process for good, and then run:"
    );
  }
  return (
    `Keep the directory of ${other}, which has the later writes: stop this process for good, and restart that one. ` +
    "Only if that directory is gone, give up its writes:"
  );
}
