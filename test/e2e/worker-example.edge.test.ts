/**
 * Runs docs/examples/worker/ in workerd, against three nodes that serve HTTPS. The commands of its guide set it up, so
 * the Worker has the namespaces and the token that a reader's would have.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { execFile } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import { buildSync } from "esbuild";
import { createTestStore } from "../../runtimes/testing.ts";
import { installGyre } from "../support/harness/installed-gyre.ts";
import { ask, askWhenReady, until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { CF_HEADER, startWorker, type Worker } from "../support/harness/workerd.ts";
import { testCertificate } from "../support/https.ts";

setDefaultTimeout(180_000);

const ROOT = resolve(import.meta.dirname, "../..");
const EXAMPLE = join(ROOT, "docs/examples/worker");
const GUIDE = readFileSync(join(ROOT, "docs/guides/from-a-worker.md"), "utf8");
const WRANGLER = JSON.parse(readFileSync(join(EXAMPLE, "wrangler.json"), "utf8"));
const [BUNDLE] = buildSync({
  entryPoints: [join(EXAMPLE, WRANGLER.main)],
  bundle: true,
  format: "esm",
  write: false,
}).outputFiles;
const REGIONS = ["eu", "us", "ap"];
const PASSWORD = "open-sesame";
const VISITORS = 6;
/** The visits that all visitors together complete before the kill, and again after it. */
const VISITS = 12;
const CLICKS_PER_VISIT = 2;
const DAY_MS = 86_400_000;

const cluster = new ServeCluster({ nodes: 3, regions: REGIONS, https: true });
const workers: Worker[] = [];
let adminToken = "";
let workerToken = "";
let worker: Worker;

function blocksOf(...languages: readonly string[]): string[] {
  return [...GUIDE.matchAll(/^```(\w+)\n([\s\S]*?)^```$/gm)]
    .filter(([, language = ""]) => languages.includes(language))
    .map(([, , text = ""]) => text);
}

const [LOCAL_START = "", LOCAL_REQUESTS = "", DEPLOYMENT = "", ...OTHER_COMMANDS] = blocksOf("sh");

/** Runs commands of the guide, and returns their output. In place of wrangler, a stub prints the token that it gets. */
async function run(commands: string): Promise<string> {
  const stubs = `npx() { "$@"; }
    wrangler() { if [[ "$*" == "secret put GYRE_TOKEN "* ]]; then cat; fi; }`;
  const { stdout } = await promisify(execFile)("bash", ["-euc", `${stubs}\n${commands}`], {
    cwd: ROOT,
    env: {
      ...process.env,
      PATH: `${cluster.directory}/bin:${ROOT}/node_modules/.bin:${process.env["PATH"]}`,
      GYRE_URL: cluster.node(0).url,
      GYRE_TOKEN: adminToken,
      no_proxy: "*",
    },
  });
  return stdout;
}

/** A new isolate, which knows nothing about the nodes' health. By default they are the cluster's. */
async function startExample(nodes?: Record<string, string[]>): Promise<Worker> {
  const urlsOf = (index: number) => [cluster.clientUrlOf(index).replace("127.0.0.1", "localhost")];
  const started = await startWorker({
    script: BUNDLE?.text ?? "",
    compatibilityDate: WRANGLER.compatibility_date,
    bindings: {
      NODES: nodes ?? Object.fromEntries(REGIONS.map((region, index) => [region, urlsOf(index)])),
      ...(nodes === undefined && { GYRE_TOKEN: workerToken }),
      TEAM_PASSWORD: PASSWORD,
    },
    ca: testCertificate().ca,
  });
  workers.push(started);
  return started;
}

beforeAll(async () => {
  await cluster.start();
  installGyre(cluster.directory);
  adminToken = await cluster.createAdminToken();
  const deployment = DEPLOYMENT.replace("https://gyre-eu-1.example.com", cluster.node(0).url);
  workerToken = (await run(deployment)).trim();
  worker = await startExample();
  // The clicks begin at 0 each midnight, UTC.
  const hasTime = () => (DAY_MS - (Date.now() % DAY_MS) > 120_000 ? true : undefined);
  await until("the next day", hasTime, 150_000);
}, 300_000);

afterAll(async () => {
  await Promise.all(workers.map((each) => each.stop()));
  await cluster.close();
});

let addresses = 0;

/** A browser with its own IP address and cookie. */
class Visitor {
  cookie = "";
  readonly #address = `2001:db8::${(++addresses).toString(16)}`;
  readonly #worker: Worker;
  readonly #continent: string;

  constructor(at: Worker, continent = "EU") {
    this.#worker = at;
    this.#continent = continent;
  }

  /** A POST if there is a form. */
  async send(path: string, form?: Record<string, string>) {
    const response = await fetch(this.#worker.url + path, {
      ...(form && { method: "POST", body: new URLSearchParams(form) }),
      redirect: "manual",
      headers: {
        [CF_HEADER]: JSON.stringify({ continent: this.#continent }),
        "cf-connecting-ip": this.#address,
        cookie: this.cookie,
      },
    });
    // The cookie outlives a logout, so that the session's deletion can be checked.
    this.cookie = /session=\w+/.exec(response.headers.get("set-cookie") ?? "")?.[0] ?? this.cookie;
    const text = await response.text();
    return { status: response.status, text, location: response.headers.get("location") };
  }

  /** As `send`, but fails with the Worker's log unless the response has this status. */
  async expect(status: number, path: string, form?: Record<string, string>) {
    const response = await this.send(path, form);
    if (response.status !== status)
      throw new Error(`${path} gave ${response.status}, want ${status}:\n${this.#worker.log()}`);
    return response;
  }

  async logIn(): Promise<this> {
    await this.expect(200, "/login", { user: "ann", password: PASSWORD });
    return this;
  }
}

/** Logs in, creates a link, follows it and logs out. Returns the link's path. */
async function visit(visitor: Visitor): Promise<string> {
  await visitor.logIn();
  const url = `https://example.com/${crypto.randomUUID()}`;
  const path = new URL((await visitor.expect(201, "/links", { url })).text).pathname;
  for (let click = 0; click < CLICKS_PER_VISIT; click++)
    expect((await visitor.expect(302, path)).location).toBe(url);
  await visitor.expect(200, "/logout", {});
  await visitor.expect(401, "/links", { url });
  return path;
}

/** Each click on these links counts once, except that one which the Worker has logged as unsure may be missing. */
async function expectClicks(paths: readonly string[]): Promise<void> {
  const reader = await new Visitor(worker).logIn();
  for (const path of paths) {
    const today = await until(`the clicks on ${path} to be counted or logged`, async () => {
      const counted: number = JSON.parse((await reader.expect(200, `${path}/clicks`)).text).today;
      return counted + unsureClicksOn(path) >= CLICKS_PER_VISIT ? counted : undefined;
    });
    expect(today).toBeLessThanOrEqual(CLICKS_PER_VISIT);
  }
}

function unsureClicksOn(path: string): number {
  return worker.log().split(`Unsure of a click on ${path.slice(1)}`).length - 1;
}

/** The regions whose node has served a delete while `act` ran. */
async function regionsDeletingIn(act: () => Promise<unknown>): Promise<string[]> {
  const headers = { authorization: `Bearer ${adminToken}` };
  const deletesAt = async ({ url }: { readonly url: string }): Promise<string> => {
    const metrics = (await askWhenReady(`${url}/metrics`, { headers })).body.toString();
    return String(metrics.match(/^gyre_http_requests_total\{.*operation="delete".*$/gm));
  };
  const before = await Promise.all(cluster.nodes.map(deletesAt));
  await act();
  const after = await Promise.all(cluster.nodes.map(deletesAt));
  return REGIONS.filter((_, index) => before[index] !== after[index]);
}

test("the guide shows only code of the example", () => {
  const files = readdirSync(EXAMPLE)
    .filter((name) => /\.(?:ts|json)$/.test(name))
    .map((name) => readFileSync(join(EXAMPLE, name), "utf8"));
  const shown = blocksOf("ts", "js", "json");
  expect(shown.length).toBeGreaterThan(3);
  expect(shown.filter((block) => !files.some((file) => file.includes(block)))).toEqual([]);
  expect(OTHER_COMMANDS).toEqual([]);
});

test("the guide's commands repeat the setup, create a link and follow it", async () => {
  await run(LOCAL_START);
  const output = await run(LOCAL_REQUESTS.replace("http://localhost:8787", worker.url));
  expect(output).toMatch(/^location: https:\/\/example\.com\/a\/long\/path\s+\{"today":[01]\}$/i);
});

test("the Worker's token cannot create a namespace", async () => {
  const headers = { authorization: `Bearer ${workerToken}` };
  const url = `${cluster.node(0).url}/v1/namespaces/other`;
  expect((await ask(url, { method: "PUT", body: "{}", headers })).status).toBe(403);
});

test("a visitor's requests go to the nearest region", async () => {
  for (const [continent, region] of Object.entries({ EU: "eu", NA: "us", OC: "ap" })) {
    // A new isolate's delete is never hedged, so a busy machine cannot send it elsewhere.
    const visitor = new Visitor(await startExample(), continent);
    visitor.cookie = `session=${"a".repeat(32)}`;
    expect(await regionsDeletingIn(() => visitor.expect(200, "/logout", {}))).toEqual([region]);
  }
});

test("bad input is refused", async () => {
  const visitor = new Visitor(worker);
  await visitor.expect(400, "/login", {});
  await visitor.expect(404, "/0123456789abcdef");
  for (const cookie of [
    "",
    "session=..",
    `session=${"a".repeat(32)}`,
    `session=${"a".repeat(999)}`,
  ]) {
    visitor.cookie = cookie;
    await visitor.expect(401, "/links", { url: "https://example.com/" });
    await visitor.expect(200, "/logout", {});
  }
  await visitor.logIn();
  for (const url of ["", "example.com", "javascript:void 0"])
    await visitor.expect(400, "/links", { url });
});

test("ten wrong passwords block logins from that address only", async () => {
  const visitor = new Visitor(worker);
  for (let attempt = 0; attempt < 10; attempt++)
    await visitor.expect(401, "/login", { user: "ann", password: "guess" });
  await visitor.expect(429, "/login", { user: "ann", password: PASSWORD });
  await new Visitor(worker).logIn();
});

test("workerd sees the time and the outages of a test store", async () => {
  const store = await createTestStore({
    namespaces: { links: {}, sessions: {}, logins: { kind: "atomic" } },
  });
  try {
    const nodes = { eu: [await store.listen()], us: [], ap: [] };
    const visitor = await new Visitor(await startExample(nodes)).logIn();
    const form = { url: "https://example.com/" };
    const end = store.outage();
    await visitor.expect(500, "/links", form);
    end();
    await visitor.expect(201, "/links", form);
    await store.advance(DAY_MS);
    await visitor.expect(401, "/links", form);
  } finally {
    await store.close();
  }
});

// This kills a node, so it must come last.
test("every request is served while the node in use is killed, and no click counts twice", async () => {
  const early = await new Visitor(worker).logIn();
  const paths: string[] = [];
  const keepVisiting = async (): Promise<void> => {
    while (paths.length < 2 * VISITS) {
      // The other visitors are in the middle of their requests.
      if (paths.push(await visit(new Visitor(worker))) === VISITS)
        cluster.node(0).signal("SIGKILL");
    }
  };
  await Promise.all(Array.from({ length: VISITORS }, keepVisiting));
  expect(await cluster.node(0).ended).toBe("SIGKILL");
  await expectClicks(paths);

  // Once the isolate knows of the failure, it loses no click.
  const later = await Promise.all(
    Array.from({ length: VISITORS }, () => visit(new Visitor(worker))),
  );
  await expectClicks(later);
  expect(later.filter((path) => unsureClicksOn(path) > 0)).toEqual([]);

  // A new isolate tries the dead node first. A logout begins with a write, and a login with the limiter.
  const leaving = new Visitor(await startExample());
  leaving.cookie = early.cookie;
  await leaving.expect(200, "/logout", {});
  await early.expect(401, "/links", { url: "https://example.com/" });
  await visit(new Visitor(await startExample()));
});
