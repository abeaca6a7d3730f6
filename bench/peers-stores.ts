/** The stores that `npm run bench -- peers` compares. Each has three local nodes and a replication factor of 3. */
import { execFile } from "node:child_process";
import { accessSync, constants, readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { delimiter, join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import { bundleOf } from "../scripts/build/cached-bundle.ts";
import { CliError } from "../src/program/platform/errors.ts";
import { takeReleased } from "../test/support/harness/released-program.ts";
import { NATS_BUCKET, openWire } from "../test/support/wires.ts";
import type { Protocol } from "./connections.ts";
import type { LoadOptions } from "./load.ts";
import { type Runtime, Server, type Workspace } from "./servers.ts";

export interface Store {
  readonly title: string;
  readonly wire: Protocol;
  /** Request path. `{n}` is the key's number. */
  readonly path: string;
  readonly servers: readonly Server[];
  /** The ports to ask now, if not those of all servers. */
  choosePorts?(): Promise<number[]>;
  /** One-time setup after all servers are ready. */
  prepare?(): Promise<void>;
}

/** The usual load of small values. */
export type SmallLoad = (store: Store, method: "GET" | "PUT") => LoadOptions;

interface EtcdOverrides {
  /** The members reach each other through relays from this port on. Their own peer ports follow the client ports. */
  readonly relayPort?: number;
  readonly options?: Readonly<Record<string, number>>;
}

const COPIES = 3;
const HINTS = {
  etcd: [
    "  Debian:      apt-get install etcd-server",
    "  conda-forge: micromamba create -y -p DIR -c conda-forge etcd, then --etcd DIR/bin/etcd",
  ],
  "nats-server": [
    "  Debian:      apt-get install nats-server (2.10 or later, which Debian 13 has, to sync each write)",
  ],
  strace: ["  Debian:      apt-get install strace"],
} as const;

/** Debian installs some servers here, outside a normal user's PATH. */
const MORE_FOLDERS = ["/usr/sbin", "/usr/local/sbin"];

/** The path of a program, as given or from the PATH. @throws CliError that says how to get it. */
export function findProgram(name: keyof typeof HINTS, given: string | undefined): string {
  const folders = [...(process.env["PATH"] ?? "").split(delimiter), ...MORE_FOLDERS];
  const paths = given === undefined ? folders.map((folder) => join(folder, name)) : [given];
  const found = paths.find((path) => {
    try {
      accessSync(path, constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
  if (found !== undefined) return found;
  const where = given === undefined ? "not on the PATH" : `not at ${given}`;
  const others = name === "strace" ? [] : ["Or leave it out of --stores."];
  throw new CliError([`${name} is ${where}. To get it:`, ...HINTS[name], ...others].join("\n"));
}

/** "3.5.16" */
async function versionOf(program: string): Promise<string> {
  const { stdout } = await promisify(execFile)(program, ["--version"]);
  return /\d+\.\d+\.\d+/.exec(stdout)?.[0] ?? "?";
}

const nodes = <T>(of: (index: number) => T): T[] => Array.from({ length: COPIES }, (_, i) => of(i));

const RUNTIME_NAMES = { node: "Node", bun: "Bun" } as const;
const OURS = { wire: "http", path: "/v1/kv/default/key-{n}" } as const;

export function gyre(workspace: Workspace, runtime: Runtime, port: number): Store {
  const servers = workspace.cluster(runtime, `peers-${runtime}`, port, { logLevel: "error" });
  return { ...OURS, title: `Gyre on ${RUNTIME_NAMES[runtime]}`, servers };
}

/** Gyre on Node without fsync on commit, to show what that costs. Checkpoints are still synced. */
export function unsynced(workspace: Workspace, port: number): Store {
  const how = { logLevel: "error", flags: ["--durability", "process"] };
  const servers = workspace.cluster("node", "unsynced", port, how);
  return { ...OURS, title: "Gyre on Node, commits not synced", servers };
}

/** Extracts a commit's sources, and `more` paths, until this process exits. @throws CliError without git's history. */
export function releasedRoot(commit: string, ...more: string[]): string {
  const program = takeReleased(commit, ...more);
  if (program === null) throw new CliError(`Commit ${commit} is not in git's history here`);
  process.once("exit", () => program.remove());
  return program.root;
}

/** Runs as that version's package did: from its sources up to 0.3.0, and later as a bundle, like the working tree. */
export function released(
  workspace: Workspace,
  runtime: Runtime,
  port: number,
  commit: string,
): Store {
  const root = releasedRoot(commit);
  const { version } = JSON.parse(readFileSync(`${root}package.json`, "utf8")) as {
    version: string;
  };
  const program = /^0\.[0-3]\./.test(version) ? { root } : { entry: bundleOf(runtime, root) };
  const how = { logLevel: "error", ...program };
  const servers = workspace.cluster(runtime, `released-${runtime}`, port, how);
  return { ...OURS, title: `Gyre ${commit} on ${RUNTIME_NAMES[runtime]}`, servers };
}

/** Default settings: writes are fsynced on a majority, and gets are linearizable. */
export async function etcd(
  workspace: Workspace,
  program: string,
  port: number,
  overrides: EtcdOverrides = {},
): Promise<Store> {
  const url = (at: number): string => `http://127.0.0.1:${at}`;
  const peerPort = port + COPIES;
  const advertised = overrides.relayPort ?? peerPort;
  const all = nodes((i) => `n${i}=${url(advertised + i)}`).join(",");
  return {
    title: `etcd ${await versionOf(program)}`,
    wire: "etcd",
    path: "key-{n}",
    servers: nodes((i) => {
      const options = {
        name: `n${i}`,
        "data-dir": join(workspace.path, `etcd-${i}`),
        "listen-client-urls": url(port + i),
        "advertise-client-urls": url(port + i),
        "listen-peer-urls": url(peerPort + i),
        "initial-advertise-peer-urls": url(advertised + i),
        "initial-cluster": all,
        // Version 3.4 (Debian 12) can log to a file only with this logger.
        logger: "zap",
        "log-level": "error",
        "log-outputs": join(workspace.path, `etcd-${i}.log`),
        ...overrides.options,
      };
      const args = Object.entries(options).map(([name, value]) => `--${name}=${value}`);
      return new Server(port + i, [program, ...args], `${url(port + i)}/health`);
    }),
  };
}

/** Default settings, or with fsync on each write. Any replica may serve a get, as with the official clients. */
export async function nats(
  workspace: Workspace,
  program: string,
  port: number,
  isSynced: boolean,
): Promise<Store> {
  const [peerPort, healthPort] = [port + COPIES, port + 2 * COPIES];
  const version = await versionOf(program);
  const name = isSynced ? "nats-synced" : "nats";
  const servers = nodes((i) => {
    const folder = join(workspace.path, `${name}-${i}`);
    const routes = nodes((other) => `nats://127.0.0.1:${peerPort + other}`).join(", ");
    const config = `server_name: n${i}
listen: "127.0.0.1:${port + i}"
http: "127.0.0.1:${healthPort + i}"
log_file: "${folder}.log"
jetstream { store_dir: "${folder}"${isSynced ? ", sync_interval: always" : ""} }
cluster { name: ${name}, listen: "127.0.0.1:${peerPort + i}", routes: [${routes}] }
`;
    writeFileSync(`${folder}.conf`, config);
    const health = `http://127.0.0.1:${healthPort + i}/healthz`;
    return new Server(port + i, [program, "-c", `${folder}.conf`], health);
  });
  return {
    title: `NATS KV ${version}${isSynced ? ", each write synced" : ""}`,
    wire: "nats",
    path: "key-{n}",
    servers,
    prepare: () => createBucket(port),
  };
}

/** True if this version supports `sync_interval`. */
export async function canSyncEachWrite(workspace: Workspace, program: string): Promise<boolean> {
  const path = join(workspace.path, "nats-try.conf");
  writeFileSync(path, `jetstream { store_dir: "${workspace.path}", sync_interval: always }\n`);
  try {
    await promisify(execFile)(program, ["-t", "-c", path]);
    return true;
  } catch {
    return false;
  }
}

/** The stream that the official clients create for a bucket with three replicas. */
const BUCKET = {
  name: `KV_${NATS_BUCKET}`,
  subjects: [`$KV.${NATS_BUCKET}.>`],
  retention: "limits",
  storage: "file",
  discard: "new",
  num_replicas: COPIES,
  max_msgs_per_subject: 1,
  max_msgs: -1,
  max_bytes: -1,
  max_consumers: -1,
  allow_direct: true,
  allow_rollup_hdrs: true,
  deny_delete: true,
};

const CREATE_TIMEOUT_MS = 60_000;
const TRY_AGAIN_MS = 250;

/** Retries until the nodes have elected a metadata leader. */
async function createBucket(port: number): Promise<void> {
  const giveUpMs = performance.now() + CREATE_TIMEOUT_MS;
  for (;;) {
    const response = await askNats(port, `$JS.API.STREAM.CREATE.${BUCKET.name}`, BUCKET);
    if (response.includes('"config":')) return;
    if (performance.now() > giveUpMs) throw new Error(`NATS creates no bucket: ${response}`);
    await new Promise((wake) => setTimeout(wake, TRY_AGAIN_MS));
  }
}

/** Sends one request. Returns "" on timeout. */
async function askNats(port: number, subject: string, body: unknown): Promise<string> {
  const text = JSON.stringify(body);
  const socket = connect({ host: "127.0.0.1", port });
  socket.setTimeout(5_000, () => socket.end());
  socket.write(openWire("nats", "", 0).hello);
  socket.write(`PUB ${subject} _INBOX.bench.0 ${text.length}\r\n${text}\r\n`);
  let seen = "";
  for await (const chunk of socket) {
    seen += chunk;
    if (/^H?MSG .*\r\n.*\r\n/m.test(seen)) break;
  }
  return seen.slice(seen.search(/^H?MSG /m));
}
