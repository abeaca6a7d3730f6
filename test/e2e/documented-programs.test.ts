/** Runs the programs of the guides in docs/guides/ against a real node. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { buildSync } from "esbuild";
import { createClient, type GyreClient, type GyreMirror } from "../../src/client/client.ts";
import { CHROMIUM, openPage } from "../support/chromium.ts";
import { ENTRY_POINTS } from "../support/entry-points.ts";
import { freePorts } from "../support/harness/ports.ts";
import { until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

const ROOT = resolve(import.meta.dirname, "../..");
const PINNED = join(ROOT, "node_modules/.bin");

/** The program of each heading; the blocks of one heading are one program. */
function programsOf(page: string): ReadonlyMap<string, string> {
  const sections = readFileSync(join(ROOT, page), "utf8").split(/^#+ /m).slice(1);
  return new Map(
    sections.flatMap((section) => {
      const blocks = [...section.matchAll(/^```(?:ts|js)\n([\s\S]*?)^```$/gm)];
      const heading = section.slice(0, section.indexOf("\n"));
      return blocks.length === 0 ? [] : [[heading, blocks.map(([, text]) => text).join("\n")]];
    }),
  );
}

const PROGRAMS = new Map([
  ...programsOf("docs/guides/platforms.md"),
  ...programsOf("docs/guides/watch.md"),
  ...programsOf("docs/guides/transactions.md"),
  ...programsOf("docs/guides/other-stores.md"),
]);
/** The examples of these pages build on each other, so they run as one program. */
const MANUAL = ["docs/guides/client.md", "docs/reference/client.md"]
  .flatMap((page) => [...programsOf(page).values()])
  .join("\n");
const ATOMIC = [...programsOf("docs/guides/atomic.md").values()].join("\n");

const directory = mkdtempSync(join(tmpdir(), "gyre-programs-"));
/** Serves the web page that calls the node. */
const site = createServer((request, response) => {
  const isScript = request.url === "/page.js";
  response.setHeader("content-type", isScript ? "text/javascript" : "text/html");
  response.end(
    isScript ? page : '<!doctype html><body><script type="module" src="/page.js"></script>',
  );
});
let page = "";
let cluster: ServeCluster;
let url = "";

beforeAll(async () => {
  symlinkSync(join(ROOT, "node_modules"), join(directory, "node_modules"));
  await new Promise<void>((listening) => site.listen(0, "127.0.0.1", listening));
  const { port } = site.address() as AddressInfo;
  const flags = ["--cors-origin", `http://127.0.0.1:${port}`];
  cluster = new ServeCluster({ nodes: 1, regions: ["eu"], flags });
  await cluster.start();
  url = cluster.node(0).url;
});
afterAll(async () => {
  site.close();
  await cluster.close();
  rmSync(directory, { recursive: true, force: true });
});

/** Bundles a program and points it at this test's node. Returns the bundle's path. */
function build(name: string, text: string): string {
  const outfile = join(directory, `${name.replaceAll(/\W/g, "-")}.mjs`);
  const contents = text.replaceAll(/http:\/\/127\.0\.0\.1:710[12]/g, url);
  buildSync({
    stdin: { contents, loader: "ts", resolveDir: ROOT },
    bundle: true,
    format: "esm",
    alias: ENTRY_POINTS,
    platform: "node",
    external: ["better-sqlite3"],
    outfile,
  });
  return outfile;
}

function textOf(name: string): string {
  const text = PROGRAMS.get(name);
  if (text === undefined) throw new Error(`The guides have no program for ${name}`);
  return text;
}

async function load<T>(name: string): Promise<T> {
  return (await import(pathToFileURL(build(name, textOf(name))).href)) as T;
}

const ask = (path: string, init?: RequestInit) => new Request(`http://app.example${path}`, init);

describe("the program for", () => {
  test("Next.js handles its route", async () => {
    type Handler = (request: Request, context: object) => Promise<Response>;
    const route = await load<{ readonly GET: Handler; readonly PUT: Handler }>("Next.js");
    const context = { params: Promise.resolve({ id: "ann" }) };
    expect((await route.GET(ask("/"), context)).status).toBe(404);
    const put = ask("/", { method: "PUT", body: '{"name":"Ann"}' });
    expect((await route.PUT(put, context)).status).toBe(204);
    expect(await (await route.GET(ask("/"), context)).json()).toEqual({ name: "Ann" });
  });

  test.skipIf(CHROMIUM === undefined)("a web page calls the node from a browser", async () => {
    page = readFileSync(build("page", textOf("A web page")), "utf8");
    const { port } = site.address() as AddressInfo;
    const browser = await openPage(`http://127.0.0.1:${port}/`);
    try {
      expect(await browser.until("document.body?.textContent.trim()")).toBe("hello");
    } finally {
      await browser.close();
    }
  });

  test("plain fetch needs no package", () => {
    const program = textOf("Plain `fetch`");
    expect(program).not.toContain("import");
    const said = execFileSync(join(PINNED, "node"), [build("fetch", program)], {
      encoding: "utf8",
    });
    expect(said).toBe("[ 'milk' ]\n");
  });
});

describe("the guide to watch", () => {
  const put = (key: string, value: object) =>
    fetch(`${url}/v1/kv/default/${key}`, { method: "PUT", body: JSON.stringify(value) });

  test("has feature flags that follow the store", async () => {
    await put("flag:checkout", { users: ["ann"] });
    const { flags, isEnabled } = await load<{
      readonly flags: GyreMirror;
      isEnabled(name: string, user: string): boolean;
    }>("Feature flags");
    const users = () => ["ann", "bob"].filter((user) => isEnabled("checkout", user));
    try {
      expect(users()).toEqual(["ann"]);
      await put("flag:checkout", { everyone: true });
      await flags.synced();
      expect(users()).toEqual(["ann", "bob"]);
    } finally {
      flags.close();
    }
  });

  test("has a cache that drops what changes or expires", async () => {
    const { invalidate, getProduct } = await load<{
      invalidate(signal: AbortSignal): Promise<void>;
      getProduct(id: string): Promise<{ readonly price: number } | undefined>;
    }>("Cache invalidation");
    const isCached = async () => Object.is(await getProduct("7"), await getProduct("7"));
    const costs = (price?: number) =>
      until(
        `the price ${price}`,
        async () => (await getProduct("7"))?.price === price || undefined,
      );
    await put("product:7", { price: 1 });
    expect(await isCached()).toBe(false);
    const stop = new AbortController();
    const ended = invalidate(stop.signal);
    try {
      await until("the cache to be used", async () => (await isCached()) || undefined);
      await put("product:7", { price: 2 });
      await costs(2);
      await put("product:7?ttl=1", { price: 3 });
      await costs(undefined);
    } finally {
      stop.abort();
      await ended;
    }
  });

  test("several keys mirrors only them", async () => {
    const { live } = await load<{ live: GyreMirror }>("Several keys");
    try {
      for (const key of ["score:other", "score:home", "banner"]) await put(key, {});
      await live.synced();
      expect(live.keys().sort()).toEqual(["banner", "score:home"]);
    } finally {
      live.close();
    }
  });

  test("waits for a value, whether it is written before or after the call", async () => {
    const { untilPaid } = await load<{ untilPaid(id: string): Promise<void> }>(
      "Events and failures",
    );
    const client = createClient({ endpoints: url });
    await client.put("order:1", "paid");
    await client.put("order:2", "open");
    let isPaid = false;
    const second = untilPaid("2").then(() => isPaid);
    await untilPaid("1");
    isPaid = true;
    await client.put("order:2", "paid");
    expect(await second).toBe(true);
  });
});

describe("the guide to transactions", () => {
  let client: GyreClient;
  const textsOf = async (prefix: string): Promise<string[]> => {
    const { keys } = await client.listPage({ prefix, values: true });
    return keys.map((key) => `${key.name}=${key.text()}`);
  };
  beforeAll(async () => {
    client = createClient({ endpoints: url, namespace: "site" });
    await client.createNamespace("site", { kind: "atomic" });
  });

  test("has an index in which no address belongs to two users", async () => {
    const { register, changeEmail } = await load<{
      register(id: string, user: object): Promise<boolean>;
      changeEmail(id: string, email: string): Promise<boolean>;
    }>("A unique secondary index");
    const ids = ["1", "2", "3"];
    const won = await Promise.all(ids.map((id) => register(id, { email: "a" })));
    const [first = "", ...others] = ids.filter((_, i) => won[i]);
    expect(others).toEqual([]);
    expect(await register(first, { email: "z" })).toBe(false);
    expect(await register("4", { email: "b" })).toBe(true);
    expect(await changeEmail("4", "a")).toBe(false);
    expect(await Promise.all([changeEmail("4", "c"), changeEmail("4", "c")])).toEqual([true, true]);
    expect(await textsOf("email:")).toEqual([`email:a=${first}`, "email:c=4"]);
    expect(await textsOf("user:")).toEqual([`user:${first}={"email":"a"}`, 'user:4={"email":"c"}']);
  });

  test("has a transfer that keeps the sum, never overdraws, and can be repeated", async () => {
    const { transfer, total } = await load<{
      transfer(id: string, from: string, to: string, cents: number): Promise<string>;
      total(accounts: string[]): Promise<number>;
    }>("A transfer");
    await client.put("balance:ann", "100");
    const transferAll = () => Promise.all([..."abcde"].map((id) => transfer(id, "ann", "bob", 30)));
    const [outcomes, sum] = await Promise.all([transferAll(), total(["ann", "bob"])]);
    expect([sum, outcomes.filter((outcome) => outcome === "done").length]).toEqual([100, 3]);
    expect(await transferAll()).toEqual(outcomes);
    expect(await textsOf("balance:")).toEqual(["balance:ann=10", "balance:bob=90"]);
  });

  test("has a port that counts votes as its original does on Deno KV", async () => {
    const { vote } = await load<{ vote(post: string, user: string): Promise<boolean> }>(
      "A port from Deno KV",
    );
    const votes = [
      ["7", "ann"],
      ["7", "ann"],
      ["7", "bob"],
      ["8", "ann"],
    ] as const;
    await client.putJson("posts/7", { title: "Tea" });
    const counted = await Promise.all(votes.map(([post, user]) => vote(post, user)));
    const ported = [counted.filter(Boolean).length, await client.getJson("scores/7")];
    expect(ported).toEqual([2, 2]);

    const guide = readFileSync(join(ROOT, "docs/guides/other-stores.md"), "utf8");
    const program = `const kv = await Deno.openKv(":memory:");
      ${/^```javascript\n([\s\S]*?)^```$/m.exec(guide)?.[1]}
      await kv.set(["posts", "7"], { score: 0 });
      const counted = await Promise.all(${JSON.stringify(votes)}.map((each) => vote(...each)));
      const post = await kv.get(["posts", "7"]);
      console.log(JSON.stringify([counted.filter(Boolean).length, post.value.score]));`;
    const said = execFileSync(join(PINNED, "deno"), ["eval", "--unstable-kv", program], {
      cwd: directory,
      encoding: "utf8",
      env: { ...process.env, DENO_NO_UPDATE_CHECK: "1" },
    });
    expect(JSON.parse(said)).toEqual(ported);
  });
});

describe("the guide to transactions, between regions 80 ms apart,", () => {
  const REGIONS = ["eu", "us", "ap"];
  let distant: ServeCluster;
  let client: GyreClient;
  beforeAll(async () => {
    distant = new ServeCluster({ nodes: 3, regions: REGIONS, wanDelayMs: 40 });
    await distant.start();
    client = createClient({ endpoints: distant.node(0).url, namespace: "site" });
    await client.createNamespace("site", { kind: "atomic", transactions: true });
  });
  afterAll(() => distant.close());

  /** Calls the program `count` times at once. It runs once in each region, and the calls are spread over those. */
  async function burst<Program, Result>(
    name: string,
    count: number,
    call: (program: Program, index: number) => Promise<Result>,
  ): Promise<Result[]> {
    const programs: Program[] = [];
    for (const [index, region] of REGIONS.entries()) {
      const text = textOf(name)
        .replace("http://127.0.0.1:7101", distant.node(index).url)
        .replace("http://127.0.0.1:7102", distant.node((index + 1) % REGIONS.length).url);
      programs.push(await import(pathToFileURL(build(`${name} in ${region}`, text)).href));
    }
    const calls = Array.from({ length: count }, (_, index) =>
      call(programs[index % programs.length] as Program, index),
    );
    return await Promise.all(calls);
  }

  test("counts 12 votes for one post at once", async () => {
    await client.putJson("posts/1", { title: "Tea" });
    const counted = await burst(
      "A port from Deno KV",
      12,
      ({ vote }: { vote(post: string, user: string): Promise<boolean> }, user) =>
        vote("1", `${user}`),
    );
    expect(counted).toEqual(Array(12).fill(true));
    expect(await client.getJson<number>("scores/1")).toBe(12);
  });

  test("takes 40 payments to one shop at once", async () => {
    type Bank = { transfer(id: string, from: string, to: string, cents: number): Promise<string> };
    await Promise.all(Array.from({ length: 40 }, (_, user) => client.add(`balance:${user}`, 100)));
    const outcomes = await burst("A transfer", 40, ({ transfer }: Bank, user) =>
      transfer(`order-${user}`, `${user}`, "shop", 30),
    );
    expect(outcomes).toEqual(Array(40).fill("done"));
    expect(await client.getJson<number>("balance:shop")).toBe(40 * 30);
  });
});

describe("an application that is a node itself", () => {
  let others: ServeCluster;
  beforeAll(async () => {
    others = new ServeCluster({ nodes: 3, regions: ["eu", "us", "ap"] });
    await others.start();
  });
  afterAll(() => others.close());

  // The second run reuses the first run's directory, so the cluster sees the same node.
  test.each(["node", "bun"])("on %s keeps its pages in the cluster", async (runtime) => {
    const [port = 0, peerPort] = await freePorts(2);
    const text = textOf("A node inside a Hono application")
      .replace("shop-data", join(directory, "shop"))
      .replace("127.0.0.1:7081", `127.0.0.1:${peerPort}`)
      .replace("http://127.0.0.1:7071", others.peerUrlOf(0))
      .replace('"cluster-secret"', JSON.stringify(others.secretFile))
      .replace("port: 3000", `port: ${port}`);
    const env = { ...process.env, ADMIN_PASSWORD: "p4ss" };
    const child = spawn(join(PINNED, runtime), [build(`shop-${runtime}`, text)], {
      stdio: "inherit",
      env,
    });
    const ended = new Promise((resolve) => child.once("exit", resolve));
    try {
      const app = `http://127.0.0.1:${port}`;
      const responds = () => fetch(app).catch(() => undefined);
      expect((await until("the application to listen", responds)).status).toBe(404);
      const news = async () => await (await fetch(`${app}/news`)).text();
      const first = await news();
      expect(await news()).toBe(first);
      for (const { url } of others.nodes)
        expect(await (await fetch(`${url}/v1/kv/default/news`)).json()).toBe(first);
      expect((await fetch(`${app}/kv/v1/cluster`)).status).toBe(401);
      const headers = { authorization: `Basic ${btoa("admin:p4ss")}` };
      const cluster = await fetch(`${app}/kv/v1/cluster`, { headers });
      const { nodes } = (await cluster.json()) as { nodes: { state: string; region: string }[] };
      expect(nodes.filter(({ state }) => state === "up").length).toBeGreaterThanOrEqual(4);
    } finally {
      child.kill();
    }
    expect(await ended).toBe(0);
  });
});

test("the examples of the client's manual run one after the other", () => {
  const recipe = [...programsOf("docs/reference/client.md").values()].find((text) =>
    text.includes("`copy:"),
  );
  const program = `${MANUAL}
    const { deepEqual } = await import("node:assert/strict");
    await client.put("cart:lasting", "x");
    await client.putJson("cart:expiring", 1, { ttl: 600, metadata: { a: 1 } });
    { ${recipe} }
    const contents = (prefix) => Array.fromAsync(client.list({ prefix, values: true }),
      (item) => [item.text(), item.contentType, item.metadata, item.expires]);
    deepEqual(await contents("copy:cart:"), await contents("cart:"));`;
  const said = execFileSync(join(PINNED, "node"), [build("manual", program)], { encoding: "utf8" });
  expect(said).toBe("cart:7 18\nonly 5 left\nkeep the first\n[ 'milk', 'tea' ]\n");
});

test("the examples of the guide to atomic keys run one after the other", () => {
  // More numbers than a key has receipts, from the guide's recipe.
  const program = `${ATOMIC}
    const numbers = await Promise.all(Array.from({ length: 12 }, async (_, worker) => {
      const mine = [];
      for (let sequence = 1; sequence <= 100; sequence++)
        mine.push(await numberFor({ idempotencyKey: "w" + worker, sequence, issuedMs: Date.now() }));
      return mine;
    }));
    console.log(new Set(numbers.flat()).size, "up to", Math.max(...numbers.flat()));`;
  const said = execFileSync(join(PINNED, "node"), [build("atomic", program)], { encoding: "utf8" });
  expect(said).toBe(
    "only 2 left\nlogged in: false\n[ 'ann' ]\n4 990\nattempts left: 5\nheld by web-1\nreleased in time: true\nnumber 1 and again 1\n1200 up to 1201\n",
  );
});

test("all programs type-check", () => {
  const files = [...PROGRAMS, ["manual", MANUAL] as const, ["atomic", ATOMIC] as const].map(
    ([name, text], index) => {
      const file = `${index}-${name.replaceAll(/\W/g, "-")}.ts`;
      writeFileSync(join(directory, file), `${text}\nexport {};\n`);
      return file;
    },
  );
  const compilerOptions = {
    strict: true,
    noEmit: true,
    skipLibCheck: true,
    allowImportingTsExtensions: true,
    exactOptionalPropertyTypes: true,
    target: "es2024",
    module: "preserve",
    // The entry points are sources here. package.test.ts checks the published types with an older library.
    lib: ["ESNext", "DOM", "DOM.Iterable"],
    types: ["bun", "node"],
    paths: Object.fromEntries(Object.entries(ENTRY_POINTS).map(([name, path]) => [name, [path]])),
  };
  writeFileSync(join(directory, "tsconfig.json"), JSON.stringify({ compilerOptions, files }));
  const compiler = join(ROOT, "node_modules/typescript/bin/tsc");
  const { stdout } = spawnSync(join(PINNED, "node"), [compiler, "-p", directory], {
    encoding: "utf8",
  });
  expect(stdout).toBe("");
});
