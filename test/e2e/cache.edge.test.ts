/** Fifty callers of one missing cache key, in five processes or five isolates of workerd, at three nodes. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { createClient } from "../../src/client/client.ts";
import { type Child, startChild } from "../support/child.ts";
import { until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { startWorker, type Worker } from "../support/harness/workerd.ts";
import { testCertificate } from "../support/https.ts";
import {
  CALLERS_EACH,
  type Counts,
  type Job,
  PROCESSES,
  REQUESTS_EACH_MAX,
} from "./support/cache-callers.ts";

const NODES = 3;
const WORKER = `import { call, takeCounts } from "./support/cache-callers.ts";
  export default {
    fetch: async (request) =>
      Response.json(request.method === "POST" ? await call(await request.json()) : takeCounts()),
  };`;

type Report = Counts & { readonly values: readonly unknown[] };

const cluster = new ServeCluster({ nodes: NODES, regions: ["eu", "us", "ap"] });
const children: Child[] = [];
const workers: Worker[] = [];

beforeAll(async () => {
  await cluster.start();
  const clientAt = (node: number) => createClient({ endpoints: cluster.node(node).url });
  await clientAt(0).createNamespace("atomic", { kind: "atomic" });
  for (let node = 0; node < NODES; node++) {
    const put = () => clientAt(node).put("ready", "", { namespace: "atomic" });
    await until("the namespace", () => put().catch(() => undefined));
  }
  const [bundle] = buildSync({
    stdin: { contents: WORKER, resolveDir: import.meta.dirname },
    bundle: true,
    format: "esm",
    write: false,
  }).outputFiles;
  const worker = { script: bundle?.text ?? "", compatibilityDate: "2025-01-01", bindings: {} };
  for (let i = 0; i < PROCESSES; i++) {
    children.push(startChild(join(import.meta.dirname, "support/cache-child.ts"), []));
    workers.push(await startWorker({ ...worker, ca: testCertificate().ca }));
  }
  await Promise.all(children.map((child) => child.line()));
});

afterAll(async () => {
  for (const child of children) child.process.stdin?.end();
  await Promise.all([...children.map(({ ended }) => ended), ...workers.map((one) => one.stop())]);
  await cluster.close();
});

const PLACES: Record<string, (index: number, job: Job) => Promise<Report>> = {
  async processes(index, job) {
    const child = children[index] as Child;
    child.process.stdin?.write(`${JSON.stringify(job)}\n`);
    return JSON.parse(await child.line());
  },
  async isolates(index, job) {
    const worker = workers[index] as Worker;
    const ask = async (init?: RequestInit) => await (await fetch(worker.url, init)).json();
    const post = { method: "POST", body: JSON.stringify(job) };
    const values = await Promise.all(Array.from({ length: CALLERS_EACH }, () => ask(post)));
    // workerd warns of a promise that another request resolves.
    expect(worker.log()).toBe("");
    return { values, ...((await ask()) as Counts) };
  },
};

for (const [key, run] of Object.entries(PLACES)) {
  for (const namespace of ["default", "atomic"]) {
    test(`five ${key} load at most once each in ${namespace}, with five requests a caller`, async () => {
      const reports = await Promise.all(
        Array.from({ length: PROCESSES }, (_, i) =>
          run(i, { endpoint: cluster.node(i % NODES).url, namespace, key }),
        ),
      );
      for (const { values, loads, requests } of reports) {
        expect(values).toEqual(Array(CALLERS_EACH).fill(`value of ${key}`));
        expect(loads).toBeLessThanOrEqual(1);
        expect(requests).toBeGreaterThanOrEqual(CALLERS_EACH);
        expect(requests).toBeLessThanOrEqual(REQUESTS_EACH_MAX);
      }
    });
  }
}
