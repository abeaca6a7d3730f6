/** Runs a released program until it has left the data directories that released-data.ts describes. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { TrapFiles } from "../../campaigns/chaos/transactions/traps.ts";
import { freePorts } from "../harness/ports.ts";
import type { ReleasedProgram } from "../harness/released-program.ts";
import { ask, type ClusterView, jsonOf, until } from "../harness/requests.ts";
import { orderRing, setCopyRate, untilSettled } from "../harness/ring-orders.ts";
import { ServeCluster } from "../harness/serve-cluster.ts";
import { ServeNode } from "../harness/serve-node.ts";
import { createAdminToken, runGyre } from "./operator.ts";
import {
  type AccessCheck,
  filesOf,
  type ReleasedCluster,
  type ReleasedMachine,
  type ReleasedNode,
  type Responses,
  summarize,
} from "./released-data.ts";
import {
  HINTED_KEYS,
  hintedValue,
  largeValue,
  Writer,
  writeLargeValues,
  writeSampleData,
  writeTokens,
} from "./sample-data.ts";
import { writeKinds } from "./sample-kinds.ts";
import { writeSettings } from "./sample-settings.ts";
import {
  ledgerPathOf,
  pendingRowsIn,
  putsOf,
  TRANSACTION_PATH,
  transactionOf,
  UNFINISHED,
  UNFINISHED_ROWS,
  unfinishedKeysOf,
  writeTransactions,
} from "./sample-transactions.ts";

const FLAGS = ["--partitions", "16", "--request-timeout-ms", "3000"];
const REGIONS = ["eu", "us"];
const LISTS = ["/v1/keys/default?limit=1000", "/v1/keys/shop", "/v1/namespaces"];
/** The lowest rate allowed, so that the rebalance is still under way when the nodes are killed. */
const SLOW_COPY_BYTES_PER_SECOND = 64 * 1024;

export interface Release {
  readonly program: ReleasedProgram;
  /**
   * Format 4 added files for large values, access tokens and rebalancing. Format 5 added atomic keys and counters, and
   * format 6 partition keys and limits. Format 7 added transactions and machines.
   */
  readonly format: 3 | 4 | 5 | 6 | 7;
}

/** A cluster of one on Node, backed up and then killed, so that its last writes are only in the WAL. */
export async function makeSingleNode({ program, format }: Release): Promise<ReleasedNode> {
  const command = program.command("node");
  const cluster = new ServeCluster({
    nodes: 1,
    regions: ["eu"],
    flags: FLAGS,
    program: () => command,
  });
  try {
    await cluster.start();
    const node = cluster.node(0);
    const writer = new Writer(node.url);
    await writeSampleData(writer);
    const kinds = await writeKindsOf(format, writer);
    const lists = [...LISTS, ...(format >= 6 ? await writeSettings(writer) : [])];
    let access: AccessCheck[] = [];
    if (format >= 4) {
      await writeLargeValues(writer);
      writer.token = await createAdminToken(command, cluster);
      access = await writeTokens(writer);
    }
    await writer.send("/v1/backups", 201, { method: "POST" });
    await writer.put("after-the-backup", "in the log");
    if (format >= 4) await writer.put("after-the-backup-large", largeValue("late"));
    const paths = [
      ...[...writer.keys].flatMap((key) => [
        `/v1/kv/${key}&conflict=siblings`,
        `/v1/cluster/explain/${key}`,
      ]),
      ...[...kinds, ...lists, "/v1/cluster", ...(format >= 4 ? ["/v1/tokens"] : [])],
    ];
    const responses = await read(node, paths, writer.token);
    await kill([node]);
    const kept = await keep(program, cluster, cluster.dataOf(0), responses);
    return { ...kept, adminToken: writer.token, access };
  } finally {
    await cluster.close();
  }
}

/** One node of four on Bun, stopped with hints for a node that is down; and a node restored from its backup. */
export async function makeMemberAndRestored({ program, format }: Release) {
  const command = program.command("bun");
  const cluster = new ServeCluster({
    nodes: 4,
    regions: REGIONS,
    flags: FLAGS,
    program: () => command,
  });
  try {
    await cluster.start();
    const node = cluster.node(0);
    const writer = new Writer(node.url);
    await writeSampleData(writer);
    if (format >= 4) await writeLargeValues(writer);
    const backup = await writer.send("/v1/backups", 201, { method: "POST" });
    const restored = join(cluster.directory, "restored");
    await runGyre(command, "restore", jsonOf<{ path: string }>(backup).path, "--data", restored);

    await killAndWaitUntilDown(cluster, 3);
    for (const key of HINTED_KEYS) await writer.put(key, hintedValue(key), { query: "w=3" });
    await kill([cluster.node(1), cluster.node(2)]);
    // No gets: a restarted node serves none until its peers confirm that it is not an older copy of itself.
    const rows = [...writer.keys].map((key) => `/v1/cluster/explain/${key}`);
    const responses = await read(node, [...rows, "/v1/namespaces", "/v1/cluster"]);
    await node.stop();
    return {
      member: await keep(program, cluster, cluster.dataOf(0), responses),
      restored: await keep(program, cluster, restored, await runAlone(command, cluster, restored)),
    };
  } finally {
    await cluster.close();
  }
}

/** Without peers, a restored node keeps its rows in a side table. It is killed in that state. */
async function runAlone(command: readonly string[], cluster: ServeCluster, data: string) {
  const [client, peer] = await freePorts(2);
  const url = `http://127.0.0.1:${client}`;
  const node = new ServeNode("restored", url, command, [
    ...["--data", data, "--region", "eu", "--cluster-secret-file", cluster.secretFile],
    ...["--listen", `127.0.0.1:${client}`, "--peer-listen", `127.0.0.1:${peer}`],
  ]);
  try {
    await until("restored rows in the side table", async () => {
      const response = await ask(`${url}/v1/cluster`).catch(() => undefined);
      if (response === undefined) return undefined;
      const { reaping } = jsonOf<{ reaping: { restoredRows: number } }>(response);
      return reaping.restoredRows || undefined;
    });
    return await read(node, ["/v1/cluster"]);
  } finally {
    await kill([node]);
  }
}

/**
 * A cluster that has grown from three nodes to four, and is killed while it rebalances to five. One node went down first, so the
 * others hold hints for it, large values among them. REQUIRES: format 4 or later.
 */
export async function makeCluster({ program, format }: Release): Promise<ReleasedCluster> {
  const command = program.command("bun");
  const cluster = new ServeCluster({
    nodes: 5,
    founders: 3,
    regions: REGIONS,
    program: () => command,
    // The helpers that change the ring send no token.
    flags: [...FLAGS, "--insecure-allow-anonymous"],
  });
  try {
    await cluster.start();
    const node = cluster.node(0);
    const writer = new Writer(node.url);
    const paths = await writeSamples(format, writer);
    const body = JSON.stringify({ policy: { regions: { eu: 1, us: 1 } } });
    await writer.send("/v1/namespaces/regional", 201, { method: "PUT", body });
    await writer.put("text", "in both regions", { namespace: "regional" });
    writer.token = await createAdminToken(command, cluster);
    const access = await writeTokens(writer, { allowsAnonymous: true });

    await addNode(cluster);
    await untilSettled(node.url, 4);
    for (let i = 0; i < 16; i++) await writer.put(`large-${i}`, largeValue("any"));
    await addNode(cluster, SLOW_COPY_BYTES_PER_SECOND);
    await untilChangeShows(node, /"state":"copying".*"unitsCopied":[1-9]/);
    await killAndWaitUntilDown(cluster, 3);
    for (const [i, key] of HINTED_KEYS.entries()) {
      await writer.put(key, i % 4 === 0 ? largeValue(key) : hintedValue(key), { query: "w=3" });
    }
    const gets = [...writer.keys].map((key) => `/v1/kv/${key}&conflict=siblings&r=1`);
    const responses = await read(node, [...gets, ...paths, "/v1/tokens"], writer.token);
    await untilChangeShows(node, /"state":"copying"/);
    await kill(cluster.nodes);
    const nodes = [];
    for (const [index, each] of cluster.nodes.entries()) {
      const kept = await keep(program, cluster, cluster.dataOf(index), {});
      const place = { region: cluster.regionOf(each), zone: `z${each.name}` };
      nodes.push({ ...kept, place: { ...place, peerUrl: cluster.peerUrlOf(index) } });
    }
    return { nodes, responses, adminToken: writer.token, access };
  } finally {
    await cluster.close();
  }
}

/** A cluster of one that is killed in the middle of two transactions. REQUIRES: format 7 or later. */
export async function makeUnfinished({ program }: Release): Promise<ReleasedNode> {
  const [runtime] = program.command("node");
  // The traps change the classes of the sources, so they would miss a bundle.
  const preload = ["--import", `${program.root}test/chaos/transactions/trap-preload.ts`];
  const cluster = new ServeCluster({
    nodes: 1,
    regions: ["eu"],
    flags: FLAGS,
    program: () => [runtime, ...preload, `${program.root}runtimes/node.ts`],
    environment: { GYRE_CHAOS_CONTROL: "{data}.control" },
  });
  try {
    await cluster.start();
    const traps = new TrapFiles(cluster.directory);
    const paths = await stopTransactions(new Writer(cluster.node(0).url), traps);
    await kill(cluster.nodes);
    const kept = await keep(program, cluster, cluster.dataOf(0), {});
    traps.arm([]);
    return { ...kept, answers: await read(await cluster.restart(0), paths) };
  } finally {
    await cluster.close();
  }
}

/** Returns the paths that read their keys. */
async function stopTransactions(writer: Writer, traps: TrapFiles): Promise<string[]> {
  const untilPending = (rows: number) =>
    until(`${rows} pending rows`, async () => {
      const { body } = await writer.send("/metrics", 200);
      return pendingRowsIn(body.toString()) === rows || undefined;
    });
  await writeTransactions(writer);
  const ambushes = UNFINISHED.map(({ name, stopsBefore: step }) => {
    const keys = unfinishedKeysOf(name);
    const trapped = step === "commit" ? keys.slice(0, 1) : keys.slice(1);
    return { keys, traps: trapped.map((key) => ({ key, step, when: "before" as const })) };
  });
  const allKeys = ambushes.flatMap(({ keys }) => keys);
  await writer.send(TRANSACTION_PATH, 200, transactionOf(putsOf(allKeys, "old")));
  await untilPending(0);
  traps.sweeps = false;
  traps.arm(ambushes);
  for (const { keys } of ambushes) {
    // The node may be killed before it responds.
    writer.send(TRANSACTION_PATH, 200, transactionOf(putsOf(keys, "new"))).catch(() => undefined);
  }
  await until("the traps", () => ambushes.every((each) => traps.hasSprung(each)) || undefined);
  await untilPending(UNFINISHED_ROWS);
  return allKeys.map(ledgerPathOf);
}

/** A cluster of one machine with `--cores 2`, backed up and then killed. REQUIRES: format 7 or later. */
export async function makeMachine({ program, format }: Release): Promise<ReleasedMachine> {
  const command = program.command("node");
  const cluster = new ServeCluster({
    nodes: 1,
    cores: 2,
    regions: ["eu"],
    flags: FLAGS,
    program: () => command,
  });
  try {
    await cluster.start();
    const node = cluster.node(0);
    await untilSettled(node.url, 2);
    const writer = new Writer(node.url);
    const paths = await writeSamples(format, writer);
    writer.token = await createAdminToken(command, cluster);
    const access = await writeTokens(writer);
    await writer.send("/v1/backups", 201, { method: "POST" });
    await writer.put("after-the-backup", "in the log");
    const gets = [...writer.keys].map((key) => `/v1/kv/${key}&conflict=siblings`);
    const responses = await read(node, [...gets, ...paths, "/v1/tokens"], writer.token);
    await kill([node]);
    const data = cluster.dataOf(0);
    const kept = await keep(program, cluster, data, responses);
    const report = JSON.parse(await runGyre(command, "verify", data, "--json"));
    const members = report.members.map(({ database }: { database: object }, stripe: number) => ({
      peerUrl: cluster.peerUrlOf(0, stripe),
      figures: database,
    }));
    const { label } = JSON.parse(readFileSync(join(data, "machine.json"), "utf8"));
    return { ...kept, label, members, adminToken: writer.token, access };
  } finally {
    await cluster.close();
  }
}

/** Stores every kind of data that the format has. Returns the paths that read it back, besides the writer's keys. */
export async function writeSamples(format: Release["format"], writer: Writer): Promise<string[]> {
  await writeSampleData(writer);
  await writeLargeValues(writer);
  const kinds = await writeKindsOf(format, writer);
  return [...kinds, ...LISTS, ...(format >= 6 ? await writeSettings(writer) : [])];
}

/** Stores the atomic keys, counters and transactions that the format has. Returns the paths that read them back. */
async function writeKindsOf(format: Release["format"], writer: Writer): Promise<string[]> {
  return [
    ...(format >= 5 ? await writeKinds(writer) : []),
    ...(format >= 7 ? await writeTransactions(writer) : []),
  ];
}

async function addNode(cluster: ServeCluster, copyBytesPerSecond?: number): Promise<void> {
  const first = cluster.node(0);
  const added = cluster.add();
  await untilChangeShows(first, /"newcomers":\[\{/);
  await orderRing(first.url, { join: true });
  if (copyBytesPerSecond !== undefined) await setCopyRate(first.url, copyBytesPerSecond);
  await added.ready(60_000);
}

async function untilChangeShows(node: ServeNode, pattern: RegExp): Promise<void> {
  await until(`the rebalance to match ${pattern}`, async () => {
    const { body } = await ask(`${node.url}/v1/cluster/change`);
    return pattern.test(body.toString()) ? true : undefined;
  });
}

export async function kill(nodes: readonly ServeNode[]): Promise<void> {
  for (const node of nodes) node.crash();
  await Promise.all(nodes.map((node) => node.ended));
}

async function killAndWaitUntilDown(cluster: ServeCluster, index: number): Promise<void> {
  await kill([cluster.node(index)]);
  await until("the node to be marked down", async () => {
    const { nodes } = jsonOf<ClusterView>(await ask(`${cluster.node(0).url}/v1/cluster`));
    return nodes.some(({ state }) => state === "down") ? true : undefined;
  });
}

export async function read(
  node: ServeNode,
  paths: readonly string[],
  token?: string,
): Promise<Responses> {
  const auth = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const get = async (path: string): Promise<Response> => {
    const headers = { accept: "application/json", ...auth };
    const response = await fetch(node.url + path, { headers });
    if (response.status < 400 || response.status === 404) return response;
    throw new Error(`GET ${path}: ${response.status} ${await response.text()}`);
  };
  const responses: Record<string, object> = {};
  for (const path of paths) responses[path] = await summarize(get, path);
  return responses;
}

/** REQUIRES: the node's process has ended. */
async function keep(
  program: ReleasedProgram,
  cluster: ServeCluster,
  directory: string,
  responses: Responses,
): Promise<ReleasedNode> {
  const contents = filesOf(directory);
  const report = await runGyre(program.command("node"), "verify", directory, "--json");
  const { sound, database } = JSON.parse(report);
  if (sound !== true) throw new Error(`${directory} is damaged: ${report}`);
  const secret = readFileSync(cluster.secretFile, "utf8").trim();
  return { secret, ...contents, answers: responses, figures: database };
}
