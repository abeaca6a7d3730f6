import { beforeEach, describe, expect, test } from "bun:test";
import type { Report } from "../../../../src/cli/bench/report.ts";
import { Workload } from "../../../../src/cli/bench/workloads.ts";
import { runCli } from "../../../../src/cli/main.ts";
import { sleep } from "../../../../src/env/worker.ts";
import { SeededRandom } from "../../../simulation/seeded-random.ts";
import {
  connectionRefused,
  createFakePlatform,
  type FakePlatform,
  type FakeServer,
  serverOf,
} from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";

type Request = Parameters<FakeServer>[0];

const RESPONSE_MS = 10;
const OTHER = "http://127.0.0.1:7071";

let platform: FakePlatform;
let world: HttpWorld;
let clock: VirtualClock;
let requests: Request[];
/** Runs before the server, and may respond in its place. */
let intercept: (request: Request) => Promise<Response | undefined> | Response | undefined;

const isKey = ({ target }: Request): boolean => target.startsWith("/v1/kv/");
const names = () => world.layout?.namespaces.map(({ name }) => name);
const signal = (): undefined => {
  for (const listener of platform.stopListeners) listener("SIGINT");
};

function problem(status: number, code: string): Response {
  return Response.json({ type: `/docs#${code}`, code, detail: "No" }, { status });
}

beforeEach(async () => {
  world = await createHttpWorld();
  clock = new VirtualClock();
  platform = Object.assign(createFakePlatform(), { clock, random: new SeededRandom(1) });
  requests = [];
  intercept = () => undefined;
  platform.servers.set(ORIGIN, async (request) => {
    requests.push(request);
    const instead = await intercept(request);
    if (isKey(request)) await sleep(clock, RESPONSE_MS);
    return instead ?? (await serverOf(world)(request));
  });
});

/** One second on 20 records, unless the flags say otherwise. */
async function bench(line = ""): Promise<number> {
  const flags = line.split(" ").filter((word) => word !== "");
  const usual = [
    ["--seconds", "1"],
    ["--warmup-seconds", "0"],
    ["--records", "20"],
    ["--concurrency", "2"],
  ];
  const rest = usual.filter(([flag = ""]) => !flags.includes(flag)).flat();
  let code: number | undefined;
  // Loading the command takes real time, so the virtual clock waits for its first request.
  const started = Promise.withResolvers<void>();
  const fetch: FakePlatform["fetch"] = (url, init) => {
    started.resolve();
    return platform.fetch(url, init);
  };
  const run = runCli(["bench", ...flags, ...rest], { ...platform, fetch });
  await Promise.race([started.promise, run.then((exit) => (code = exit))]);
  await clock.runUntil(() => code !== undefined, 120_000, "the benchmark ends");
  expect(platform.stopListeners.size).toBe(0);
  return code ?? -1;
}

async function reportOf(line: string, exitCode = 0): Promise<Report> {
  expect(await bench(`--json ${line}`)).toBe(exitCode);
  return JSON.parse(platform.outText());
}

/** The next request for a key after `atMs` takes `forMs` longer. */
function stall(atMs: number, forMs: number): void {
  intercept = async (request) => {
    if (!isKey(request) || clock.monotonicMs() < atMs) return undefined;
    intercept = () => undefined;
    await sleep(clock, forMs);
    return undefined;
  };
}

describe("the workloads", () => {
  test.each([
    ["a", "update", 0.5],
    ["b", "update", 0.05],
    ["c", undefined, 0],
    ["d", "insert", 0.05],
    ["f", "read-modify-write", 0.5],
  ] as const)("%s reads and does %s, in a share of %d", async (workload, write, share) => {
    const { operations, total, notFound } = await reportOf(
      `--workload ${workload} --concurrency 3`,
    );
    expect(Object.keys(operations)).toEqual(write === undefined ? ["read"] : ["read", write]);
    const writes = operations[write ?? ""]?.succeeded ?? 0;
    const options = { workload, records: 1, valueBytes: 1, consistency: undefined };
    const mix = new Workload(new SeededRandom(1), options);
    const drawn = Array.from({ length: 100_000 }, () => mix.next().name);
    expect(drawn.filter((name) => name !== "read").length / drawn.length).toBeCloseTo(share, 2);
    expect([notFound, total.failed]).toEqual([0, 0]);
    const puts = requests.filter((each) => isKey(each) && each.method === "PUT");
    expect(puts.map(({ body }) => body?.length)).toEqual(new Array(writes).fill(1000));
    expect(puts.filter(({ headers }) => headers.has("gyre-context")).length).toBe(
      workload === "f" ? writes : 0,
    );
    if (workload !== "d") return;
    const inserted = new Set(puts.map(({ target }) => target));
    expect(inserted.size).toBe(writes);
    const readsOfNew = requests.filter(
      (each) => each.method === "GET" && inserted.has(each.target),
    );
    expect(readsOfNew.length).toBeGreaterThan(total.succeeded / 2);
  });

  test("servers take turns, and each request has the token and the consistency level", async () => {
    platform.servers.set(OTHER, platform.servers.get(ORIGIN) as FakeServer);
    platform.environment["GYRE_TOKEN"] = "secret";
    const tokens = new Set<string | null>();
    intercept = ({ headers }) => {
      tokens.add(headers.get("authorization"));
      headers.delete("authorization");
      return undefined;
    };
    await reportOf(`--url ${ORIGIN},${OTHER} --consistency one --rate 10`);
    const sent = requests.filter(isKey);
    expect(sent.map(({ url }) => new URL(url).origin)).toEqual(
      new Array(5).fill([ORIGIN, OTHER]).flat(),
    );
    expect(sent.every(({ target }) => target.includes("consistency=one"))).toBe(true);
    expect([...tokens]).toEqual(["Bearer secret"]);
  });
});

describe("the measurement", () => {
  test("a closed loop keeps its callers busy, and leaves out the warm-up", async () => {
    stall(100, 500);
    const { total } = await reportOf("--warmup-seconds 1");
    expect(total).toMatchObject({
      succeeded: 200,
      perSecond: 200,
      latencyMs: { max: RESPONSE_MS },
    });
  });

  test("an open loop counts the wait of every operation that a stall delays", async () => {
    stall(200, 400);
    const { total, notStarted } = await reportOf("--rate 50 --concurrency 1 --seconds 2");
    expect([total.succeeded, total.perSecond, notStarted]).toEqual([100, 50, 0]);
    // The backlog shrinks by 10 ms with each operation: 410, 400, 390 and so on.
    expect(total.latencyMs).toMatchObject({ p50: 10, p90: 310, max: 410 });
  });

  test("an open loop keeps its schedule while a request hangs", async () => {
    stall(200, 400);
    const { total } = await reportOf("--rate 50");
    expect(total).toMatchObject({ succeeded: 50, latencyMs: { p90: 10, max: 410 } });
  });

  test("a rate that is too high ends, and the result says so", async () => {
    expect(await bench("--rate 1000 --concurrency 1 --workload c")).toBe(0);
    expect(platform.outText()).toMatch(/^read +601 +0 +100 /m);
    expect(platform.outText()).toContain(
      "1000 a second was not sustained: 399 operations came due",
    );
  });

  test("failures are counted by code, never retried, and fail the command", async () => {
    intercept = (request) => (isKey(request) ? problem(503, "overloaded") : undefined);
    const { total, errors } = await reportOf("--rate 10", 1);
    expect(total).toEqual({
      succeeded: 0,
      failed: 10,
      perSecond: 0,
      latencyMs: null,
      histogram: [],
    });
    expect(errors).toEqual([{ code: "overloaded", count: 10, message: "No" }]);
    expect(requests.filter(isKey).length).toBe(10);
  });

  test("reads that miss a record are counted", async () => {
    intercept = (request) => (isKey(request) ? problem(404, "not_found") : undefined);
    expect((await reportOf("--rate 10 --workload c")).notFound).toBe(10);
  });

  test("the text has the settings, the percentiles and a histogram", async () => {
    stall(200, 15);
    expect(await bench("--rate 20 --workload c")).toBe(0);
    expect(platform.outText()).toBe(`YCSB workload C: 100 % reads, zipfian distribution
20 records of 1000 B, policy default (n=3), consistency quorum
Open loop at 20 operations a second, at most 2 at once, on 1 server, for 1 s

OPERATION  SUCCEEDED  FAILED  PER SECOND  P50    P90    P99    P99.9  MAX
read       20         0       20          10 ms  10 ms  25 ms  25 ms  25 ms

LATENCY   COUNT  CUMULATIVE
<= 10 ms  19      95.00 %    ${"#".repeat(40)}
<= 15 ms  0       95.00 %
<= 20 ms  0       95.00 %
<= 30 ms  1      100.00 %    ###
`);
  });

  test("items of the load that fail for now are sent again", async () => {
    intercept = ({ target }) => {
      if (!target.startsWith("/v1/batch/")) return undefined;
      intercept = () => undefined;
      return Response.json({ results: new Array(20).fill({ status: 503, error: {} }) });
    };
    expect((await reportOf("--workload c --rate 20")).notFound).toBe(0);
  });
});

describe("the namespace", () => {
  test("is its own, whatever GYRE_NAMESPACE says, and is deleted at the end", async () => {
    platform.environment["GYRE_NAMESPACE"] = "default";
    expect(await bench("--rate 10")).toBe(0);
    expect(
      requests.filter(({ target }) => !/^\/v1\/\w+\/bench-[0-9a-f]{12}\b/.test(target)),
    ).toEqual([]);
    expect(platform.errText()).toMatch(/^created the namespace (\S+)\ndeleted the namespace \1\n$/);
    expect(names()).toEqual(["default"]);
  });

  test.each(["/v1/namespaces/", "/v1/batch/", "/v1/kv/"])(
    "is deleted after Ctrl-C during %s",
    async (path) => {
      // As under npx, the signal comes twice.
      intercept = ({ target, method }) =>
        target.startsWith(path) && method !== "DELETE" ? (signal() ?? signal()) : undefined;
      const records = path === "/v1/batch/" ? 5_000 : 20;
      expect(await bench(`--warmup-seconds 60 --records ${records} --value-bytes 1`)).toBe(1);
      expect(platform.errText()).toContain("Interrupted before the measurement began");
      expect(requests.length).toBeLessThan(10);
      expect(names()).toEqual(["default"]);
    },
  );

  test("is deleted after Ctrl-C in a slow open loop, which prints the result so far at once", async () => {
    clock.after(2_500, signal);
    const report = await reportOf("--rate 1 --seconds 60 --concurrency 50", 1);
    expect(report).toMatchObject({
      interrupted: true,
      seconds: 2.5,
      notStarted: 0,
      total: { succeeded: 3 },
    });
    expect(clock.monotonicMs()).toBeLessThan(2_600);
    expect(names()).toEqual(["default"]);
  });

  test("is deleted if the load is refused", async () => {
    intercept = ({ target }) =>
      target.startsWith("/v1/batch/") ? problem(507, "disk_full") : undefined;
    expect(await bench()).toBe(1);
    expect(platform.errText()).toContain("disk_full");
    expect(names()).toEqual(["default"]);
  });

  test("is deleted if the response to its creation is lost", async () => {
    intercept = async (request) => {
      if (request.method !== "PUT") return undefined;
      await serverOf(world)(request);
      return problem(503, "unavailable");
    };
    expect(await bench()).toBe(3);
    expect(names()).toEqual(["default"]);
  });

  test("is deleted if the output is closed", async () => {
    const write = () => Promise.reject(Object.assign(new Error("closed"), { code: "EPIPE" }));
    Object.assign(platform, { stdout: { write }, stderr: { write } });
    await bench("--rate 10");
    expect(requests.at(-1)?.method).toBe("DELETE");
    expect(names()).toEqual(["default"]);
  });

  test("is deleted if one of the servers is of another cluster", async () => {
    platform.servers.set(OTHER, serverOf(await createHttpWorld()));
    expect(await bench(`--url ${ORIGIN},${OTHER}`)).toBe(2);
    expect(platform.errText()).toContain(`${OTHER} does not know the new namespace`);
    expect(names()).toEqual(["default"]);
  });

  test("is named, with the command that deletes it, if the cluster is gone", async () => {
    intercept = ({ method, url }) =>
      method === "DELETE" ? Promise.reject(connectionRefused(url)) : undefined;
    expect((await reportOf("--rate 10", 3)).total.succeeded).toBe(10);
    expect(platform.errText()).toContain(`gyre namespace delete ${names()?.[1]}`);
    expect(platform.errText()).not.toContain("--yes");
  });

  test("is named if a second Ctrl-C ends the command", async () => {
    let said = "";
    Object.assign(platform, { exitNow: () => (said = platform.errText()) });
    stall(0, 5_000);
    clock.after(500, signal);
    clock.after(1_500, signal);
    await bench();
    expect(said).toMatch(/gyre namespace delete bench-\w+\n/);
  });

  test.each([401, 403])("needs an admin token: %d", async (status) => {
    intercept = () => problem(status, "forbidden");
    expect(await bench()).toBe(1);
    expect(platform.errText()).toContain("needs an admin token");
    expect(requests.length).toBe(1);
  });

  test("is not mentioned if no server was reached", async () => {
    expect(await bench(`--url ${OTHER}`)).toBe(3);
    expect(platform.errText()).not.toContain("namespace");
  });
});

test.each([
  ["--workload e", "want a, b, c, d, f"],
  ["--rate 0", "want a whole number from 1"],
  ["--records 0", "want a whole number from 1"],
  ["--seconds 1m", "want a whole number from 1"],
  ["--value-bytes 99999999", "to 26214400"],
  ["--timeout-ms x", "--timeout-ms"],
  ["--namespace default", "Unknown flag --namespace"],
])("%s is a usage error, and nothing is sent", async (line, message) => {
  expect(await bench(line)).toBe(2);
  expect(platform.errText()).toContain(message);
  expect(requests).toEqual([]);
});
