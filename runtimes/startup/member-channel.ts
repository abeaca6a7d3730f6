/** The local channel of a member, from its start to its stop. */
import type { ServeConfig } from "../../src/config/config.ts";
import type { Env } from "../../src/env/env.ts";
import type { MemberId } from "../../src/env/local-channel.ts";
import { ChannelEnd } from "../../src/machine/channel/channel-end.ts";
import { CLOSE_GRACE_MS } from "../http-server/listener.ts";
import { connectChannel } from "./channel-sockets.ts";

export interface MemberChannel {
  readonly localChannel: ChannelEnd;
  /** REQUIRES: the node has set its handlers. Stop the result after the client listeners, before the peers'. */
  connect(): Promise<{ stop(): Promise<void>; abandon(): void }>;
}

/** Undefined unless the machine has other members. */
export function channelOf(
  { member }: ServeConfig,
  nodeId: MemberId,
  { clock, logger }: Pick<Env, "clock" | "logger">,
): MemberChannel | undefined {
  if (member === null || member.count === 1) return undefined;
  const { index, count, channelDirectory } = member;
  const localChannel = new ChannelEnd({ index, count, nodeId, clock, logger });
  const connect: MemberChannel["connect"] = async () => {
    const { close } = await connectChannel(localChannel, channelDirectory);
    return { stop: () => localChannel.drain(CLOSE_GRACE_MS).then(close), abandon: close };
  };
  return { localChannel, connect };
}
