// The programs that `npm run bench -- NAME` and `npm run campaign -- NAME` run.

/**
 * @typedef {object} Command
 * @property {string} what One line for the list of names.
 * @property {string[]} command Runs in the project's root, with the pinned Node first on the PATH. Flags are appended.
 */

/**
 * @param {string} what
 * @param {string[]} args
 * @returns {Command}
 */
function node(what, ...args) {
  return { what, command: ["node", ...args] };
}

/**
 * Benchmarks measure speed or cost.
 * @type {Record<string, Command>}
 */
export const BENCHMARKS = {
  all: node(
    "every command of docs/development/benchmarks.md, one after another",
    "bench/all/main.ts",
  ),
  throughput: node("gets and puts a second, on one node and on three", "bench/main.ts"),
  peers: node("Gyre beside etcd and NATS KV", "bench/peers.ts"),
  wide: node(
    "the processor time of every kind of call, beside etcd and Redis",
    "bench/wide/main.ts",
  ),
  atomic: node("atomic keys, counters and transactions", "bench/atomic.ts"),
  bulk: node("batches, lists and other bulk work", "bench/bulk/main.ts"),
  erasure: node("what the erasure of old values adds to a put", "bench/erasure.ts"),
  application: node(
    "gets and puts through the default client, beside etcd3",
    "bench/client/application.ts",
  ),
  client: node("the client's own processor time, beside bare fetch", "bench/client/main.ts"),
  watch: node("watches and mirrors", "bench/watch/main.ts"),
  regions: node("round trips between regions for each request", "bench/regions/main.ts"),
  updates: node(
    "round trips of writes, and updates of one key, beside the previous release",
    "bench/updates/main.ts",
  ),
  everyday: node(
    "the example application's request, and the client's calls for it",
    "bench/everyday/main.ts",
  ),
  scale: node("larger clusters, and more cores", "bench/scale/main.ts"),
  start: node("throughput right after a start", "bench/start.ts"),
  "test-store": node("the start of a test store, and its advance of time", "bench/test-store.ts"),
  "anti-entropy": node("the traffic and duration of anti-entropy", "bench/anti-entropy.ts"),
  traffic: node(
    "bytes between nodes, when idle and for a request (needs root)",
    "bench/traffic/main.ts",
  ),
  overload: node("more load than the cluster can serve", "bench/overload/main.ts"),
  gray: node("requests while a peer is silent instead of dead", "bench/gray/main.ts"),
  paused: node("atomic keys while one node is paused again and again", "bench/paused-node.ts"),
  disk: node("disks with a slow fsync", "bench/disk.ts"),
  cold: node("databases many times larger than the page cache", "bench/cold/main.ts"),
  large: node("small requests beside values of 25 MiB", "bench/large.ts"),
  "value-costs": node("what large values cost, beside a release", "bench/value-costs.ts"),
  capacity: node("restart, repair and backup with ten million keys", "bench/capacity/main.ts"),
  storage: node("the storage layer alone", "bench/storage.ts"),
  backup: node("a node's backup, and the longest stall that it causes", "bench/backup.ts"),
  "peer-message": node("the cost of one message between nodes", "bench/peer.ts"),
  "in-process": node("the CPU time of a put and a get, without sockets", "bench/in-process.ts"),
  tokens: node("the cost of checking an access token", "bench/tokens.ts"),
  ring: node("how evenly placement spreads the data", "bench/ring.ts"),
  "ring-changes": node("how much data a rebalance copies", "bench/ring-changes.ts"),
};

/**
 * Campaigns check correctness, at larger sizes than the gate, or with third-party programs.
 * @type {Record<string, Command>}
 */
export const CAMPAIGNS = {
  sim: node("simulated clusters under random faults", "test/simulation/main.ts"),
  "sim-directed": node("hand-written schedules of faults", "test/simulation/directed/main.ts"),
  "sim-founders": node("faults while a cluster is founded", "test/simulation/founding/main.ts"),
  "sim-checkpoints": node(
    "a crash of SQLite after each write of a checkpoint",
    "test/simulation/checkpoints/main.ts",
  ),
  "sim-mutants": node(
    "planted bugs, each of which the simulator must catch",
    "test/simulation/planted/mutants.ts",
  ),
  chaos: node("six real nodes under faults (needs root)", "test/campaigns/chaos/main.ts"),
  "chaos-atomic": node(
    "atomic keys, locks and counters under faults (needs root)",
    "test/campaigns/chaos/atomic/main.ts",
  ),
  "chaos-transactions": node(
    "transactions under faults (needs root)",
    "test/campaigns/chaos/transactions/main.ts",
  ),
  "chaos-watch": node(
    "watches and mirrors under faults (needs root)",
    "test/campaigns/chaos/watch/main.ts",
  ),
  applications: node(
    "default clients and all adapters beside rolling restarts, an upgrade and reaping",
    "test/campaigns/applications/main.ts",
  ),
  kill: node("kill -9 under many writers", "test/campaigns/kill-loop.ts"),
  power: node("power cuts under load", "test/campaigns/power-cuts-main.ts"),
  corrupt: node("damaged files on one of three replicas", "test/campaigns/corruptions.ts"),
  churn: node(
    "short-lived data, whose size must level off",
    "--v8-pool-size=1",
    "test/campaigns/churn.ts",
  ),
  resize: node(
    "a cluster grows and shrinks under load",
    "--v8-pool-size=1",
    "test/campaigns/resize.ts",
  ),
  cores: node(
    "machines with --cores are killed, grow and shrink under load",
    "test/campaigns/cores/main.ts",
  ),
  "partition-keys": node(
    "one large partition key through repair, rebalance and restore",
    "test/campaigns/partition-keys.ts",
  ),
  upgrade: node("rolling upgrades from each release", "test/campaigns/upgrade/main.ts"),
  "peer-tls": node(
    "an upgrade encrypts a plaintext cluster, as a capture shows (needs root)",
    "test/campaigns/peer-tls/main.ts",
  ),
  backup: node("a cluster backup under load, and its restore", "test/campaigns/cluster-backup.ts"),
  s3: node("restore points in a real S3 server", "test/campaigns/s3-backup.ts"),
  import: node("an import from a real Redis server", "test/campaigns/redis-import.ts"),
  setup: node("gyre setup on three machines (needs root)", "test/campaigns/setup/main.ts"),
  systemd: node(
    "the released files under a real systemd and Docker (needs root)",
    "test/campaigns/systemd/main.ts",
  ),
  helm: node("the chart at a real Kubernetes API server", "test/campaigns/helm.ts"),
  kubelet: node(
    "the chart and the released image under a real kubelet (needs root)",
    "test/campaigns/kubelet/main.ts",
  ),
  monitoring: node("the alert rules in a real Prometheus", "test/campaigns/monitoring.ts"),
  "client-differential": node(
    "the same calls alone, waiting and in batches, while things fail",
    "test/campaigns/client-differential/main.ts",
  ),
  fuzz: node("malformed input for each parser", "test/campaigns/fuzz/main.ts"),
  conformance: node("unmodified third-party clients and hosts", "scripts/check/conformance.mjs"),
};
