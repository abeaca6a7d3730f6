/**
 * A plaintext cluster of 0.8.0 gets TLS by a rolling upgrade. No request may fail, and tcpdump must find keys and values
 * between the nodes before, and none afterwards. Needs root, ip, tcpdump and the git history.
 *
 *     npm run campaign -- peer-tls [--only upgrade|deno|cores]
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { gyreCommand, type Runtime } from "../../support/harness/dev-cluster.ts";
import { takeReleased } from "../../support/harness/released-program.ts";
import { until } from "../../support/harness/requests.ts";
import { FOUNDERS, KEY, LoadedCluster, NEWCOMER, VALUE } from "./loaded-cluster.ts";

const OFF = ["--peer-tls", "off"];
/** Twice as long as a node takes to end plaintext. */
const SWITCH_MS = 10_000;

const released = takeReleased("0.8.0") ?? assert.fail("Cannot take 0.8.0 from the git history");
const runtimeOf = (index: number): Runtime => (index === 1 ? "bun" : "node");
const previous = (index: number) => released.command(runtimeOf(index));
const today = (index: number) => gyreCommand(runtimeOf(index));

async function expectCapture(
  cluster: LoadedCluster,
  when: string,
  wanted: readonly string[],
  pair?: readonly [number, number],
): Promise<void> {
  const { bytes, shown } = await cluster.capture(pair);
  console.log(`  ${when}: ${bytes} bytes show ${JSON.stringify(shown)}`);
  assert.deepEqual(shown, wanted);
}

async function untilStrict(cluster: LoadedCluster, indexes: readonly number[]): Promise<void> {
  for (const index of indexes) {
    const isStrict = async () => (await cluster.refusesPlain(index)) || undefined;
    await until(`node ${index} to refuse plaintext`, isStrict, 60_000, 1_000);
  }
}

async function expectLenient(cluster: LoadedCluster, indexes: readonly number[]): Promise<void> {
  await sleep(SWITCH_MS);
  for (const index of indexes) assert.equal(await cluster.refusesPlain(index), false);
}

async function upgrade(cluster: LoadedCluster): Promise<void> {
  await cluster.start(previous, []);
  await expectCapture(cluster, "0.8.0", [KEY, VALUE]);
  for (const index of [0, 1]) await cluster.restart(index, today(index));
  await expectCapture(cluster, "between two upgraded nodes", [], [0, 1]);
  await expectLenient(cluster, [0, 1]);
  await cluster.restart(0, previous(0));
  await expectCapture(cluster, "after one of them went back", [KEY, VALUE], [0, 1]);

  for (const index of [0, 2]) await cluster.restart(index, today(index));
  await untilStrict(cluster, FOUNDERS);
  await expectCapture(cluster, "upgraded", []);
  await cluster.restart(NEWCOMER, today(NEWCOMER), ["--role", "gateway"]);
  await untilStrict(cluster, [NEWCOMER]);
  await expectCapture(cluster, "with a new node", []);

  for (const flags of [["--peer-allow-plain"], OFF]) {
    for (const index of FOUNDERS) await cluster.restart(index, today(index), flags);
    await cluster.restart(NEWCOMER, today(NEWCOMER), ["--role", "gateway", ...flags]);
  }
  await expectCapture(cluster, "turned off", [KEY, VALUE]);
}

async function deno(cluster: LoadedCluster): Promise<void> {
  await cluster.start((index) => (index === 2 ? released.command("deno") : previous(index)), []);
  for (const index of [0, 1]) await cluster.restart(index, today(index));
  await cluster.stop(2);
  const refused = cluster.spawn(2, gyreCommand("deno"), []);
  assert.notEqual(await refused.ended, 0);
  assert.match(refused.output, /--peer-tls off/);
  await cluster.restart(2, gyreCommand("deno"), OFF);
  await expectLenient(cluster, [0, 1]);
  await expectCapture(cluster, "to the node on Deno", [KEY, VALUE], [0, 2]);
  await expectCapture(cluster, "between the others", [], [0, 1]);
  await cluster.restart(2, today(2));
  await untilStrict(cluster, FOUNDERS);
  await expectCapture(cluster, "after its move to Node", []);
}

async function cores(cluster: LoadedCluster): Promise<void> {
  const flags = ["--cores", "2"];
  await cluster.start(previous, flags);
  await expectCapture(cluster, "0.8.0", [KEY, VALUE]);
  for (const index of FOUNDERS) await cluster.restart(index, today(index), flags);
  await untilStrict(cluster, FOUNDERS);
  await expectCapture(cluster, "upgraded", []);
}

async function run(part: (cluster: LoadedCluster) => Promise<void>): Promise<void> {
  console.log(part.name);
  const cluster = new LoadedCluster();
  try {
    await part(cluster);
    await cluster.endLoad();
    console.log(`  ${cluster.requests} requests, ${cluster.failures.length} failed`);
    assert.deepEqual(cluster.failures, []);
  } catch (error) {
    console.error(cluster.logs, cluster.failures);
    throw error;
  } finally {
    await cluster.close();
  }
}

try {
  const { only } = parseArgs({ options: { only: { type: "string" } } }).values;
  const parts = [upgrade, deno, cores].filter(({ name }) => name === (only ?? name));
  assert.ok(parts.length > 0, `Cannot use --only ${only}, want upgrade, deno or cores`);
  for (const part of parts) await run(part);
  console.log("passed");
} finally {
  released.remove();
}
