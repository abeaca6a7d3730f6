/** Declares each option of `gyre serve` once: flag, environment variable, file key, type, default and help. */
import * as z from "zod";
import { ADDRESS_CHARACTERS_MAX, FOUNDERS_MAX } from "../cluster/members/cluster-limits.ts";
import { HOST_CHARACTERS_MAX } from "../cluster/members/member-platforms.ts";
import { MACHINE_NAME } from "../core/base/ids.ts";
import {
  GRACE_DEFAULT_MS,
  GRACE_MAX_MS,
  MESSAGE_LIFE_MS,
  REQUEST_TIMEOUT_MAX_MS,
} from "../core/base/limits.ts";
import { CORES_OPTIONS, MEMBER_OPTIONS } from "./config-cores.ts";
import { HTTPS_OPTIONS } from "./config-https.ts";
import {
  choice,
  fileOption,
  hostAndPort,
  milliseconds,
  option,
  switchOption,
  type ValuesOf,
} from "./config-option.ts";
import { PEER_TLS_OPTIONS } from "./config-peer-tls.ts";
import {
  baseUrl,
  byteCount,
  clientUrl,
  decimalNumber,
  listOf,
  regionsByUrl,
  text,
  webOrigin,
  wholeNumber,
  yesOrNo,
} from "./config-values.ts";

const LOCATION_NAME = z.string().regex(/^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/);
const MACHINE_LABEL = z.string().regex(MACHINE_NAME);
const NODE_NAME = z.string().regex(/^[\w.~[\]:%/-]{1,255}$/);
const MIB = 1024 ** 2;

const powerOfTwo = wholeNumber(16, 16_384).refine((value) => (value & (value - 1)) === 0);

/** By key in the configuration file. flagName and environmentName derive the other two names. */
export const SERVE_OPTIONS = {
  data: option({
    schema: text,
    want: "a directory",
    hint: "DIR",
    help: "Data directory of this node; created if missing",
    fallback: "gyre-data",
    isPath: true,
  }),
  backups: option({
    schema: text,
    want: "a directory",
    hint: "DIR",
    help: "Directory for this node's backups, ideally on another disk (default: backups in --data)",
    fallback: null,
    isPath: true,
  }),
  listen: option({
    ...hostAndPort("127.0.0.1:7070"),
    help: "Address to listen on for clients",
    fallback: "127.0.0.1:7070",
  }),
  ...HTTPS_OPTIONS,
  peerListen: option({
    ...hostAndPort("127.0.0.1:7071"),
    help: "Address to listen on for other nodes",
    fallback: "127.0.0.1:7071",
  }),
  healthListen: option({
    ...hostAndPort("127.0.0.1:7072"),
    help: "Separate address for health checks, which still responds when clients overload --listen",
    fallback: null,
  }),
  advertise: option({
    schema: clientUrl,
    want: "an address such as http://10.0.0.1:7070, optionally with a path",
    hint: "URL",
    help: "Address of the client listener as others see it (default: that of HTTPS if there is a certificate, else from --listen)",
    fallback: null,
  }),
  advertisePeer: option({
    schema: baseUrl,
    want: "a base address such as http://10.0.0.1:7071",
    hint: "URL",
    help: "Address of the peer listener as other nodes see it (default: from --peer-listen)",
    fallback: null,
  }),
  region: option({
    schema: LOCATION_NAME,
    want: "1 to 63 of a-z, 0-9 and -, such as eu",
    hint: "NAME",
    help: "Region of this node",
    fallback: "local",
  }),
  zone: option({
    schema: LOCATION_NAME,
    want: "1 to 63 of a-z, 0-9 and -, such as a",
    hint: "NAME",
    help: "Zone within the region: a group of nodes that may fail together",
    fallback: "a",
  }),
  machine: option({
    schema: MACHINE_LABEL,
    want: "1 to 63 of a-z, 0-9, dot, _ and -, such as db1",
    hint: "NAME",
    help: "Machine of this node: nodes with the same name count as one failure (default: a machine of its own)",
    fallback: null,
  }),
  hostName: option({
    schema: z
      .string()
      .max(HOST_CHARACTERS_MAX)
      .regex(/^[\w.:-]+$/),
    want: `1 to ${HOST_CHARACTERS_MAX} ASCII letters, digits, dots, colons, _ and -, such as worker-1`,
    hint: "NAME",
    help: "Computer that this node runs on, only to warn of nodes that share one (default: from Linux's boot id)",
    fallback: null,
  }),
  ...CORES_OPTIONS,
  weight: option({
    schema: decimalNumber(0.01, 1000),
    want: "a number from 0.01 to 1000",
    hint: "N",
    help: "Share of the data relative to the other nodes",
    fallback: "1",
  }),
  role: option({
    ...choice("ROLE", "storage", "gateway"),
    help: "storage keeps data, gateway only coordinates",
    fallback: "storage",
  }),
  join: option({
    schema: listOf(baseUrl),
    want: "peer addresses separated by commas, such as http://10.0.0.1:7071",
    hint: "URL,...",
    help: "Peer addresses of the cluster to join; without it or --founders, an empty directory starts a new cluster",
    fallback: null,
  }),
  founders: option({
    schema: listOf(baseUrl.refine((url) => url.length <= ADDRESS_CHARACTERS_MAX)).refine(
      (urls) =>
        urls.length >= 1 && urls.length <= FOUNDERS_MAX && new Set(urls).size === urls.length,
    ),
    want: `1 to ${FOUNDERS_MAX} different peer addresses separated by commas, such as http://10.0.0.1:7071`,
    hint: "URL,...",
    help: "Peer addresses of the nodes that create the cluster together; the same list on every node",
    fallback: null,
  }),
  autoJoin: option({
    schema: yesOrNo,
    want: "true or false",
    hint: "BOOL",
    help: "false: this new node waits until an operator admits it with `gyre cluster apply`",
    fallback: "true",
  }),
  autoReplace: switchOption(
    "With an empty directory, replace the dead member that had this node's peer address, if there is one",
  ),
  replace: option({
    schema: NODE_NAME,
    want: "the id, address or host name of one member, such as 129b5f54 or gyre-3",
    hint: "NODE",
    help: "Dead member whose shards this new node takes over; ignored once it has joined",
    fallback: null,
  }),
  clusterSecretFile: fileOption(
    "File with the cluster's secrets, 64 or more hex digits per line; the first signs, all verify",
  ),
  ...PEER_TLS_OPTIONS,
  bootstrapExpect: option({
    schema: wholeNumber(1, 1000),
    want: "a whole number from 1 to 1000",
    hint: "N",
    help: "Storage nodes that a new cluster waits for before it accepts data; with --founders, their number unless given",
    fallback: "1",
  }),
  partitions: option({
    schema: powerOfTwo,
    want: "a power of two from 16 to 16384",
    hint: "N",
    help: "Number of ring partitions; fixed when the cluster is created",
    fallback: "1024",
  }),
  copies: option({
    schema: wholeNumber(1, 16),
    want: "a whole number from 1 to 16",
    hint: "N",
    help: "Replication factor (N of the policy default) of a new cluster; change it later with `gyre cluster copies`",
    fallback: "3",
  }),
  cacheBytes: option({
    schema: byteCount(MIB, 1024 * 1024 * MIB),
    want: "1MiB or more, such as 64MiB",
    hint: "SIZE",
    help: "Memory for the record cache",
    fallback: "64MiB",
  }),
  staleCacheBytes: option({
    schema: byteCount(MIB, 1024 * 1024 * MIB),
    want: "1MiB or more, such as 32MiB",
    hint: "SIZE",
    help: "Memory for the cache that serves gets with stale=",
    fallback: "32MiB",
  }),
  antiEntropyBytesPerSecond: option({
    schema: byteCount(64 * 1024, 1024 * 1024 * MIB),
    want: "64KiB or more, such as 32MiB",
    hint: "SIZE",
    help: "Bytes per second that background repair (anti-entropy) may send and receive",
    fallback: "256MiB",
  }),
  copyBytesPerSecond: option({
    schema: byteCount(64 * 1024, 1024 * 1024 * MIB),
    want: "64KiB or more, such as 16MiB",
    hint: "SIZE",
    help: "Bytes per second that this node copies during a rebalance",
    fallback: "256MiB",
  }),
  durability: option({
    ...choice("LEVEL", "power", "process"),
    help: "power: an acknowledged write survives a power cut; process: it survives only a process crash",
    fallback: "power",
  }),
  readAhead: option({
    ...choice("WHEN", "auto", "always", "never"),
    help: "When to fetch database pages on other threads; auto: while reads are slow",
    fallback: "auto",
  }),
  waitForCoOwners: switchOption(
    "After a restart, serve nothing until every co-owner has confirmed that this database was not rolled back",
  ),
  corsOrigin: option({
    schema: listOf(webOrigin),
    want: "origins separated by commas, such as https://app.example, or *",
    hint: "ORIGIN,...",
    help: "Origins of web pages that may call this node from a browser",
    fallback: null,
  }),
  requestTimeoutMs: option({
    ...milliseconds(10, REQUEST_TIMEOUT_MAX_MS),
    help: "Timeout for client requests",
    fallback: "5000",
  }),
  graceMs: option({
    ...milliseconds(MESSAGE_LIFE_MS, GRACE_MAX_MS),
    help: "Minimum time to keep tombstones of deleted and expired values; use the same on all nodes",
    fallback: String(GRACE_DEFAULT_MS),
  }),
  gossipIntervalMs: option({
    ...milliseconds(20, 60_000),
    help: "Interval between gossip rounds",
    fallback: "500",
  }),
  warmUpMs: option({
    ...milliseconds(0, 60_000),
    help: "Time limit for warming up with puts and gets at startup (default: 3000 with a cluster secret file and 10000 rows or more, here or on a member of the cluster that it joins; else 0)",
    fallback: null,
  }),
  logLevel: option({
    ...choice("LEVEL", "debug", "info", "warn", "error"),
    help: "Minimum level to log",
    fallback: "info",
  }),
  logFormat: option({
    ...choice("FORMAT", "json", "text"),
    help: "Format of log lines (default: text on a terminal, json elsewhere)",
    fallback: null,
  }),
  insecureAllowAnonymous: switchOption(
    "Let anyone who can reach --listen read and write without an access token",
  ),
  checkpointPages: option({
    schema: wholeNumber(1, 2000),
    want: "a whole number from 1 to 2000",
    hint: "N",
    help: "Checkpoint whenever the write-ahead log has this many pages, for crash tests",
    fallback: null,
    internal: true,
  }),
  holdClusterVersion: option({
    schema: yesOrNo,
    want: "true or false",
    hint: "",
    help: "Create a cluster with the previous cluster version, and never propose to raise it, for tests",
    fallback: "false",
    internal: true,
  }),
  wanDelayMs: option({
    ...milliseconds(0, 60_000),
    help: "Artificial one-way delay to other regions, for experiments",
    fallback: "0",
    internal: true,
  }),
  wanMap: option({
    schema: regionsByUrl,
    want: "URL=REGION pairs separated by commas",
    hint: "URL=REGION,...",
    help: "Region of each peer address, for --wan-delay-ms",
    fallback: null,
    internal: true,
  }),
  untilStdinCloses: option({
    schema: yesOrNo,
    want: "true or false",
    hint: "",
    help: "Stop when standard input ends, so that no node outlives the program that started it",
    fallback: "false",
    internal: true,
  }),
  ...MEMBER_OPTIONS,
} as const;

export type ServeOptionKey = keyof typeof SERVE_OPTIONS;

/** Parsed values; undefined only for options without a default. */
export type ServeValues = ValuesOf<typeof SERVE_OPTIONS>;

export const SERVE_OPTION_KEYS = Object.keys(SERVE_OPTIONS) as readonly ServeOptionKey[];

/** `peerListen` -> `peer-listen`. */
export function flagName(key: string): string {
  return key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** `peerListen` -> `GYRE_PEER_LISTEN`. */
export function environmentName(key: string): string {
  return `GYRE_${flagName(key).replaceAll("-", "_").toUpperCase()}`;
}
