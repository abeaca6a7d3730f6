/**
 * Runs the files of deploy/monitoring in a real Prometheus, against three nodes with tokens and TLS.
 *
 *     npm run campaign -- monitoring [--runtime node|bun]
 *
 * Needs `prometheus` and `promtool` on the PATH. Debian's package `prometheus` has both.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { makeAuthority, makeCertificate } from "../support/certificates.ts";
import { readCommandLine } from "../support/command-line.ts";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { responds, startServer } from "./third-party.ts";

const FILES = resolve(import.meta.dirname, "../../deploy/monitoring");
/** Longer than a scrape's interval, so that Prometheus sees each node down. */
const AWAY_MS = 25_000;
const KILL_FIRES_MS = 120_000;

const { runtime } = await readCommandLine({
  name: "npm run campaign -- monitoring",
  description: "Tests the alert rules, and the dashboard's queries, in a real Prometheus",
  options: {
    runtime: { type: "choice", of: ["node", "bun"], default: "node", description: "Of the nodes" },
  },
});

const [port, ...healthPorts] = await freePorts(4);
const PROMETHEUS = `http://127.0.0.1:${port}`;
const cluster: ServeCluster = new ServeCluster({
  nodes: 3,
  regions: ["eu", "us", "ap"],
  https: true,
  program: (index) => [
    ...[
      "env",
      `GYRE_HEALTH_LISTEN=127.0.0.1:${healthPorts[index]}`,
      `GYRE_PEER_CA=${at("peer-ca.pem")}`,
    ],
    ...[
      `GYRE_PEER_CERT=${at("node.pem")}`,
      `GYRE_PEER_KEY=${at("node.key")}`,
      ...gyreCommand(runtime),
    ],
  ],
});

function at(name: string): string {
  return join(cluster.directory, name);
}

async function run(
  [program = "", ...args]: readonly string[],
  cwd = cluster.directory,
): Promise<string> {
  return (await promisify(execFile)(program, args, { cwd })).stdout.trim();
}

const gyre = (...args: string[]) =>
  run([...gyreCommand(runtime), ...args, "--url", cluster.node(0).url]);

async function query(expression: string) {
  const response = await fetch(
    `${PROMETHEUS}/api/v1/query?query=${encodeURIComponent(expression)}`,
  );
  assert.ok(response.ok, expression);
  const { data } = (await response.json()) as {
    data: { result: { metric: Record<string, string>; value: [number, string] }[] };
  };
  return data.result;
}

/** The alerts that have fired since Prometheus started. */
async function fired(): Promise<string[]> {
  const found = await query('count_over_time(ALERTS{alertstate="firing"}[1h])');
  return found.map(({ metric }) =>
    [metric["alertname"], metric["address"] ?? metric["event"] ?? ""].join(" "),
  );
}

/** Puts and gets at every node, until the returned function is called. */
function startLoad(token: string): () => void {
  const headers = { authorization: `Bearer ${token}` };
  let turn = 0;
  const timer = setInterval(() => {
    const url = `${cluster.node(turn++ % 3).url}/v1/kv/default/key-${turn % 100}`;
    const init = turn % 2 === 0 ? { headers } : { headers, method: "PUT", body: "value" };
    // A stopped node refuses the connection.
    fetch(url, init)
      .then((response) => response.arrayBuffer())
      .catch(() => undefined);
  }, 50);
  return () => clearInterval(timer);
}

/** Every query of every panel must return a number. */
async function checkDashboard(): Promise<void> {
  const { panels } = JSON.parse(readFileSync(join(FILES, "grafana.json"), "utf8")) as {
    panels: { targets?: { expr: string }[] }[];
  };
  const queries = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));
  for (const each of queries) {
    const expression = each
      .replaceAll("$job", "gyre")
      .replaceAll("$instance", ".*")
      .replaceAll("$__rate_interval", "1m");
    assert.ok(
      (await query(expression)).some(({ value }) => Number.isFinite(Number(value[1]))),
      `No data: ${each}`,
    );
  }
  console.log(`all ${queries.length} queries of the dashboard return data`);
}

/** A misspelt name would pass its promtool test, and never fire. */
async function checkNames(): Promise<void> {
  const names = new Set(
    readFileSync(join(FILES, "alerts.yaml"), "utf8").match(/\b(?:gyre|process)_\w+/g),
  );
  // It has a series only while a link is cut, which loopback cannot do. The tests of gyre doctor check the name.
  names.delete("gyre_link_cut");
  // These need machine labels, which would replace the alerts of members. test/unit/cli/doctor/machines.test.ts checks them.
  for (const name of ["gyre_machine_info", "gyre_machine_down", "gyre_member_down_info"])
    names.delete(name);
  // Nodes on loopback report no host. test/unit/cli/doctor/hosts.test.ts checks the name.
  names.delete("gyre_shared_host_machines");
  // These need --cores. test/unit/machine/monitor/machine-monitor.test.ts checks them.
  for (const name of names) if (name.startsWith("gyre_stripe_")) names.delete(name);
  for (const name of names)
    assert.notDeepEqual(await query(`count_over_time(${name}[1h])`), [], name);
  console.log(`${names.size} metrics of the rules were scraped`);
}

let stopLoad = (): void => undefined;
let stopPrometheus = async (): Promise<void> => undefined;
try {
  await run(["promtool", "test", "rules", "alerts.test.yaml"], FILES);
  console.log("promtool: every rule passes its test");
  makeAuthority(cluster.directory, "peer-ca");
  makeCertificate(cluster.directory, "node", "peer-ca");
  await cluster.start();
  const create = (right: string) =>
    gyre("token", "create", right, "--allow", right, "--cluster-secret-file", cluster.secretFile);
  const admin = await create("admin");
  writeFileSync(at("admin-token"), admin);
  writeFileSync(at("metrics-token"), `${await create("metrics")}\n`);
  await gyre("backup", "--cluster", "points", "--incremental", "--token-file", "admin-token");
  await gyre("namespace", "set", "default", "--bytes-max", "1GiB", "--token-file", "admin-token");
  stopLoad = startLoad(admin);

  copyFileSync(join(FILES, "alerts.yaml"), at("alerts.yaml"));
  const config = readFileSync(join(FILES, "prometheus.yaml"), "utf8");
  writeFileSync(
    at("prometheus.yaml"),
    config.replaceAll(
      /10\.0\.0\.(\d):7072/g,
      (_, number) => `127.0.0.1:${healthPorts[number - 1]}`,
    ),
  );
  const flags = [
    "--config.file=prometheus.yaml",
    "--storage.tsdb.path=tsdb",
    `--web.listen-address=127.0.0.1:${port}`,
  ];
  stopPrometheus = await startServer(["prometheus", ...flags], cluster.directory, () =>
    responds(`${PROMETHEUS}/-/ready`),
  );
  await until(
    "three scrapes of each node",
    async () => (await query("sum_over_time(up[5m]) >= 3")).length === 3 || undefined,
    120_000,
    1_000,
  );
  await checkDashboard();

  for (const index of [0, 1, 2]) {
    await cluster.node(index).stop();
    await sleep(AWAY_MS);
    await cluster.restart(index);
    await until("all nodes to be up", () =>
      gyre("status", "--check", "--token-file", "admin-token").catch(() => undefined),
    );
  }
  // Until the critical alerts that the last restart could have begun would fire.
  await sleep(KILL_FIRES_MS + 30_000);
  assert.deepEqual(await fired(), []);
  console.log(`no alert fires in a rolling restart, with each node away for ${AWAY_MS / 1000} s`);

  const killedMs = performance.now();
  cluster.node(2).signal("SIGKILL");
  await until(
    "an alert",
    async () => (await fired()).length > 0 || undefined,
    KILL_FIRES_MS,
    1_000,
  );
  assert.deepEqual(await fired(), [`GyreMemberDown ${cluster.peerUrlOf(2)}`]);
  console.log(
    `GyreMemberDown fires ${Math.round((performance.now() - killedMs) / 1000)} s after a kill`,
  );
  await checkNames();

  await cluster.restart(2);
  const firing = () => query('ALERTS{alertname="GyreMemberDown",alertstate="firing"}');
  await until(
    "the alert to end",
    async () => (await firing()).length === 0 || undefined,
    KILL_FIRES_MS,
    1_000,
  );
  for (const index of [1, 2]) cluster.node(index).signal("SIGKILL");
  await until(
    "two alerts",
    async () => (await firing()).length === 2 || undefined,
    KILL_FIRES_MS,
    1_000,
  );
  console.log("GyreMemberDown fires for both of two nodes that are killed together");
} finally {
  stopLoad();
  await stopPrometheus();
  await cluster.close();
}
