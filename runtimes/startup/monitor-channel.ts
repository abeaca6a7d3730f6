/** The channel between a member and the monitor of its supervisor (src/machine/monitor/), at either end. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { ServeConfig } from "../../src/config/config.ts";
import type { Env } from "../../src/env/env.ts";
import { ENDS, type LocalChannel, type MemberId } from "../../src/env/local-channel.ts";
import { ChannelEnd } from "../../src/machine/channel/channel-end.ts";
import { makeDirectory } from "../system/make-directory.ts";
import { connectChannel } from "./channel-sockets.ts";

export interface MonitorChannel {
  readonly channel: LocalChannel;
  /** REQUIRES: the handlers are set. @throws Error if it cannot listen. */
  connect(): Promise<void>;
  close(): void;
}

type World = Pick<Env, "clock" | "logger">;

export function channelToMember(runDirectory: string, index: number, world: World): MonitorChannel {
  const directory = directoryOf(runDirectory, index);
  makeDirectory(directory);
  return channelAt(directory, "supervisor", world);
}

/** Undefined for a single node, and for a member that was started by hand. Those speak for themselves. */
export function channelToSupervisor(
  { member }: ServeConfig,
  world: World,
): MonitorChannel | undefined {
  if (member === null) return undefined;
  const directory = directoryOf(member.channelDirectory, member.index);
  return existsSync(directory) ? channelAt(directory, "member", world) : undefined;
}

function directoryOf(runDirectory: string, index: number): string {
  return join(runDirectory, `m${index}`);
}

function channelAt(directory: string, end: keyof typeof ENDS, world: World): MonitorChannel {
  const ignore = (): void => undefined;
  const channel = new ChannelEnd({
    index: ENDS[end],
    count: 2,
    // Neither end is ever looked up by its id.
    nodeId: end as MemberId,
    clock: world.clock,
    // The channel would report silence under the number of an end, which is not that of the member.
    logger: {
      debug: ignore,
      info: ignore,
      warn: ignore,
      error: (event, fields) => world.logger.error(event, fields),
    },
  });
  let close = ignore;
  return {
    channel,
    connect: async () => {
      ({ close } = await connectChannel(channel, directory));
    },
    close: () => close(),
  };
}
