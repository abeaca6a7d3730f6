/** Resolves a node's configuration. Precedence: flags, environment, file, defaults. */

import { hexToBytes } from "../core/base/bytes.ts";
import type { LogFields } from "../env/logger.ts";
import { ConfigError } from "./config-error.ts";
import { parseFile } from "./config-file.ts";
import { type HttpsConfig, httpsOf } from "./config-https.ts";
import { checkMembers, type MemberConfig, memberSettings } from "./config-members.ts";
import { findUnknownVariables, refuseMisspelledVariables } from "./config-names.ts";
import type { ServeOption } from "./config-option.ts";
import {
  environmentName,
  flagName,
  SERVE_OPTION_KEYS,
  SERVE_OPTIONS,
  type ServeOptionKey,
  type ServeValues,
} from "./config-options.ts";
import { type PeerTlsOptions, peerTlsOf } from "./config-peer-tls.ts";
import { explainSlip, findPathSlip, findSlip, type Slip } from "./config-slips.ts";
import { isWildcard, type ListenAddress, urlOf } from "./config-values.ts";
import { isLoopback, isLoopbackUrl } from "./loopback.ts";
import type { NodeConfig } from "./node-config.ts";

/** Everything needed to start a node, except the secrets, which the runtime reads from their file. */
export interface ServeConfig {
  readonly node: Omit<NodeConfig, "secrets">;
  /** Not null: this process is the supervisor of so many members, and this is the configuration of their machine. */
  readonly cores: number | "all" | null;
  readonly memberPortStep: number;
  /** Not null: this process is a member of a machine, and shares `listen` and `https` with the others. */
  readonly member: MemberConfig | null;
  readonly dataDirectory: string;
  readonly readAhead: "auto" | "always" | "never";
  /** Null: the node chooses. */
  readonly checkpointPages: number | null;
  /** Null: in the data directory. */
  readonly backupDirectory: string | null;
  /** Null: the embedding application passes client requests to the node. */
  readonly listen: ListenAddress | null;
  /** Null: no HTTPS listener. */
  readonly https: HttpsConfig | null;
  readonly peerListen: ListenAddress;
  /** Null: health checks use the client listener. */
  readonly healthListen: ListenAddress | null;
  /** Null: peer traffic is not encrypted. */
  readonly peerTls: PeerTlsOptions | null;
  /** Null: the node generates a secret in its data directory. */
  readonly clusterSecretFile: string | null;
  /** That file as a member's supervisor has read it. */
  readonly secretFileContent?: Uint8Array | undefined;
  readonly logLevel: "debug" | "info" | "warn" | "error";
  /** Null: text on a terminal, JSON elsewhere. */
  readonly logFormat: "json" | "text" | null;
  /** Artificial delay for peers of other regions; null for none. */
  readonly wan: { readonly delayMs: number; readonly regions: ReadonlyMap<string, string> } | null;
  /** Null: the node chooses. */
  readonly warmUpMs: number | null;
  readonly untilStdinCloses: boolean;
  /** Refused unless they exist, because the node would otherwise start without its earlier files. */
  readonly suspiciousPaths: readonly SuspiciousPath[];
  /** To be logged once the logger exists. */
  readonly warnings: readonly ConfigWarning[];
}

/** A path that is probably a mistake, such as one in quotes. */
export interface SuspiciousPath {
  /** As messages show it: `--data "'/srv/gyre'" (from GYRE_DATA)`. */
  readonly given: string;
  readonly path: string;
  readonly slip: Slip;
}

export interface ConfigWarning {
  readonly event: string;
  readonly fields: LogFields;
}

export interface ConfigSources {
  /** By key of SERVE_OPTIONS, as text or JSON; undefined where a flag was not given. */
  readonly flags: Readonly<Partial<Record<ServeOptionKey, unknown>>>;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly file: { readonly path: string; readonly text: string } | null;
  /** An application embeds the node. It has a client listener only if `listen` is given. */
  readonly isEmbedded?: true;
}

/** @throws ConfigError */
export function resolveServeConfig(sources: ConfigSources): ServeConfig {
  const file = sources.file === null ? {} : parseFile(sources.file);
  const values = resolveValues(sources, file);
  const config = configOf(values, sources, file);
  const { cores, machine, memberIndex: index, memberChannel: channelDirectory } = values;
  if (index === undefined) {
    if (typeof cores === "number") checkMembers(config, { cores, count: cores });
    return config;
  }
  if (typeof cores !== "number" || machine === undefined || channelDirectory === undefined) {
    throw new ConfigError(
      "Cannot use --member-index without --cores N, --machine and --member-channel: a supervisor sets all of them",
    );
  }
  const count = Math.max(values.memberCount ?? cores, cores, index + 1);
  const isLeaving = values.memberLeaves;
  const place = { index, cores, count, machine, channelDirectory, isLeaving };
  return { ...config, ...memberSettings(config, place), cores: null };
}

/** The configuration of a single node, or of a whole machine. */
function configOf(
  values: ServeValues,
  sources: ConfigSources,
  file: Readonly<Record<string, unknown>>,
): ServeConfig {
  const isDefault = (key: ServeOptionKey) => findGiven(key, sources, file)?.from === DEFAULT;
  const listen = sources.isEmbedded && isDefault("listen") ? null : values.listen;
  const isUnset = (key: ServeOptionKey) => isDefault(key) || !findGiven(key, sources, file);
  // A member's supervisor has checked its environment.
  if (values.memberIndex === undefined) refuseMisspelledVariables(sources.environment, isUnset);
  checkCombinations(values);
  const https = httpsOf(values);
  checkPortsDiffer(listen, https?.listen, values);
  if (isDefault("peerListen")) checkPeersReach(values);
  const { url, peerUrl } = advertisedUrls(values, listen, https);
  const founderCount = isDefault("bootstrapExpect") ? values.founders?.length : undefined;
  return {
    node: {
      region: values.region,
      zone: values.zone,
      ...(values.machine !== undefined && { machine: values.machine }),
      ...(values.hostName !== undefined && { host: values.hostName }),
      weight: values.weight,
      role: values.role,
      url,
      peerUrl,
      join: values.join ?? [],
      ...(values.founders !== undefined && { founders: values.founders }),
      ...(!isLoopback(values.peerListen.host) && { listensBeforeCreating: true }),
      autoJoin: values.autoJoin,
      autoReplace: values.autoReplace,
      ...(values.holdClusterVersion && { holdsClusterVersion: true }),
      ...(values.replace !== undefined && { replace: values.replace }),
      bootstrapExpect: founderCount ?? values.bootstrapExpect,
      partitions: values.partitions,
      copies: values.copies,
      cacheBytes: values.cacheBytes,
      staleCacheBytes: values.staleCacheBytes,
      antiEntropyBytesPerSecond: values.antiEntropyBytesPerSecond,
      copyBytesPerSecond: values.copyBytesPerSecond,
      durability: values.durability,
      waitForCoOwners: values.waitForCoOwners,
      corsOrigins: values.corsOrigin ?? [],
      requestTimeoutMs: values.requestTimeoutMs,
      graceMs: values.graceMs,
      gossipIntervalMs: values.gossipIntervalMs,
      open: values.insecureAllowAnonymous,
      loopbackOnly: isLoopbackOnly(values),
      // The certificate's name is not local, but says nothing of who reaches --listen.
      ...(https?.choosesUrl === true && listen !== null && { checksHost: isLoopback(listen.host) }),
    },
    cores: values.cores ?? null,
    memberPortStep: values.memberPortStep,
    member: null,
    dataDirectory: values.data,
    readAhead: values.readAhead,
    checkpointPages: values.checkpointPages ?? null,
    backupDirectory: values.backups ?? null,
    listen,
    https,
    peerListen: values.peerListen,
    healthListen: values.healthListen ?? null,
    peerTls: peerTlsOf(values, peerUrl),
    clusterSecretFile: values.clusterSecretFile ?? null,
    logLevel: values.logLevel,
    logFormat: values.logFormat ?? null,
    wan:
      values.wanDelayMs === 0
        ? null
        : { delayMs: values.wanDelayMs, regions: values.wanMap ?? new Map() },
    warmUpMs: values.warmUpMs ?? null,
    untilStdinCloses: values.untilStdinCloses,
    suspiciousPaths: SERVE_OPTION_KEYS.flatMap((key) => findSuspiciousPath(key, sources, file)),
    warnings: variableWarnings(sources),
  };
}

/** A listener on loopback with a public address is behind a proxy, whose requests may look like local ones. */
function isLoopbackOnly({ listen, advertise }: ServeValues): boolean {
  return isLoopback(listen.host) && (advertise === undefined || isLoopbackUrl(advertise));
}

function variableWarnings({ environment }: ConfigSources): ConfigWarning[] {
  return findUnknownVariables(environment).map(({ name, meant }) => ({
    event: "unknown-variable",
    fields: { name, ...(meant !== undefined && { didYouMean: meant }) },
  }));
}

function findSuspiciousPath(
  key: ServeOptionKey,
  sources: ConfigSources,
  file: Readonly<Record<string, unknown>>,
): SuspiciousPath[] {
  const { isPath }: ServeOption<unknown> = SERVE_OPTIONS[key];
  const given = findGiven(key, sources, file);
  if (isPath !== true || typeof given?.value !== "string") return [];
  const slip = findPathSlip(given.value);
  if (slip === null) return [];
  return [{ given: showGiven(key, given), path: given.value, slip }];
}

/**
 * Parses a `--cluster-secret-file`: one hex secret of 32 bytes or more per line. The first signs, all verify.
 * @throws ConfigError; the message never shows a secret.
 */
export function parseSecrets(path: string, content: string): Uint8Array[] {
  const secrets: Uint8Array[] = [];
  for (const [index, line] of content.split("\n").entries()) {
    const digits = line.trim();
    if (digits === "") continue;
    if (!/^(?:[0-9a-fA-F]{2}){32,}$/.test(digits)) {
      throw new ConfigError(
        `Cannot use line ${index + 1} of the cluster secret file ${path}, want 64 or more hex digits ` +
          "(`openssl rand -hex 32` makes a secret)",
      );
    }
    secrets.push(hexToBytes(digits.toLowerCase()));
  }
  if (secrets.length === 0) {
    throw new ConfigError(
      `The cluster secret file ${path} is empty, want a line of 64 or more hex digits (\`openssl rand -hex 32\` makes one)`,
    );
  }
  return secrets;
}

interface Given {
  readonly value: unknown;
  /** The source as messages name it, such as `--copies` or `GYRE_COPIES`. */
  readonly from: string;
}

const DEFAULT = "the default";

function resolveValues(
  sources: ConfigSources,
  file: Readonly<Record<string, unknown>>,
): ServeValues {
  const values: Record<string, unknown> = {};
  for (const key of SERVE_OPTION_KEYS) {
    const option: ServeOption<unknown> = SERVE_OPTIONS[key];
    const given = findGiven(key, sources, file);
    values[key] = given === undefined ? undefined : parseGiven(key, given, option);
  }
  return values as unknown as ServeValues;
}

function findGiven(
  key: ServeOptionKey,
  sources: ConfigSources,
  file: Readonly<Record<string, unknown>>,
): Given | undefined {
  const flag = sources.flags[key];
  if (flag !== undefined) return { value: flag, from: `--${flagName(key)}` };
  const variable = environmentName(key);
  const fromEnvironment = sources.environment[variable];
  // Shells and compose files use an empty variable for "not set".
  if (fromEnvironment !== undefined && fromEnvironment !== "")
    return { value: fromEnvironment, from: variable };
  if (file[key] !== undefined)
    return { value: file[key], from: `"${key}" in ${sources.file?.path}` };
  const fallback = SERVE_OPTIONS[key].fallback;
  return fallback === null ? undefined : { value: fallback, from: DEFAULT };
}

function parseGiven(key: ServeOptionKey, given: Given, option: ServeOption<unknown>): unknown {
  const parsed = option.schema.safeParse(given.value);
  if (parsed.success) return parsed.data;
  const slip = typeof given.value === "string" ? findSlip(given.value) : null;
  throw new ConfigError(
    `Cannot use ${showGiven(key, given)}, want ${option.want}` +
      (slip === null ? "" : `: ${explainSlip(slip)}`),
  );
}

function showGiven(key: ServeOptionKey, { value, from }: Given): string {
  const flag = `--${flagName(key)}`;
  return `${flag} ${JSON.stringify(value)}${from === flag ? "" : ` (from ${from})`}`;
}

/** Checks constraints that span several options. */
function checkCombinations(values: ServeValues): void {
  if (!isLoopback(values.peerListen.host) && values.clusterSecretFile === undefined) {
    throw new ConfigError(
      `Cannot listen for peers on ${values.peerListen.host} without --cluster-secret-file: nodes on different ` +
        "machines authenticate each other with the shared secret",
    );
  }
  if (values.join !== undefined && values.clusterSecretFile === undefined) {
    throw new ConfigError(
      "Cannot --join without --cluster-secret-file: give the file that the cluster's other nodes use",
    );
  }
  if (values.founders !== undefined && values.clusterSecretFile === undefined) {
    throw new ConfigError(
      "Cannot use --founders without --cluster-secret-file: give every node a file with the same secret",
    );
  }
  if (values.replace !== undefined && (values.join ?? values.founders) === undefined) {
    throw new ConfigError(
      "Cannot use --replace without --join or --founders: give the peer address of a member that is running",
    );
  }
  if (values.replace !== undefined && values.role === "gateway") {
    throw new ConfigError("Cannot use --replace with --role gateway: a gateway holds no shards");
  }
  if (values.wanDelayMs > 0 && values.wanMap === undefined) {
    throw new ConfigError(`Cannot use --wan-delay-ms ${values.wanDelayMs} without --wan-map`);
  }
}

function checkPortsDiffer(
  listen: ListenAddress | null,
  httpsListen: ListenAddress | undefined,
  { peerListen, healthListen }: ServeValues,
): void {
  const listeners = Object.entries({
    listen: listen ?? undefined,
    httpsListen,
    peerListen,
    healthListen,
  });
  listeners.forEach(([key, address], index) => {
    for (const [other, { host, port } = {}] of listeners.slice(0, index)) {
      if (address === undefined || address.port !== port || address.host !== host) continue;
      throw new ConfigError(
        `Cannot use port ${port} for both --${flagName(other)} and --${flagName(key)}, want two different ports`,
      );
    }
  });
}

/**
 * REQUIRES: `--peer-listen` is at its loopback default. An explicit loopback address is not checked, because the
 * operator may advertise the far end of a tunnel.
 */
function checkPeersReach({ advertisePeer, peerListen }: ServeValues): void {
  if (advertisePeer === undefined) return;
  const { hostname } = new URL(advertisePeer);
  if (isLoopback(hostname.replace(/^\[|\]$/g, ""))) return;
  throw new ConfigError(
    `Cannot advertise ${advertisePeer} (from --advertise-peer) while nothing listens there: --peer-listen defaults to ` +
      `${peerListen.host}:${peerListen.port}, which only this machine can reach. Set --peer-listen to this machine's ` +
      "private address, or set it to the default explicitly if a tunnel or proxy ends there",
  );
}

function advertisedUrls(
  { advertise, advertisePeer, peerListen }: ServeValues,
  listen: ListenAddress | null,
  https: HttpsConfig | null,
): { readonly url: string; readonly peerUrl: string } {
  const peerUrl = advertisePeer ?? advertised("peer-listen", "advertise-peer", peerListen);
  if (advertise !== undefined) return { url: advertise, peerUrl };
  if (https === null) {
    return { url: listen === null ? "" : advertised("listen", "advertise", listen), peerUrl };
  }
  // A listener on all interfaces is also reached at the host that peers use.
  const { host, port } = https.listen;
  const peerHost = new URL(peerUrl).hostname.replace(/^\[|\]$/g, "");
  return { url: urlOf({ host: isWildcard(host) ? peerHost : host, port }, "https"), peerUrl };
}

function advertised(listenFlag: string, advertiseFlag: string, address: ListenAddress): string {
  if (isWildcard(address.host)) {
    throw new ConfigError(
      `Cannot advertise the wildcard address ${address.host} (from --${listenFlag}): ` +
        `set --${advertiseFlag} to an address that reaches this node`,
    );
  }
  return urlOf(address);
}
