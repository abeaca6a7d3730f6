/** The command line of the previous release against today's cluster, as on an operator's machine that is upgraded last. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { takeReleased } from "../support/harness/released-program.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { PREVIOUS_RELEASE } from "../support/harness/versions.ts";

const cluster = new ServeCluster({
  nodes: 3,
  regions: ["eu", "us", "ap"],
  flags: ["--durability", "process", "--partitions", "16"],
});
const READ_INTERVAL_MS = 200;
let isOver = false;
let reading: Promise<void> | undefined;

/** `top` shows only the last seconds, and on a busy machine the commands before it take longer than that. */
async function keepReading(): Promise<void> {
  while (!isOver) {
    await (await fetch(`${cluster.node(0).url}/v1/kv/default/absent`)).arrayBuffer();
    await sleep(READ_INTERVAL_MS);
  }
}

beforeAll(async () => {
  await cluster.start();
  reading = keepReading();
});
afterAll(async () => {
  isOver = true;
  try {
    await reading;
  } finally {
    await cluster.close();
  }
});

interface Example {
  readonly line: string;
  readonly prints: string | RegExp;
}

/** In this order. `name` is given to the keys, files and namespaces. */
function examplesOf(name: string): readonly Example[] {
  const key = `${name}/greeting`;
  return [
    { line: `put ${key} hello --consistency all`, prints: /^$/ },
    { line: `explain ${key}`, prints: /3 of 3 replicas \w+ and agree/ },
    { line: `export ${name}.ndjson --prefix ${name}`, prints: /^1 keys?,/ },
    { line: `delete ${key}`, prints: /^$/ },
    { line: `import ${name}.ndjson`, prints: "1 imported" },
    { line: `get ${key}`, prints: /^hello$/ },
    { line: `list --prefix ${name}`, prints: key },
    { line: "status", prints: "3 of 3 nodes up in 3 regions" },
    { line: "cluster ring", prints: cluster.node(2).url },
    { line: `namespace create ${name} --kind atomic`, prints: "created" },
    { line: `add apples 5 -n ${name}`, prints: /^5$/m },
    {
      line: `watch --prefix ${name} --state --values --until-synced`,
      prints: `reset\nput\t${key}\thello\nsync\n`,
    },
    { line: `backup --cluster ${name}.backup`, prints: /: \d+ keys,/ },
    { line: "doctor", prints: "Examined 3 members: 0 serious" },
    { line: "top", prints: /^[\d. ]+default$/m },
    {
      line: `namespace create ${name}-ledger --kind atomic --transactions true`,
      prints: "created",
    },
    {
      line: `transaction -n ${name}-ledger [{"op":"add","key":"a","by":-1},{"op":"add","key":"b","by":1}]`,
      prints: "committed as revision",
    },
    { line: `get a -n ${name}-ledger`, prints: /^-1$/ },
    { line: `backup --cluster ${name}-ledger.backup`, prints: /: \d+ keys,/ },
  ];
}

const released = takeReleased();
afterAll(() => released?.remove());

test.skipIf(released === null)(
  `the commands of ${PREVIOUS_RELEASE} work with today's nodes`,
  async () => {
    // Bun starts the sources fastest.
    const [command = "", ...entry] = released?.command("bun") ?? [];
    const options = {
      cwd: cluster.directory,
      env: { ...process.env, GYRE_URL: cluster.node(0).url },
    };
    for (const { line, prints } of examplesOf("old")) {
      const argv = [...entry, ...line.split(" ")];
      const { stdout, stderr } = await promisify(execFile)(command, argv, options);
      expect(stdout + stderr, line).toMatch(prints);
    }
  },
);
