/** Starts and stops one node, standalone or embedded: data directory, secrets and listeners. */

import { resolve } from "node:path";
import process from "node:process";
import type { ServeConfig } from "../../src/config/config.ts";
import { ownUrlOf } from "../../src/config/config-members.ts";
import { CountingLogger } from "../../src/env/counting-logger.ts";
import type { Env } from "../../src/env/env.ts";
import { IN_MEMORY, type SqliteDriver } from "../../src/env/sqlite.ts";
import type { Transport } from "../../src/env/transport.ts";
import { startWorker } from "../../src/env/worker.ts";
import { BODY_LIMITS, createNode, type GyreNode, PEER_LISTENER_LIMITS } from "../../src/node.ts";
import { refuseCopiedBackup, refuseSeveralMembers } from "../../src/offline/machine-directory.ts";
import { openData, openScratchData, PROBED_FILES } from "../../src/offline/open-data.ts";
import { listenHealth, SignsOfLife } from "../http-server/listen-health.ts";
import type { ClientFetch } from "../http-server/listener.ts";
import { createNetTransport } from "../peer-transport/transport-net.ts";
import { withWanDelay } from "../peer-transport/wan-transport.ts";
import { coreWaitMs } from "../system/core-wait.ts";
import { expectAccessToValues, explainDenial } from "../system/denied-access.ts";
import { keepingOwner } from "../system/directory-owner.ts";
import { freeSpaceAt } from "../system/disk-size.ts";
import { ignoreInGit } from "../system/git-ignore.ts";
import { refuseNewNodeWithoutDisk } from "../system/missing-disk.ts";
import { expectFilesForStart, longConnectionsMax, monitorOpenFiles } from "../system/open-files.ts";
import { processStats } from "../system/process-stats.ts";
import { sleep } from "../system/real-timers.ts";
import { createSystemFiles } from "../system/system-files.ts";
import { VOLUME_CHECK_MS, VolumeMonitor } from "../system/volume-monitor.ts";
import { VolumeProbe } from "../system/volume-probe.ts";
import { type HttpsCertificate, openHttpsCertificate } from "../tls/https-certificate.ts";
import { urlNamedBy } from "../tls/https-credentials.ts";
import { PeerTls } from "../tls/peer-tls.ts";
import { clientListeners } from "./client-listeners.ts";
import { channelOf, type MemberChannel } from "./member-channel.ts";
import { channelToSupervisor } from "./monitor-channel.ts";
import { platformOf } from "./node-platform.ts";
import { inBackground, listening, type Opened, takeDown } from "./opened.ts";
import { readSecrets } from "./read-secrets.ts";
import type { RuntimeParts } from "./runtime-parts.ts";
import { warmUpIfDue, warmUpWhileWaiting } from "./warm-up.ts";

/** For the messages that peers had already queued when they learned of the stop. */
const PEERS_SETTLE_MS = 100;

export interface World {
  readonly env: Omit<Env, "transport">;
  /** False or absent for an embedded node. */
  readonly ownsProcess?: boolean;
  /** The node has no data directory, and its data ends with it. */
  readonly inMemory?: boolean;
  /** Wraps the node's request handler, for the caller and for health checks. */
  readonly wrap?: (fetch: GyreNode["fetch"]) => ClientFetch;
  /** The same for the client listener, which keeps serving while it drains. */
  readonly wrapListener?: (fetch: GyreNode["fetch"]) => ClientFetch;
  /** True after a fail-stop that left the process alive. */
  readonly hasFailed?: () => boolean;
  /** Gets the function that closes the data as a crash would, for a fail-stop before `runNode` has returned. */
  readonly onData?: (abandon: () => void) => void;
  /** True if a stop was requested during startup. */
  readonly isStopping?: () => boolean;
}

export interface StartedNode {
  readonly nodeId: string;
  readonly fetch: ClientFetch;
  /** Resolves when the cluster has permanently removed this node. */
  readonly removed: Promise<void>;
  readonly clusterTooOld: GyreNode["clusterTooOld"];
  readonly supervised: GyreNode["supervised"];
  stop(): Promise<void>;
  /** Stops as a crash would: writes nothing more, and does not wait for requests in flight. */
  abandon(): Promise<void>;
}

const { peerBytesMax } = BODY_LIMITS;

/** @throws Error with a message for the operator: locked or unreadable directory, port in use, bad secret file. */
export async function runNode(
  parts: RuntimeParts,
  config: ServeConfig,
  world: World,
): Promise<StartedNode> {
  const { hasFailed = () => false, isStopping = () => false } = world;
  const logger = new CountingLogger(world.env.logger);
  const env = { ...world.env, logger };
  expectFilesForStart();
  const sqlite = await parts.loadSqlite({ logger, ownsProcess: world.ownsProcess === true });
  const { files, driver } = accessTo(config, sqlite);
  // Absolute, because messages and backup responses show it to people in other working directories.
  const dataDirectory = world.inMemory ? IN_MEMORY : resolve(config.dataDirectory);
  const opened: Opened[] = [];
  try {
    if (!world.inMemory && config.member === null) refuseNewNodeWithoutDisk(dataDirectory);
    refuseCopiedBackup(files, dataDirectory);
    if (config.member === null) refuseSeveralMembers(files, dataDirectory);
    if (!world.inMemory) expectAccessToValues(dataDirectory);
    const { https, url } = await openHttps(config, env, opened);
    const health = await openHealth(config, logger, opened);
    const { data, volume, diskBytes } = world.inMemory
      ? openMemory(sqlite, env)
      : openDirectory(config, { files, driver, env }, health);
    const closeData = { stop: data.close, abandon: data.abandon };
    opened.push(closeData, volume);
    const secrets = readSecrets(config, files, data.ownSecret);
    const { transport, tls } = await openTransport(config, env, secrets, opened);
    world.onData?.(data.abandon);
    await warmUpIfDue({ parts, sqlite, env, isStopping }, config, data.disk.usage().rows);
    const channel = channelOf(config, data.nodeId, env);
    const monitor = channelToSupervisor(config, env);
    const node = createNode({
      config: { ...withUrl(config, url), secrets, ...factsOfMachine(config, diskBytes()) },
      env: { ...env, transport: withWan(transport, env.clock, config) },
      data,
      runtime: `${parts.name}, ${sqlite.name}`,
      processStats,
      coreWaitMs,
      diskFault: volume.fault,
      logged: logger,
      localChannel: channel?.localChannel,
      supervisor: monitor?.channel,
      ...(tls !== null && { tls }),
      ...(https !== null && { https }),
    });
    // From here on the node closes the data itself.
    opened[opened.indexOf(closeData)] = { stop: () => node.stop(), abandon: data.abandon };
    opened.push({ stop: monitorOpenFiles((error) => logLackOfFiles(logger, config, error)) });
    const fetch = world.wrap?.(node.fetch) ?? node.fetch;
    const clientFetch = world.wrapListener?.(node.fetch) ?? node.fetch;
    const served = { node, signs: health.signs, clientFetch, logger, tls, https, channel };
    opened.push({ stop: () => monitor?.close() });
    for await (const each of listeners(parts, config, served)) opened.push(each);
    node.start();
    await monitor?.connect();
    health.serve(fetch);
    const warmUp = (isStopping: () => boolean): Promise<void> =>
      warmUpWhileWaiting({ parts, sqlite, env, isStopping }, config, node);
    opened.push(inBackground(warmUp));
    logger.info("node-listening", {
      node: node.nodeId,
      ...placeOf(config, url),
      data: dataDirectory,
      starts: data.incarnation,
      pid: process.pid,
      sqlite: sqlite.name,
    });
    return {
      nodeId: node.nodeId,
      fetch,
      removed: node.removed,
      clusterTooOld: node.clusterTooOld,
      supervised: node.supervised,
      ...endings(opened, data.abandon, logger),
    };
  } catch (error) {
    await takeDown(opened, hasFailed() ? "abandon" : "stop");
    throw explainDenial(error, config.member?.root ?? dataDirectory);
  }
}

function accessTo({ member, dataDirectory }: ServeConfig, driver: SqliteDriver) {
  return keepingOwner({ files: createSystemFiles(driver), driver }, member?.root ?? dataDirectory);
}

/** A certificate may have changed the host of the advertised URL. */
function withUrl({ node, member }: ServeConfig, url: string): ServeConfig["node"] {
  return { ...node, url, ...(member !== null && { ownUrl: ownUrlOf(url, member) }) };
}

function placeOf(
  { node: { region, zone, machine, peerUrl } }: ServeConfig,
  url: string,
): Pick<ServeConfig["node"], "region" | "zone" | "machine" | "url" | "peerUrl"> {
  return { region, zone, ...(machine !== undefined && { machine }), url, peerUrl };
}

async function openTransport(
  { peerTls }: ServeConfig,
  env: World["env"],
  secrets: readonly Uint8Array[],
  opened: Opened[],
): Promise<{ readonly transport: Transport; readonly tls: PeerTls | null }> {
  const tls = peerTls && (await PeerTls.open(peerTls, env, { crypto: env.crypto, secrets }));
  const transport = createNetTransport({ responseBytesMax: peerBytesMax, tls, logger: env.logger });
  const stop = (): void => {
    tls?.close();
    transport.close();
  };
  // Closed last, because the node calls its peers until it has stopped.
  opened.unshift({ stop });
  return { transport, tls };
}

interface Storage {
  readonly data: ReturnType<typeof openScratchData> &
    Pick<ReturnType<typeof openData>, "abandon" | "ownSecret">;
  readonly volume: Opened & { fault(): string | null };
  /** 0 if unknown. */
  diskBytes(): number;
}

function openDirectory(
  config: ServeConfig,
  { env, ...access }: ReturnType<typeof accessTo> & Pick<World, "env">,
  { onLongStep }: Health,
): Storage {
  const path = resolve(config.dataDirectory);
  const probe = new VolumeProbe(path, PROBED_FILES);
  const options = { ...dataOptions(config, path), recentSpace: probe.space, onLongStep };
  const data = openData({ ...options, ...access, ...env });
  // A supervisor does both for its members.
  if (config.member === null) {
    ignoreInGit(path);
    void data.removeUnfinishedBackups();
  }
  const volume = monitorVolume(env, probe, data.checkPath);
  return { data, volume, diskBytes: () => freeSpaceAt(path).bytes };
}

function openMemory(sqlite: SqliteDriver, env: World["env"]): Storage {
  const data = openScratchData(sqlite, env);
  const secret = env.random.bytes(32);
  return {
    // No later start reads this database, so it does not matter what a failed node still writes.
    data: { ...data, abandon: () => undefined, ownSecret: () => secret },
    volume: { stop: () => undefined, fault: () => null },
    diskBytes: () => 0,
  };
}

function dataOptions(
  { node, readAhead, checkpointPages, backupDirectory }: ServeConfig,
  path: string,
) {
  return {
    path,
    durability: node.durability,
    cores: node.cores,
    readAhead,
    checkpointPages: checkpointPages ?? undefined,
    freeSpace: () => freeSpaceAt(path),
    ...(backupDirectory !== null && { backupDirectory: resolve(backupDirectory) }),
  };
}

function endings(
  opened: Opened[],
  abandonData: () => void,
  logger: World["env"]["logger"],
): Pick<StartedNode, "stop" | "abandon"> {
  return {
    stop: async () => {
      logger.info("node-stopping");
      await takeDown(opened, "stop");
      logger.info("node-stopped");
    },
    abandon: async () => {
      // First, so that code that runs while the listeners close cannot write either.
      abandonData();
      await takeDown(opened, "abandon");
    },
  };
}

interface Health {
  readonly signs: SignsOfLife;
  onLongStep(step: "checking" | "repairing"): void;
  /** Ends the start: the node responds from now on, and must show progress. */
  serve(fetch: ClientFetch): void;
}

/** Listens before the data is opened, so that no supervisor kills the node during a long check or repair. */
async function openHealth(
  { healthListen }: ServeConfig,
  logger: Env["logger"],
  opened: Opened[],
): Promise<Health> {
  const signs = new SignsOfLife();
  signs.enter("opening");
  let served: ClientFetch;
  const fetch: ClientFetch = (request, info) => served(request, info);
  const how = { listen: listenHealth, options: { fetch, signs } };
  const listener = healthListen && (await listening("health checks", healthListen, how));
  if (listener !== null) opened.push(listener);
  return {
    signs,
    onLongStep: (step) => {
      signs.enter(step);
      logger.info("start-delayed", { reason: `${step} the whole database` });
    },
    serve: (nodeFetch) => {
      served = nodeFetch;
      signs.enter("serving");
      // It closes before the other listeners, so that a load balancer learns of the stop at once.
      if (listener !== null) opened.push(...opened.splice(opened.indexOf(listener), 1));
    },
  };
}

/** Also returns the URL to advertise, which may depend on the certificate. */
async function openHttps(
  { https: given, node: { url } }: ServeConfig,
  env: World["env"],
  opened: Opened[],
): Promise<{ readonly https: HttpsCertificate | null; readonly url: string }> {
  if (given === null) return { https: null, url };
  const https = await openHttpsCertificate(given, env);
  opened.push({ stop: () => https.close() });
  return { https, url: given.choosesUrl ? urlNamedBy(https.chain[0].x509, url) : url };
}

/**
 * Checks the path too: commits use open descriptors, so they would go on in a directory that the next start does not
 * find.
 */
function monitorVolume(
  { clock, logger }: World["env"],
  volume: VolumeProbe,
  checkPath: () => void,
): Opened & { fault(): string | null } {
  let isStopped = false;
  const probe = async (reads: boolean): Promise<void> => {
    await volume.examine();
    // This blocks, so it waits until the volume has just responded.
    if (!isStopped) checkPath();
    if (reads) await volume.read();
  };
  const monitor = new VolumeMonitor({ logger, probe });
  const worker = startWorker(clock, logger, monitor, VOLUME_CHECK_MS);
  const abandon = (): Promise<void> => {
    isStopped = true;
    return worker.stop();
  };
  // SQLite removes its log by path when it closes.
  return { stop: () => abandon().then(checkPath), abandon, fault: () => monitor.fault };
}

function withWan(transport: Transport, clock: Env["clock"], config: ServeConfig): Transport {
  if (config.wan === null) return transport;
  return withWanDelay(transport, clock, { region: config.node.region, ...config.wan });
}

function factsOfMachine({ node }: ServeConfig, diskBytes: number) {
  return {
    ...platformOf(node),
    diskBytes,
    longConnectionsMax: longConnectionsMax(),
  };
}

interface Served {
  readonly node: GyreNode;
  readonly signs: SignsOfLife;
  readonly clientFetch: ClientFetch;
  readonly logger: Env["logger"];
  readonly tls: PeerTls | null;
  readonly https: HttpsCertificate | null;
  readonly channel: MemberChannel | undefined;
}

/** Listeners close in reverse order. */
async function* listeners(
  parts: RuntimeParts,
  config: ServeConfig,
  { node, signs, clientFetch, logger, tls, https, channel }: Served,
): AsyncGenerator<Opened, void, void> {
  const limits = PEER_LISTENER_LIMITS;
  const share = Math.floor(limits.arrivingBytesMax / (config.node.cores ?? 1));
  const arrivingBytesMax = Math.max(share, limits.bodyBytesMax);
  yield await listening("peers", config.peerListen, {
    listen: parts.listenPeer,
    options: { handler: node.peer, admit: node.admitPeer, tls, ...limits, arrivingBytesMax },
  });
  yield { stop: () => announceStop(node), abandon: () => undefined };
  if (channel !== undefined) yield await channel.connect();
  const fetch = config.healthListen === null ? clientFetch : signs.of(clientFetch);
  yield* clientListeners(config, {
    parts,
    node,
    fetch,
    logger,
    https,
    localChannel: channel?.localChannel,
  });
  // A stream never ends by itself, so the listener would wait for its whole grace period.
  yield { stop: () => node.endWatches() };
  if (channel !== undefined) yield { stop: () => channel.localChannel.beginStop() };
}

/** Peers must stop forwarding puts before the listener closes: that resets the connections in its backlog. */
async function announceStop(node: GyreNode): Promise<void> {
  if (await node.announceStop()) await sleep(PEERS_SETTLE_MS);
}

function logLackOfFiles(logger: Env["logger"], config: ServeConfig, cause: Error): void {
  logger.error("out-of-file-descriptors", {
    error: cause.message,
    consequence: "new connections, large values and backups fail until some are free",
  });
  if (config.listen !== null || config.https !== null)
    logger.error("client-listener-failed", { error: cause.message });
}
