/** Runs the cases of client-suite/ on every runtime that the client supports, against three real nodes. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { build } from "esbuild";
import { freePorts } from "../support/harness/ports.ts";
import { nodesOfClientSuite } from "../support/harness/released-program.ts";
import { ask, until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { SHARING_CASE } from "./client-suite/coalesce-cases.ts";
import { ControlServer } from "./client-suite/control.ts";
import { BLACK_HOLE_CASE, CELLS, FAILOVER_CASES } from "./client-suite/failover-cases.ts";
import {
  type Http2Proxy,
  makeProxyCertificate,
  PROXY_NAMES,
  startHttp2Proxy,
} from "./client-suite/http2-proxy.ts";
import { NAMESPACES } from "./client-suite/protocol.ts";
import { ROUTING_CASE } from "./client-suite/routing-cases.ts";
import {
  type ClientRuntime,
  http2Runtimes,
  RUNTIMES,
  type Runner,
} from "./client-suite/runtimes.ts";
import { CASES } from "./client-suite/suite.ts";

/** Selects the random faults. It does not repeat the timing of concurrent writers. */
const SEED = Number(process.env["PROPERTY_SEED"] ?? 1);

/** With PROXY_OUTAGES=all, every outage is tried behind the proxies. A black hole takes 20 s for each. */
const PROXIED_CASES = Object.keys(FAILOVER_CASES).filter(
  (name) => process.env["PROXY_OUTAGES"] === "all" || /refused|reset|521/.test(name),
);

const [controlPort = 0] = await freePorts(1);
const { remove, ...release } = nodesOfClientSuite();
const cluster = new ServeCluster({
  ...release,
  nodes: 3,
  regions: ["eu"],
  flags: ["--durability", "process", "--cors-origin", `http://127.0.0.1:${controlPort}`],
});
const control = new ControlServer(cluster);
const bundlePath = join(cluster.directory, "suite.js");
let jobs = 0;
/** Each is started by its first test, because a failed hook would report the tests as skipped. */
const runners = new Map<ClientRuntime, Promise<Runner>>();

beforeAll(async () => {
  await control.listen(controlPort);
  await build({
    entryPoints: [join(import.meta.dirname, "client-suite/suite.ts")],
    outfile: bundlePath,
    bundle: true,
    platform: "browser",
    globalName: "suite",
  });
  await cluster.start();
  for (const [name, settings] of Object.entries(NAMESPACES)) {
    const path = `/v1/namespaces/${name}`;
    await ask(cluster.node(0).url + path, { method: "PUT", body: JSON.stringify(settings) });
    for (const { url } of cluster.nodes) {
      const isKnown = async () => (await ask(url + path)).status === 200 || undefined;
      await until(`${url} to know the namespace ${name}`, isKnown);
    }
  }
});

afterEach(() => control.closeRelays());

afterAll(async () => {
  for (const runner of runners.values()) await (await runner.catch(() => undefined))?.close();
  control.close();
  await cluster.close();
  remove();
});

/** Undefined if the case passes. */
async function failureOf(
  runtime: ClientRuntime,
  name: string,
  prefix = `${++jobs}:`,
): Promise<string | undefined> {
  const runner = runners.get(runtime) ?? runtime.start(bundlePath, control.url);
  runners.set(runtime, runner);
  const nodeUrl = control.proxyUrl ? await control.openRelay({}) : cluster.node(0).url;
  const urls = { controlUrl: control.url, nodeUrl };
  const job = { name, traits: runtime.traits, seed: SEED, prefix, ...urls };
  const { failure, figures } = await (await runner).run(job);
  if (figures !== undefined) console.log(figures);
  return failure;
}

for (const runtime of RUNTIMES) {
  describe(`the client on ${runtime.name}`, () => {
    const run = async (name: string, prefix?: string): Promise<void> =>
      expect(await failureOf(runtime, name, prefix)).toBeUndefined();

    for (const name of Object.keys(CASES))
      if (name !== BLACK_HOLE_CASE) test(name, () => run(name));

    test("routes by what an earlier request has learned", () => run(ROUTING_CASE));

    test("coalesces for concurrent requests that use the same keys", async () => {
      const prefix = `${++jobs}:`;
      await Promise.all(Array.from({ length: 8 }, () => run(SHARING_CASE, prefix)));
    });
  });
}

test(`on every runtime, ${BLACK_HOLE_CASE}`, async () => {
  const runs: Promise<string[]>[] = [];
  for (const runtime of RUNTIMES) {
    const run = failureOf(runtime, BLACK_HOLE_CASE);
    runs.push(run.then((failure) => (failure ? [`${runtime.name}: ${failure}`] : [])));
    // Starting all at once could overload the healthy node.
    const isWaiting = () => control.reachedRelays >= runs.length * CELLS || undefined;
    await Promise.race([run, until(`the calls of ${runtime.name} to be under way`, isWaiting)]);
  }
  expect((await Promise.all(runs)).flat()).toEqual([]);
});

const HTTP2_RUNTIMES = http2Runtimes(makeProxyCertificate(cluster.directory));

describe.each([...PROXY_NAMES])("behind %s with HTTP/2", (proxyName) => {
  let started: Promise<Http2Proxy> | undefined;
  afterAll(async () => await (await started?.catch(() => undefined))?.close());

  for (const runtime of HTTP2_RUNTIMES) {
    test.each(PROXIED_CASES)(`on ${runtime.name}, %s`, async (name) => {
      started ??= startHttp2Proxy(proxyName, cluster.directory);
      const proxy = await started;
      control.proxyUrl = proxy.url;
      expect(await failureOf(runtime, name)).toBeUndefined();
      expect(proxy.protocols()).toEqual(["HTTP/1.1"]);
    });
  }
});
