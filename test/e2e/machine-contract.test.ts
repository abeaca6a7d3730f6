/** The contracts of a single node's HTTP API, against the shared address of a real machine with two cores. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import process from "node:process";
import { build } from "esbuild";
import { freePorts } from "../support/harness/ports.ts";
import { ask } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import {
  CONTRACT_NAMESPACES,
  checkWith,
  responsesContract,
} from "../unit/http/openapi/responses.contract.ts";
import { ControlServer } from "./client-suite/control.ts";
import { EVERYDAY_CASES } from "./client-suite/everyday-cases.ts";
import { FEATURE_CASES } from "./client-suite/feature-cases.ts";
import { KIND_CASES } from "./client-suite/kind-cases.ts";
import { NAMESPACES } from "./client-suite/protocol.ts";
import { type ClientRuntime, RUNTIMES, type Runner } from "./client-suite/runtimes.ts";
import { STREAM_CASES } from "./client-suite/stream-cases.ts";
import { TRANSACTION_CASES } from "./client-suite/transaction-cases.ts";
import { WATCH_CASES } from "./client-suite/watch-cases.ts";
import { badInputContract } from "./support/bad-input.contract.ts";

/** Of the transport's own headers, which a node in the same process does not send. */
const HOP_HEADERS = ["connection", "date", "keep-alive", "transfer-encoding"];

const cluster = new ServeCluster({
  nodes: 1,
  cores: 2,
  regions: ["eu"],
  flags: ["--durability", "process", "--partitions", "16"],
});

/** Opens a connection for the request, so that the kernel spreads the requests over the members. */
async function send(target: string, init: RequestInit): Promise<Response> {
  const headers = new Headers(init.headers);
  headers.set("connection", "close");
  const response = await fetch(cluster.node(0).url + target, { ...init, headers });
  const received = new Headers(response.headers);
  for (const name of HOP_HEADERS) received.delete(name);
  return new Response(response.body, { status: response.status, headers: received });
}

beforeAll(async () => {
  await cluster.start();
  for (const [name, settings] of Object.entries({ ...NAMESPACES, ...CONTRACT_NAMESPACES })) {
    const made = await send(`/v1/namespaces/${name}`, {
      method: "PUT",
      body: JSON.stringify(settings),
    });
    expect(made.status).toBe(201);
  }
});
afterAll(() => cluster.close());

describe("bad input", () => badInputContract(cluster));

describe("responses", () => responsesContract(checkWith(send)));

describe("the client", () => {
  const runtime = RUNTIMES[0] as ClientRuntime;
  // A case that moves to another node moves to the other member.
  const control = new ControlServer({
    node: (index) => ({ url: cluster.ownUrlOf(0, Math.min(index, 1)) }),
  });
  const cases = {
    ...FEATURE_CASES,
    ...STREAM_CASES,
    ...KIND_CASES,
    ...TRANSACTION_CASES,
    ...EVERYDAY_CASES,
    ...WATCH_CASES,
  };
  let runner: Runner;

  beforeAll(async () => {
    const [port = 0] = await freePorts(1);
    await control.listen(port);
    const outfile = join(cluster.directory, "suite.js");
    const entryPoints = [join(import.meta.dirname, "client-suite/suite.ts")];
    await build({ entryPoints, outfile, bundle: true, platform: "browser", globalName: "suite" });
    runner = await runtime.start(outfile, control.url);
  });
  afterEach(() => control.closeRelays());
  afterAll(async () => {
    await runner.close();
    control.close();
  });

  for (const [number, name] of Object.keys(cases).entries()) {
    test(name, async () => {
      const urls = { controlUrl: control.url, nodeUrl: cluster.node(0).url };
      const job = { name, traits: runtime.traits, seed: 1, prefix: `${number}:`, ...urls };
      expect((await runner.run(job)).failure).toBeUndefined();
    });
  }
});

describe("on several connections", () => {
  test.each([100, 100_000, 300_000])("one create of %d bytes wins a race", async (bytes) => {
    const init = { method: "PUT", headers: { "if-none-match": "*" }, body: "x".repeat(bytes) };
    for (let round = 0; round < 4; round++) {
      const create = async (): Promise<number> => {
        const response = await send(`/v1/kv/default/race-${bytes}-${round}`, init);
        await response.arrayBuffer();
        return response.status;
      };
      const statuses = await Promise.all([create(), create(), create(), create()]);
      expect(statuses.sort()).toEqual([204, 412, 412, 412]);
    }
  });

  test("a change of a namespace holds for the next request", async () => {
    const path = "/v1/namespaces/changing";
    const status = async (method: string, target: string, body?: string): Promise<number> => {
      const response = await send(target, { method, body: body ?? null });
      await response.arrayBuffer();
      return response.status;
    };
    for (let round = 0; round < 8; round++) {
      const put = (value: string) => status("PUT", `/v1/kv/changing/k${round}`, value);
      expect([await status("PUT", path, "{}"), await put("long")]).toEqual([201, 204]);
      const limited = await status("PUT", path, '{"valueBytesMax":2}');
      expect([limited, await put("long")]).toEqual([200, 413]);
      expect([await status("DELETE", path), await put("v")]).toEqual([204, 404]);
    }
  });

  test("the members have passed requests to each other", async () => {
    // Elsewhere, member 0 accepts all connections.
    for (const stripe of process.platform === "linux" ? [0, 1] : [0]) {
      const { body } = await ask(`${cluster.ownUrlOf(0, stripe)}/metrics`);
      expect(body.toString()).toMatch(/\ngyre_sibling_requests_passed_total [1-9]/);
    }
  });
});
