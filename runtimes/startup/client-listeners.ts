/** The listeners for clients: those of a single node, or a member's own ones and those that it shares. */
import process from "node:process";
import type { ServeConfig } from "../../src/config/config.ts";
import type { ListenAddress } from "../../src/config/config-values.ts";
import type { Logger } from "../../src/env/logger.ts";
import { type ChannelEnd, SHARED_PORT } from "../../src/machine/channel/channel-end.ts";
import { type GyreNode, KEYS_PATH, WATCH_PATH } from "../../src/node.ts";
import { listenHttps } from "../http-server/listen-node.ts";
import type { ClientFetch } from "../http-server/listener.ts";
import { sleep } from "../system/real-timers.ts";
import type { HttpsCertificate } from "../tls/https-certificate.ts";
import { inBackground, listening, type Opened, together } from "./opened.ts";
import type { RuntimeParts } from "./runtime-parts.ts";

/**
 * Only Linux spreads the connections over the sockets that share a port. Elsewhere one of them would get all, or the
 * runtime refuses. There member 0 listens alone, and passes requests to the others as it does everywhere.
 */
const CAN_SHARE_PORTS = process.platform === "linux";
const ADMISSION_POLL_MS = 50;

export interface ClientSide {
  readonly parts: Pick<RuntimeParts, "listenClient">;
  readonly node: Pick<GyreNode, "keysWhileWaiting">;
  readonly fetch: ClientFetch;
  readonly logger: Logger;
  readonly https: HttpsCertificate | null;
  readonly localChannel?: Pick<ChannelEnd, "leavePort"> | undefined;
}

/** Yields each resource as it opens, so that the caller can close it if a later one fails. */
export async function* clientListeners(
  config: ServeConfig,
  side: ClientSide,
): AsyncGenerator<Opened, void, void> {
  const { member } = config;
  const { parts, node, logger, https } = side;
  const all: Opened[] = [];
  const open = async (
    plain: ListenAddress | null,
    secure: ListenAddress | null,
    how: { readonly fetch: ClientFetch; readonly reusePort: boolean },
  ): Promise<void> => {
    const localChannel = how.reusePort ? side.localChannel : undefined;
    const optionsOf = (port: number) => ({
      ...how,
      logger,
      cores: config.node.cores,
      fastPath: [KEYS_PATH, WATCH_PATH],
      whenPortIsClosed: localChannel && (() => localChannel.leavePort(port)),
    });
    if (plain !== null) {
      const options = optionsOf(SHARED_PORT.http);
      all.push(await listening("clients", plain, { listen: parts.listenClient, options }));
    }
    if (secure !== null && https !== null) {
      const options = { ...optionsOf(SHARED_PORT.https), certificate: https };
      all.push(await listening("HTTPS clients", secure, { listen: listenHttps, options }));
    }
  };
  const reusePort = member !== null && CAN_SHARE_PORTS;
  const openShared = (): Promise<void> =>
    open(config.listen, config.https?.listen ?? null, { fetch: side.fetch, reusePort });
  yield together(all);
  if (member === null) return await openShared();
  const fetch: ClientFetch = (request, info) => side.fetch(request, { ...info, isOwnPort: true });
  await open(member.ownListen, member.ownHttpsListen, { fetch, reusePort: false });
  if (member.index === 0) return await openShared();
  // Once it is removed, a surplus member could only refuse the clients that it has. The others pass requests to it.
  if (!CAN_SHARE_PORTS || member.isLeaving) return;
  if (node.keysWhileWaiting() === null) return await openShared();
  // A new member would take clients from others that serve them better, for as long as it waits for the operator.
  yield inBackground(async (isStopping) => {
    while (node.keysWhileWaiting() !== null && !isStopping()) await sleep(ADMISSION_POLL_MS);
    if (isStopping()) return;
    await openShared().catch((error: Error) =>
      logger.error("client-listener-failed", { error: error.message }),
    );
  });
}
