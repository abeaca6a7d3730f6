/** The refusals that the handlers of peer messages share. */
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";

export function tooOld(): PeerError {
  return new PeerError("refused", "expired", "The message is too old");
}

export function hintsFull(): PeerError {
  return new PeerError("refused", "overloaded", "This node's budget for hints is used up");
}

export function diskStalled(): PeerError {
  return new PeerError("refused", "overloaded", "This node's disk is stalled");
}

export function diskBehind(): PeerError {
  return new PeerError("refused", "overloaded", "This node's disk cannot read the rows in time");
}

export function outdatedDatabase(): PeerError {
  return notReady("this node's database is outdated");
}

export function notReady(reason: string): PeerError {
  return new PeerError("refused", "not_ready", `Cannot do that yet: ${reason}`);
}

export function notFormed(): PeerError {
  return new PeerError(
    "refused",
    "not_formed",
    "This node accepts no writes until its layout is final",
  );
}

export function namespaceNotFound(): PeerError {
  return new PeerError("refused", "namespace_not_found", "This node knows no such namespace");
}
