/** Which changes repeat which step (docs/decisions/0100-levels-of-checks.md). */

export interface Scope {
  /** Beginnings of product paths. A change there repeats all runs, as does one to their checkers or the lockfiles. */
  readonly covers: readonly string[];
  /** The run of a fault campaign that is repeated after any other change to the code that it runs. */
  readonly sample?: string;
  /** Globs for files that the step uses, but that its commands neither import nor name. */
  readonly inputs?: readonly string[];
  /** It starts no `gyre` process, and so runs only what it imports. */
  readonly isInProcess?: true;
}

const EVERYTHING = [""];
const REPLICATION = [
  "src/core/",
  "src/cluster/",
  "src/replication/",
  "src/node",
  "runtimes/peer-transport/",
];
const STORAGE = ["src/storage/", "src/offline/", "runtimes/sqlite/", "runtimes/system/"];
const FORMATS = [
  "src/core/encoding/",
  "src/core/records/",
  "src/core/layout/",
  "src/cluster/peers/",
  "src/replication/messages/",
  "src/storage/tables/",
  "src/storage/directory/",
];
const BACKUPS = ["src/replication/backup/", "src/backup/", "src/cli/backup/"];
const COMMANDS = ["src/cli/", "src/backup/", "src/import/", "src/setup/", "src/program/"];
const API = ["src/http/", "src/service/", "src/client/", "src/adapters/", "runtimes/http-server/"];
const INSTALLATION = [
  "deploy/",
  "src/config/",
  "src/setup/",
  "src/cli/nodes/setup.ts",
  "runtimes/cli/",
  "runtimes/startup/",
];

const SIMULATED: Scope = {
  covers: [...REPLICATION, ...STORAGE, "src/service/"],
  isInProcess: true,
};
const MACHINES: Scope = {
  covers: INSTALLATION,
  inputs: ["deploy/{gyre*,*Dockerfile}", "docs/operations/production.md"],
};
const CONFORMANCE = ["test/conformance/**"];

/** By the name of the step. */
export const SCOPES: Readonly<Record<string, Scope>> = {
  // After a late fix, the gate's work budget guards speed.
  benchmarks: { covers: [] },
  capacity: { covers: [] },
  "capacity-restore": { covers: [] },
  kills: { covers: STORAGE, sample: "seed-1" },
  "power-cuts": { covers: STORAGE, sample: "seed-5" },
  corruptions: { covers: STORAGE, sample: "seed-1" },
  fuzz: { covers: EVERYTHING, isInProcess: true },
  founders: { ...SIMULATED, sample: "random" },
  simulator: { ...SIMULATED, sample: "full" },
  "planted-bugs": { ...SIMULATED, sample: "from-1" },
  "unit-tests": {
    covers: EVERYTHING,
    inputs: ["test/*.ts", "test/!(e2e)/**/*.test.ts", "test/{golden,released}/**", "deploy/**"],
  },
  "e2e-on-disk": {
    covers: [...STORAGE, "runtimes/", ...COMMANDS, "deploy/"],
    inputs: ["test/e2e/**", "deploy/**"],
  },
  conformance: { covers: API, inputs: CONFORMANCE },
  https: {
    covers: ["runtimes/tls/", "runtimes/http-server/"],
    inputs: [...CONFORMANCE, "test/runtime/**"],
  },
  monitoring: { covers: ["deploy/", "src/node", "src/service/"], inputs: ["deploy/monitoring/**"] },
  s3: { covers: BACKUPS },
  helm: { covers: INSTALLATION, inputs: ["deploy/helm/**", "deploy/kubernetes*"] },
  setup: MACHINES,
  systemd: MACHINES,
  upgrade: { covers: FORMATS },
  resize: { covers: REPLICATION },
  churn: { covers: [...REPLICATION, ...STORAGE] },
  backup: { covers: BACKUPS },
  "partition-keys": { covers: REPLICATION },
  import: { covers: ["src/import/", "src/cli/import/", "src/program/remote/"] },
  packages: { covers: REPLICATION, sample: "once" },
  "chaos-node": { covers: REPLICATION, sample: "mixed" },
  "chaos-bun": { covers: REPLICATION, sample: "mixed" },
  "chaos-upgrade": { covers: [...REPLICATION, ...FORMATS], sample: "0.5.0" },
  "chaos-atomic-watch": { covers: [...REPLICATION, "src/client/"], sample: "atomic-node" },
};
