/** The local channel of a member, from its start to its stop. */
import type { ServeConfig } from "../../src/config/config.ts";
import type { Env } from "../../src/env/env.ts";
import type { MemberId } from "../../src/env/siblings.ts";
import { CLOSE_GRACE_MS } from "../http-server/listener.ts";
import { SiblingChannel } from "../siblings/sibling-channel.ts";
import { connectSiblings } from "../siblings/sibling-sockets.ts";

export interface MemberChannel {
  readonly siblings: SiblingChannel;
  /** REQUIRES: the node has set its handlers. Stop the result after the client listeners, before the peers'. */
  connect(): Promise<{ stop(): Promise<void>; abandon(): void }>;
}

/** Undefined unless the node has siblings. */
export function channelOf(
  { member }: ServeConfig,
  nodeId: MemberId,
  { clock, logger }: Pick<Env, "clock" | "logger">,
): MemberChannel | undefined {
  if (member === null || member.count === 1) return undefined;
  const { index, count, channelDirectory } = member;
  const siblings = new SiblingChannel({ index, count, nodeId, clock, logger });
  const connect: MemberChannel["connect"] = async () => {
    const { close } = await connectSiblings(siblings, channelDirectory);
    return { stop: () => siblings.drain(CLOSE_GRACE_MS).then(close), abandon: close };
  };
  return { siblings, connect };
}
