import { beforeEach, describe, expect, test } from "bun:test";
import { parseClusterId } from "../../../../src/core/base/ids.ts";
import type { BulkItem } from "../../../../src/import/formats/bulk-item.ts";
import { KeySample } from "../../../../src/import/load/import-check.ts";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";

const ITEMS = ["a", "b", "c"].map((key) => `{"key":"${key}","value":"v"}\n`).join("");
const ONE_BY_ONE = ["-n", "shop", "--batch-items", "1", "--concurrency", "1"];

let platform: FakePlatform;
let world: HttpWorld;

async function createShop(): Promise<void> {
  expect((await world.call("PUT", "/v1/namespaces/shop", { body: "{}" })).status).toBe(201);
}

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  await createShop();
  await platform.files.writeText("in", ITEMS);
  platform.stdinBytes = new TextEncoder().encode(ITEMS);
});

async function replaceCluster(): Promise<void> {
  world = await createHttpWorld();
  if (world.layout !== undefined)
    world.layout = { ...world.layout, clusterId: parseClusterId("d".repeat(32)) };
  await createShop();
}

async function recreateNamespace(): Promise<void> {
  await world.call("DELETE", "/v1/namespaces/shop");
  await createShop();
}

/** Runs before the batch with this number, from 1. The fourth is the one that reads back. It may respond instead. */
function atBatch(number: number, act: () => Promise<unknown>): void {
  let batches = 0;
  platform.servers.set(ORIGIN, async (request) => {
    const isDue = request.target.startsWith("/v1/batch/") && ++batches === number;
    const response = isDue ? await act() : undefined;
    return response instanceof Response ? response : await serverOf(world)(request);
  });
}

describe.each([
  ["cluster", replaceCluster],
  ["namespace", recreateNamespace],
])("an import fails if its %s is replaced", (_, replace) => {
  test.each(["in", "-"])("while it waits to retry, and sends nothing more: %s", async (input) => {
    atBatch(2, () => replace().then(() => Response.json({ results: [{ status: 503 }] })));
    expect(await platform.run("import", input, ...ONE_BY_ONE)).toBe(1);
    expect((await world.call("GET", "/v1/kv/shop/b")).status).toBe(404);
    expect(platform.errText()).toContain("may be gone");
    expect(platform.stored.has("in.gyre-import")).toBe(input === "in");
  });

  test("after the last put", async () => {
    atBatch(4, replace);
    expect(await platform.run("import", "in", ...ONE_BY_ONE)).toBe(1);
    expect(platform.errText()).toContain("may be gone");
  });
});

test("a key that is gone at the end fails the import, and the journal no longer vouches for it", async () => {
  atBatch(3, () => world.call("DELETE", "/v1/kv/shop/a").then(() => undefined));
  const command = ["import", "in", ...ONE_BY_ONE, "--resume", "journal"];
  expect(await platform.run(...command, "--json")).toBe(1);
  expect(JSON.parse(platform.outText())).toMatchObject({ imported: 2, failed: 1 });
  expect(await platform.run(...command)).toBe(0);
  expect((await world.call("GET", "/v1/kv/shop/a")).status).toBe(200);
});

const results = (status: number) => ({ results: [{ status }, { status: 200 }, { status: 200 }] });

test.each([
  ["a replica that lags", results(404), 200, 0],
  ["a failed read", results(503), 200, 0],
  ["a failed batch", { code: "overloaded" }, 503, 0],
  ["a token that may not read", { code: "forbidden" }, 403, 1],
])("%s does not fail the check", async (_, body, status, warnings) => {
  atBatch(4, async () => Response.json(body, { status }));
  expect(await platform.run("import", "in", ...ONE_BY_ONE, "--json")).toBe(0);
  expect(JSON.parse(platform.outText()).warnings).toHaveLength(warnings);
});

describe("the sample", () => {
  const raw = { text: new Uint8Array(0), line: 1, index: 0, isLine: true };
  const item = (key: string, more: Partial<BulkItem> = {}): BulkItem => ({
    raw,
    key,
    value: "",
    ...more,
  });

  test.each([
    ["small", "", 8],
    ["large", "x".repeat(1024 * 1024), 128],
  ])("of %s values spans the import and fits a batch", (_, value, stride) => {
    const sample = new KeySample();
    for (let at = 0; at < 5000; at++) sample.add(item(String(at), { value }), 0);
    const wanted = Array.from({ length: Math.ceil(5000 / stride) }, (_, at) => String(at * stride));
    expect(sample.liveKeys(0)).toEqual(wanted);
  });

  test("leaves out keys whose last item may have expired", () => {
    const sample = new KeySample();
    for (const key of ["a", "b", "c"]) sample.add(item(key), 0);
    sample.add(item("a", { ttl: 100 }), 0);
    sample.add(item("b", { expires: 100 }), 0);
    expect([sample.liveKeys(0), sample.liveKeys(50_000)]).toEqual([["a", "b", "c"], ["c"]]);
  });
});
