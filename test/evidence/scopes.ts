/** Which changes repeat which step (docs/decisions/0100-levels-of-checks.md). */
import { COMMITS } from "../harness/versions.ts";

export interface Scope {
  /**
   * Beginnings of product paths. A change there repeats all runs, as does one to a dependency of the product.
   * Empty for a measurement, which nothing repeats.
   */
  readonly covers: readonly string[];
  /** The run of a fault campaign that is repeated after any other change to the program. */
  readonly sample?: string;
}

const EVERYTHING = ["src/", "runtimes/", "bin/"];
const REPLICATION = [
  "src/core/",
  "src/cluster/",
  "src/replication/",
  "src/node",
  "src/config/node-config.ts",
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
const COMMANDS = [
  "src/cli/",
  "src/backup/",
  "src/import/",
  "src/setup/",
  "src/machine/",
  "src/program/",
];
const API = ["src/http/", "src/service/", "src/client/", "src/adapters/", "runtimes/http-server/"];
const MACHINES = ["src/machine/", "runtimes/machine/", "runtimes/startup/"];
const INSTALLATION = ["src/setup/", "deploy/", ...MACHINES];
const SIMULATED = [...REPLICATION, ...STORAGE, "src/service/"];
const LOCAL_CHANNEL = ["src/machine/channel/", "src/http/machine/"];

/** By the name of the step. */
export const SCOPES: Readonly<Record<string, Scope>> = {
  kills: { covers: STORAGE, sample: "seed-1" },
  "power-cuts": { covers: STORAGE, sample: "seed-5" },
  corruptions: { covers: STORAGE, sample: "seed-1" },
  fuzz: { covers: EVERYTHING },
  "client-differential": { covers: ["src/client/", "src/http/", "src/service/"] },
  founders: { covers: SIMULATED },
  schedules: { covers: SIMULATED },
  simulator: { covers: [...SIMULATED, ...LOCAL_CHANNEL], sample: "full" },
  "planted-bugs": { covers: [...SIMULATED, ...LOCAL_CHANNEL] },
  "unit-tests": { covers: [...EVERYTHING, "deploy/"] },
  work: { covers: EVERYTHING },
  "ordinary-user": { covers: ["runtimes/", "bin/"] },
  "e2e-on-bun": { covers: [...STORAGE, "runtimes/", ...COMMANDS, "deploy/"] },
  "e2e-on-oldest-node": { covers: [...STORAGE, "runtimes/", ...COMMANDS] },
  "e2e-on-newest-node": { covers: [...STORAGE, "runtimes/", ...COMMANDS] },
  conformance: { covers: [...API, ...MACHINES] },
  https: { covers: ["runtimes/tls/", "runtimes/http-server/"] },
  s3: { covers: BACKUPS },
  upgrade: { covers: FORMATS },
  resize: { covers: REPLICATION },
  cores: { covers: [...REPLICATION, ...API, ...MACHINES], sample: "node" },
  backup: { covers: BACKUPS },
  import: { covers: ["src/import/", "src/cli/import/"] },
  "partition-keys": { covers: [...REPLICATION, ...BACKUPS] },
  churn: { covers: [...STORAGE, "src/replication/reaping/"] },
  monitoring: { covers: ["deploy/monitoring/", "src/node"] },
  helm: { covers: ["deploy/helm/", "src/config/", "runtimes/startup/"] },
  setup: { covers: INSTALLATION },
  systemd: { covers: INSTALLATION },
  kubelet: { covers: ["deploy/helm/", "deploy/release.Dockerfile", "runtimes/startup/"] },
  "chaos-node": { covers: REPLICATION, sample: "mixed" },
  "chaos-bun": { covers: REPLICATION, sample: "mixed" },
  "chaos-upgrade": {
    covers: [...REPLICATION, ...FORMATS],
    sample: Object.keys(COMMITS).at(-1) as string,
  },
  "chaos-atomic-watch": { covers: [...REPLICATION, "src/client/"], sample: "atomic" },
  "chaos-transactions": { covers: [...REPLICATION, "src/client/"], sample: "node" },
  // After a late fix, the gate's work budget guards speed.
  speed: { covers: [] },
  capacity: { covers: [] },
};
