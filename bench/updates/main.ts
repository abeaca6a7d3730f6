/**
 * What writes to plain keys cost, in the previous release with its own client and in these sources: their round trips
 * between regions, and the rate of `updateJson` on one key. Prints two Markdown tables.
 *
 *     npm run bench -- updates [--only trips,hot-key] [--rtt 80] [--runtime bun]
 *
 * One cluster runs at a time, with three copies in three regions. The nodes delay their messages to other regions by half
 * of `--rtt` each way. Each client has the default options, and is in the region of the one node that it asks.
 */
import { createRequire } from "node:module";
import process from "node:process";
import { createClient, type GyreClient } from "../../src/client/client.ts";
import { NO_WARM_UP } from "../../test/campaigns/campaign.ts";
import { readCommandLine } from "../../test/support/command-line.ts";
import { bundledCommand } from "../../test/support/harness/dev-cluster.ts";
import { takeReleased } from "../../test/support/harness/released-program.ts";
import { ServeCluster } from "../../test/support/harness/serve-cluster.ts";
import { PREVIOUS_RELEASE } from "../../test/support/harness/versions.ts";
import { median, row } from "../usual.ts";
import { updateHotKey } from "./hot-key.ts";
import { timeWrites, WRITES } from "./writes.ts";

const REGIONS = ["eu", "us", "ap"];
const GROUPS = ["trips", "hot-key"] as const;

const values = await readCommandLine({
  name: "npm run bench -- updates",
  description: "Round trips of writes, and updates of one key, beside the previous release",
  options: {
    only: { type: "choices", of: GROUPS, default: GROUPS.join(), description: "Tables to measure" },
    runtime: {
      type: "choice",
      of: ["node", "bun"],
      default: "node",
      description: "Runtime of the nodes",
    },
    rtt: { type: "count", default: 80, description: "Round-trip time between regions, in ms" },
    keys: { type: "count", default: 12, description: "Keys that are written through each node" },
    callers: { type: "count", default: 16, description: "Callers that update the one key" },
    seconds: { type: "count", default: 4, description: "How long they begin new updates" },
  },
});

interface Version {
  readonly title: string;
  /** Undefined for these sources. */
  readonly root: string | undefined;
  readonly createClient: typeof createClient;
}

interface Shape {
  readonly nodes: number;
  readonly rttMs: number;
  readonly groups: readonly (typeof GROUPS)[number][];
}

const SHAPES: readonly Shape[] = [
  { nodes: 3, rttMs: values.rtt, groups: ["trips", "hot-key"] },
  { nodes: 6, rttMs: values.rtt, groups: ["trips"] },
  { nodes: 3, rttMs: 0, groups: ["hot-key"] },
];

/** The client of the node with this index, counted round robin. Each call makes a new one. */
type ClientAt = (index: number) => GyreClient;
type Cells = readonly (string | number)[];

async function tripRows(clientAt: ClientAt, { nodes, rttMs }: Shape): Promise<Cells[]> {
  const byNode = await Promise.all(
    Array.from({ length: nodes }, (_, node) => timeWrites(clientAt(node), `${node}:`, values.keys)),
  );
  return WRITES.map((write) => {
    const cells = REGIONS.map((_, region) => {
      const inRegion = byNode.filter((_, node) => node % REGIONS.length === region);
      const trips = inRegion.flatMap((durations) => durations[write]).map((ms) => ms / rttMs);
      return `${median(trips).toFixed(1)} (${Math.max(...trips).toFixed(1)})`;
    });
    return [`${write}, ${nodes} nodes`, ...cells];
  });
}

async function hotKeyRows(clientAt: ClientAt, { rttMs }: Shape): Promise<Cells[]> {
  const { callers, seconds } = values;
  const shared = clientAt(0);
  const setups = {
    "one client": Array.from({ length: callers }, () => shared),
    [`${callers} clients`]: Array.from({ length: callers }, (_, index) => clientAt(index)),
  };
  const rows: Cells[] = [];
  for (const [title, clients] of Object.entries(setups)) {
    const result = await updateHotKey(clients, title, seconds * 1000);
    const { acknowledged, lost, failures, elapsedMs, slowestMs } = result;
    const rateOf = (count: number): string => ((count * 1000) / elapsedMs).toFixed(1);
    const codes = [...new Set(failures)].join(", ");
    rows.push([
      `${title}, ${rttMs} ms`,
      rateOf(acknowledged),
      rateOf(acknowledged - lost),
      `${lost} of ${acknowledged}`,
      failures.length === 0 ? 0 : `${failures.length} (${codes})`,
      `${Math.round(slowestMs)} ms`,
    ]);
  }
  return rows;
}

const tables = { trips: [] as Cells[], "hot-key": [] as Cells[] };

async function measure(version: Version, shape: Shape): Promise<void> {
  const groups = shape.groups.filter((group) => values.only.includes(group));
  if (groups.length === 0) return;
  const cluster = new ServeCluster({
    nodes: shape.nodes,
    regions: REGIONS,
    program: () => bundledCommand(values.runtime, version.root),
    wanDelayMs: Math.round(shape.rttMs / 2),
    flags: NO_WARM_UP,
  });
  try {
    await cluster.start();
    const clientAt: ClientAt = (index) =>
      version.createClient({ endpoints: cluster.node(index % shape.nodes).url });
    for (const group of groups) {
      const rows = await (group === "trips" ? tripRows : hotKeyRows)(clientAt, shape);
      for (const [title = "", ...cells] of rows)
        tables[group].push([title, version.title, ...cells]);
    }
  } finally {
    await cluster.close();
  }
}

/** The versions of one measurement stand below each other. */
function print(caption: string, columns: readonly string[], rows: readonly Cells[]): void {
  if (rows.length === 0) return;
  console.log(`${caption}\n`);
  row("", "version", ...columns);
  row("---", "---", ...columns.map(() => "---"));
  for (const alike of Map.groupBy(rows, ([title]) => title).values())
    for (const cells of alike) row(...cells);
  console.log();
}

const released = takeReleased();
if (released === null) {
  console.error(`Cannot take ${PREVIOUS_RELEASE} from the git history: use a full clone`);
  process.exit(1);
}
try {
  const { root } = released;
  const oldClient = createRequire(import.meta.url)(`${root}src/client/client.ts`);
  const versions: readonly Version[] = [
    { title: PREVIOUS_RELEASE, root, createClient: oldClient.createClient },
    { title: "these sources", root: undefined, createClient },
  ];
  for (const shape of SHAPES) for (const version of versions) await measure(version, shape);
} finally {
  released.remove();
}
print(
  `Round trips of ${values.rtt} ms: the median, and in brackets the worst.`,
  REGIONS.map((region) => `from ${region}`),
  tables.trips,
);
print(
  `updateJson on one key from ${values.callers} callers, by the round-trip time between regions.`,
  ["acknowledged a second", "kept a second", "lost", "failed calls", "slowest call"],
  tables["hot-key"],
);
