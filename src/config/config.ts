/** The configuration of a node from flags, environment and file: flags win over environment over file over defaults. */

import type { LogFields } from "../env/logger.ts";
import type { NodeConfig } from "../node/node-config.ts";
import { ConfigError } from "./config-error.ts";
import { parseFile } from "./config-file.ts";
import { findUnknownVariables } from "./config-names.ts";
import type { ServeOption } from "./config-option.ts";
import {
  environmentName,
  flagName,
  SERVE_OPTION_KEYS,
  SERVE_OPTIONS,
  type ServeOptionKey,
  type ServeValues,
} from "./config-options.ts";
import { type PeerTlsConfig, peerTlsOf } from "./config-peer-tls.ts";
import { explainSlip, findPathSlip, findSlip, type Slip } from "./config-slips.ts";
import { isLoopback, isWildcard, type ListenAddress, urlOf } from "./config-values.ts";

/** All that `gyre serve` needs to start a node. The secrets are read from their file by the runtime. */
export interface ServeConfig {
  readonly node: Omit<NodeConfig, "secrets">;
  readonly dataDirectory: string;
  /** Null: in the data directory. */
  readonly backupDirectory: string | null;
  /** Null: an application around the node hands it the requests of clients. */
  readonly listen: ListenAddress | null;
  readonly peerListen: ListenAddress;
  /** Null: health checks ask where clients connect. */
  readonly healthListen: ListenAddress | null;
  /** Null: nodes speak to each other in the clear. */
  readonly peerTls: PeerTlsConfig | null;
  /** Null: the node makes its own secret in its data directory. */
  readonly clusterSecretFile: string | null;
  readonly logLevel: "debug" | "info" | "warn" | "error";
  /** Null: text on a terminal, JSON elsewhere. */
  readonly logFormat: "json" | "text" | null;
  /** Artificial delay for peers of other regions; null for none. */
  readonly wan: { readonly delayMs: number; readonly regions: ReadonlyMap<string, string> } | null;
  /** Null: as long as suits the node. */
  readonly warmUpMs: number | null;
  readonly untilStdinCloses: boolean;
  /** To be refused where nothing is there yet: what the node found there before would be missed. */
  readonly doubtfulPaths: readonly DoubtfulPath[];
  /** For the log, as soon as there is one. */
  readonly warnings: readonly ConfigWarning[];
}

/** A path that nobody is likely to have meant, such as one in quotes. */
export interface DoubtfulPath {
  /** As messages show it: `--data "'/srv/gyre'" (from GYRE_DATA)`. */
  readonly given: string;
  readonly path: string;
  readonly slip: Slip;
}

export interface ConfigWarning {
  readonly event: string;
  readonly fields: LogFields;
}

/** Where values come from. Flags and environment by their own names; the file as its text. */
export interface ConfigSources {
  /** By key of SERVE_OPTIONS, as text or JSON; undefined where a flag was not given. */
  readonly flags: Readonly<Partial<Record<ServeOptionKey, unknown>>>;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly file: { readonly path: string; readonly text: string } | null;
  /** An application runs the node: there is a listener for clients only if `listen` is given. */
  readonly isEmbedded?: true;
}

/** @throws ConfigError */
export function resolveServeConfig(sources: ConfigSources): ServeConfig {
  const file = sources.file === null ? {} : parseFile(sources.file);
  const values = resolveValues(sources, file);
  const isDefault = (key: ServeOptionKey) => findGiven(key, sources, file)?.from === DEFAULT;
  const listen = sources.isEmbedded && isDefault("listen") ? null : values.listen;
  checkTogether(values);
  checkPortsDiffer(listen, values);
  if (isDefault("peerListen")) checkPeersReach(values);
  const url =
    values.advertise ?? (listen === null ? "" : advertised("listen", "advertise", listen));
  const peerUrl =
    values.advertisePeer ?? advertised("peer-listen", "advertise-peer", values.peerListen);
  return {
    node: {
      region: values.region,
      zone: values.zone,
      weight: values.weight,
      role: values.role,
      url,
      peerUrl,
      join: values.join ?? [],
      bootstrapExpect: values.bootstrapExpect,
      partitions: values.partitions,
      copies: values.copies,
      cacheBytes: values.cacheBytes,
      antiEntropyBytesPerSecond: values.antiEntropyBytesPerSecond,
      copyBytesPerSecond: values.copyBytesPerSecond,
      durability: values.durability,
      corsOrigins: values.corsOrigin ?? [],
      requestTimeoutMs: values.requestTimeoutMs,
      graceMs: values.graceMs,
      gossipIntervalMs: values.gossipIntervalMs,
      open: values.insecureAllowAnonymous,
      loopbackOnly: isLoopback(values.listen.host),
    },
    dataDirectory: values.data,
    backupDirectory: values.backups ?? null,
    listen,
    peerListen: values.peerListen,
    healthListen: values.healthListen ?? null,
    peerTls: peerTlsOf(values),
    clusterSecretFile: values.clusterSecretFile ?? null,
    logLevel: values.logLevel,
    logFormat: values.logFormat ?? null,
    wan:
      values.wanDelayMs === 0
        ? null
        : { delayMs: values.wanDelayMs, regions: values.wanMap ?? new Map() },
    warmUpMs: values.warmUpMs ?? null,
    untilStdinCloses: values.untilStdinCloses,
    doubtfulPaths: SERVE_OPTION_KEYS.flatMap((key) => findDoubtfulPath(key, sources, file)),
    warnings: findUnknownVariables(sources.environment).map(({ name, meant }) => ({
      event: "unknown-variable",
      fields: { name, ...(meant !== undefined && { didYouMean: meant }) },
    })),
  };
}

function findDoubtfulPath(
  key: ServeOptionKey,
  sources: ConfigSources,
  file: Readonly<Record<string, unknown>>,
): DoubtfulPath[] {
  const { isPath }: ServeOption<unknown> = SERVE_OPTIONS[key];
  const given = findGiven(key, sources, file);
  if (isPath !== true || typeof given?.value !== "string") return [];
  const slip = findPathSlip(given.value);
  if (slip === null) return [];
  return [{ given: showGiven(key, given), path: given.value, slip }];
}

/**
 * The secrets of a `--cluster-secret-file`: one a line, hexadecimal, 32 bytes or more; the first signs, all verify.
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
    secrets.push(bytesFromHex(digits));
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
  /** How the message calls it, such as `--copies` or `GYRE_COPIES`. */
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
  // An empty variable is how shells and compose files say "not set".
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

/** What no single option can check. */
function checkTogether(values: ServeValues): void {
  if (!isLoopback(values.peerListen.host) && values.clusterSecretFile === undefined) {
    throw new ConfigError(
      `Cannot listen for peers on ${values.peerListen.host} without --cluster-secret-file: nodes on different machines ` +
        "prove with the shared secret that they belong together",
    );
  }
  if (values.join !== undefined && values.clusterSecretFile === undefined) {
    throw new ConfigError(
      "Cannot --join without --cluster-secret-file: give the file that the cluster's other nodes use",
    );
  }
  if (values.wanDelayMs > 0 && values.wanMap === undefined) {
    throw new ConfigError(`Cannot use --wan-delay-ms ${values.wanDelayMs} without --wan-map`);
  }
}

function checkPortsDiffer(
  listen: ListenAddress | null,
  { peerListen, healthListen }: ServeValues,
): void {
  const listeners = Object.entries({ listen: listen ?? undefined, peerListen, healthListen });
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
 * REQUIRES: nobody chose the peer listener, which is on loopback then. Who names a loopback address has a tunnel that ends
 * there, and may advertise its other end.
 */
function checkPeersReach({ advertisePeer, peerListen }: ServeValues): void {
  if (advertisePeer === undefined) return;
  const { hostname } = new URL(advertisePeer);
  if (isLoopback(hostname.replace(/^\[|\]$/g, ""))) return;
  throw new ConfigError(
    `Cannot tell other nodes to connect to ${advertisePeer} (from --advertise-peer) while nothing listens there: the ` +
      `default of --peer-listen is ${peerListen.host}:${peerListen.port}, which only this machine reaches. Give the ` +
      "private address of this machine with --peer-listen, or that very default if a tunnel or proxy ends there",
  );
}

function advertised(listenFlag: string, advertiseFlag: string, address: ListenAddress): string {
  if (isWildcard(address.host)) {
    throw new ConfigError(
      `Cannot tell others to connect to ${address.host} (from --${listenFlag}), which stands for every interface of ` +
        `whoever reads it; give the address that reaches this node with --${advertiseFlag}`,
    );
  }
  return urlOf(address);
}

function bytesFromHex(digits: string): Uint8Array {
  const bytes = new Uint8Array(digits.length / 2);
  for (let i = 0; i < bytes.length; i++)
    bytes[i] = Number.parseInt(digits.slice(2 * i, 2 * i + 2), 16);
  return bytes;
}
